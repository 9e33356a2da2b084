"""Mutations of the Redis commands in the Cache's transcripts."""

import re
import socket

from values import NUMBERS, TEXTS, mutate_bytes

IDS = [f"{a}-{b}" for a in (0, 2**63, 2**64 - 1) for b in (0, 2**64 - 1, "*")] + ["-", "+", "$", ">", "(", "(0", "[", "#1", "i64", "u63"]
# These name other servers, or lock the test out.
SKIPPED = re.compile(rb"migrate|replicaof|slaveof|failover|shutdown|debug|acl|p?sync|monitor|client (pause|reply)|config set", re.IGNORECASE)
THROTTLE = [b"cl.throttle", b"key", b"15", b"30", b"60", b"1"]


def scenarios(root):
    """Each scenario's commands. A command often needs the keys of the earlier ones."""
    found = []
    for path in sorted((root / "workloads/cache/core/testdata/transcripts").glob("*.txt")):
        for line in path.read_bytes().splitlines():
            request = re.sub(rb"^[a-d]: ", b"", re.split(rb" [=~]>", line)[0])
            if line.startswith(b"##"):
                found.append([THROTTLE])
            elif request and request[:1] not in b"#@" and not SKIPPED.match(request):
                found[-1].append([quoted or plain for quoted, plain in re.findall(rb'"([^"]*)"|(\S+)', request)])
    return found


def mutate(command, others, rng):
    command = list(command)
    numbers = [at for at, word in enumerate(command) if re.fullmatch(rb"[-(+]?[\d.*-]+", word)]
    for _ in range(rng.randrange(1, 3)):
        at = rng.randrange(1, len(command) + 1)
        action = rng.random()
        if action < 0.6 and numbers:
            at = rng.choice(numbers)
            command[at : at + 1] = [rng.choice(NUMBERS + IDS).encode()]
        elif action < 0.75:
            command[at : at + 1] = [rng.choice(rng.choice([NUMBERS, IDS, TEXTS])).encode()]
        elif action < 0.82:
            del command[at : rng.choice([at + 1, None])]
        elif action < 0.9:
            command[at : at + 1] = [mutate_bytes(b"".join(command[at : at + 1]), rng)]
        else:
            command[at : at + rng.randrange(2)] = rng.choice(others)[1:][-rng.randrange(1, 4) :]
    return command


def requests(target, rng):
    all_scenarios = scenarios(target.root)
    while True:
        scenario = rng.choice(all_scenarios)
        connection = None
        for valid in [[b"flushall"], *scenario]:
            for command in [mutate(valid, scenario, rng), valid] if len(valid) > 1 else [valid]:
                frame = b"*%d\r\n" % len(command) + b"".join(b"$%d\r\n%s\r\n" % (len(it), it) for it in command)
                try:
                    connection = connection or socket.create_connection(target.address, timeout=0.2)
                    connection.sendall(mutate_bytes(frame, rng) if rng.random() < 0.005 else frame)
                    reply = connection.recv(1 << 20)
                except OSError:
                    # The command blocks, or its frame is incomplete.
                    reply = b""
                if not reply:
                    connection = None
                yield command, reply[:1] not in b"-"
