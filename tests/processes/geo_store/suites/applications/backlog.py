"""Moves a backlog of due jobs in one script while other workers retry it, as Laravel's queue does.

Usage: backlog.py JOBS JOB_BYTES HOST...
"""

import socket
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

MOVE_DUE_JOBS = """
local due = redis.call('zrangebyscore', KEYS[1], '-inf', ARGV[1])
if #due > 0 then redis.call('zremrangebyrank', KEYS[1], 0, #due - 1) end
for first = 1, #due, 100 do
    local last = math.min(first + 99, #due)
    redis.call('rpush', KEYS[2], unpack(due, first, last))
    for _ = first, last do redis.call('rpush', KEYS[3], 1) end
end
return due
"""


class RedisError(Exception):
    pass


class Client:
    def __init__(self, host: str) -> None:
        self.stream = socket.create_connection((host, 6379), timeout=300).makefile("rwb")

    def call(self, *words: object) -> Any:
        """Runs a command, again while the member asks for that."""
        while True:
            self.stream.write(f"*{len(words)}\r\n{''.join(f'${len(str(it))}\r\n{it}\r\n' for it in words)}".encode())
            self.stream.flush()
            try:
                return self.read()
            except RedisError as error:
                if not str(error).startswith("TRYAGAIN"):
                    raise
                time.sleep(0.1)

    def read(self) -> Any:
        line = self.stream.readline().decode()
        kind, rest = line[0], line[1:-2]
        if kind == "-":
            raise RedisError(rest)
        if kind == "*":
            return [self.read() for _ in range(int(rest))]
        if kind == "$":
            return self.stream.read(int(rest) + 2)[:-2].decode()
        return rest


def sweep(host: str, delay: float) -> list[str]:
    time.sleep(delay)
    return list(Client(host).call("EVAL", MOVE_DUE_JOBS, 3, "delayed", "queue", "notify", 1))


def main() -> None:
    count, size, hosts = int(sys.argv[1]), int(sys.argv[2]), sys.argv[3:]
    jobs = [f"{it:08}".ljust(size, "x") for it in range(count)]
    client = Client(hosts[0])
    for first in range(0, count, 500):
        client.call("ZADD", "delayed", *(word for job in jobs[first : first + 500] for word in (1, job)))
    started = time.monotonic()
    # The later workers arrive when a silent first replica would have been replaced.
    with ThreadPoolExecutor(2 * len(hosts)) as workers:
        moved = list(workers.map(sweep, hosts * 2, range(2 * len(hosts))))
    assert [job for it in moved for job in it] == jobs, [len(it) for it in moved]
    for host in hosts:
        call = Client(host).call
        found = [call("ZCARD", "delayed"), call("LLEN", "queue"), call("LLEN", "notify"), call("LINDEX", "queue", -1)]
        assert found == ["0", str(count), str(count), jobs[-1]], found[:3]
    print(f"moved {count} jobs once, in {time.monotonic() - started:.1f} s")


if __name__ == "__main__":
    main()
