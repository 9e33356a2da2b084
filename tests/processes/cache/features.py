"""The clients of features.rs. The arguments are the URLs of the members of the cluster in features.yaml."""

# mypy: disable-error-code="import-not-found,import-untyped"
import os
import signal
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import urlparse

import redis
from waiting import eventually

SEED = urlparse(sys.argv[1]).hostname or ""
TAGS = [f"{{{number}}}" for number in range(24)]
# Idempotent, so that a client may repeat it after a failover.
APPEND = """
if redis.call('sadd', KEYS[1], ARGV[1]) == 1 then
  redis.call('rpush', KEYS[2], ARGV[1])
  redis.call('zadd', KEYS[3], ARGV[1], ARGV[1])
  redis.pcall('xgroup', 'create', KEYS[4], 'g', 0, 'mkstream')
  redis.call('xadd', KEYS[4], '*', 'n', ARGV[1])
  redis.call('xreadgroup', 'group', 'g', 'c', 'streams', KEYS[4], '>')
  redis.call('pfadd', KEYS[5], ARGV[1])
end
return 1"""
items = {"/items/a%2Fb": b"stored"}
threads = ThreadPoolExecutor(64)
stop = threading.Event()


class Origin(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response_only(200 if self.path in items else 404)
        self.end_headers()
        self.wfile.write(items.get(self.path, b""))

    def do_PUT(self) -> None:
        items[self.path] = self.rfile.read(int(self.headers["Content-Length"]))
        if items[self.path] == b"interrupted":
            kill_primary("item:c")
            return
        self.do_GET()

    def do_DELETE(self) -> None:
        del items[self.path]
        self.do_GET()


def connect(
    host: str, user: str | None = "admin", password: str | None = "secret"
) -> Any:
    client = redis.Redis(
        host,
        username=user,
        password=password,
        decode_responses=True,
        socket_timeout=90,
        protocol=2,
        retry=None,
    )
    for command in ["CLUSTER", "SMEMBERS", "BLPOP"]:
        client.response_callbacks.pop(command, None)
    return client


def hosts(key: str) -> list[str]:
    """The key's primary, and then its replica."""
    slot = redis.crc.key_slot(key.encode())
    ranges = connect(SEED).execute_command("CLUSTER", "SLOTS")
    return [node[0] for it in ranges if it[0] <= slot <= it[1] for node in it[2:]] or [
        SEED
    ]


def call(key: str, *command: object) -> Any:
    return eventually(lambda: [connect(hosts(key)[0]).execute_command(*command)])[0]


def error_of(client: Any, *command: object) -> str:
    try:
        client.execute_command(*command)
    except redis.RedisError as error:
        return str(error)
    return ""


def subscribe(host: str, *commands: tuple[object, ...]) -> Any:
    connection = connect(host).connection_pool.make_connection()
    for command in commands:
        connection.send_command(*command)
        connection.read_response()
    return connection


def kill_primary(key: str) -> None:
    old, new = eventually(lambda: len(hosts(key)) == 2 and hosts(key))
    os.kill(connect(old).info()["process_id"], signal.SIGKILL)
    eventually(lambda: hosts(key) == [new, old])


def curl(key: str, *options: str) -> str:
    command = ["curl", "-s", "--location-trusted", "-u", "admin:secret", *options]
    return subprocess.check_output(
        [*command, f"http://{SEED}:7070/cache/{key}"], text=True
    )


def users() -> None:
    host = hosts("public:a")[0]
    reader = connect(host, "reader", "first")
    assert "Authentication required" in error_of(
        connect(host, None, None), "GET", "public:a"
    )
    assert reader.get("public:a") is None
    assert "no permissions" in error_of(reader, "GET", "private")
    assert "no permissions" in error_of(reader, "SET", "public:a", 1)
    rotated = (
        Path(__file__).with_suffix(".yaml").read_bytes().replace(b">first", b">second")
    )
    subprocess.run(["quorate", "apply", "-f", "-"], input=rotated, check=True)
    eventually(lambda: connect(host, "reader", "second").get("public:a") is None)
    assert "invalid username-password" in error_of(
        connect(host, "reader", "first"), "GET", "public:a"
    )


def origin() -> None:
    server = ThreadingHTTPServer(("127.0.78.9", 8080), Origin)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    assert curl("item:a%2Fb") == "stored"
    client = connect(hosts("item:c")[0])
    list(threads.map(lambda number: client.set("item:c", number), range(20)))
    assert (
        client.get("item:c").encode() == items["/items/c"] and client.ttl("item:c") > 0
    )
    assert "write-through" in error_of(client, "INCR", "item:c")
    assert curl("item:c", "-XPUT", "-dnew") == "" and items["/items/c"] == b"new"
    assert client.delete("item:c") == 1 and client.get("item:c") is None
    assert "dot segment" in error_of(client, "GET", "item:../{item:c}")
    client.set("item:c", "old")
    primary, replica = hosts("item:c")
    assert error_of(client, "SET", "item:c", "interrupted")
    eventually(lambda: hosts("item:c") == [replica, primary])
    assert call("item:c", "GET", "item:c") == "interrupted"


def messages_and_replica_reads() -> None:
    everywhere = {host for tag in TAGS for host in hosts(tag)}
    listeners = [subscribe(host, ("PSUBSCRIBE", "n*")) for host in everywhere]
    call("news", "PUBLISH", "news", "hello")
    assert [it.read_response()[-1] for it in listeners] == ["hello"] * len(everywhere)
    primary, replica = hosts("hot")
    listener = subscribe(
        replica, ("CLIENT", "SETNAME", "listener"), ("SSUBSCRIBE", "hot")
    )
    call("hot", "SPUBLISH", "hot", "sharded")
    assert listener.read_response() == ["smessage", "hot", "sharded"]
    call("hot", "SET", "hot", "old")
    reader = connect(replica)
    reader.readonly()
    reader.client_tracking_on(
        max(int(it["id"]) for it in reader.client_list() if it["name"])
    )
    assert reader.get("hot") == "old"
    expiries = subscribe(primary, ("SUBSCRIBE", "__keyevent@0__:expired"))
    call("hot", "PEXPIRE", "hot", 1)
    assert listener.read_response() == ["message", "__redis__:invalidate", ["hot"]]
    assert expiries.read_response()[-1] == "hot"
    assert len(call("hot", "CLUSTER", "REPLICAS", call("hot", "CLUSTER", "MYID"))) == 1


def bounded_staleness() -> None:
    """A replica answers while its primary confirms its position, and redirects afterwards."""
    primary, replica = hosts("bounded")
    call("bounded", "SET", "bounded", "value")
    url = f"http://{replica}:7070/cache/bounded?maxStalenessMs=300"

    def read(user: str = "admin:secret") -> str:
        return subprocess.check_output(["curl", "-s", "-u", user, url], text=True)

    eventually(lambda: read() == "value")
    assert "no-permission" in read("reader:second")
    pid = connect(primary).info()["process_id"]
    os.kill(pid, signal.SIGSTOP)
    try:
        eventually(lambda: f"{primary}:7070/cache/bounded " in read())
    finally:
        os.kill(pid, signal.SIGCONT)


def runaway_scripts() -> None:
    before = hosts("undone")
    pipeline = connect(before[0]).pipeline(transaction=False)
    endless = "redis.call('set', KEYS[1], 1) while true do pcall(function() while true do end end) end"
    for _ in range(5):
        pipeline.eval(endless, 1, "undone")
    *errors, value = pipeline.get("undone").execute(raise_on_error=False)
    assert all("time limit" in str(error) for error in errors), errors
    assert value is None and hosts("undone")[0] == before[0]


def append_until_stopped() -> int:
    count = 0
    while not stop.wait(0.05):
        for tag in TAGS:
            call(tag, "EVAL", APPEND, 5, *(tag + it for it in "slzxp"), count)
        count += 1
    return count


def resharding_and_failover() -> None:
    owners = {tag: hosts(tag)[0] for tag in TAGS}
    listeners = {tag: subscribe(owners[tag], ("SSUBSCRIBE", tag)) for tag in TAGS}
    workers = [threads.submit(call, tag, "BLPOP", tag + "q", 0) for tag in TAGS]
    writer = threads.submit(append_until_stopped)
    subprocess.run(["quorate", "scale", "cache/demo", "--replicas", "3"], check=True)
    moved = eventually(lambda: [tag for tag in TAGS if hosts(tag)[0] != owners[tag]])[0]
    assert listeners[moved].read_response() == ["sunsubscribe", moved, 0]
    subprocess.run(
        [
            "quorate",
            "wait",
            "cache/demo",
            "--for",
            "condition=Ready",
            "--timeout",
            "90s",
        ],
        check=True,
    )
    kill_primary(moved)
    stop.set()
    expected = [str(number) for number in range(writer.result())]
    for tag, worker in zip(TAGS, workers):
        assert call(tag, "LRANGE", tag + "l", 0, -1) == expected != []
        assert (
            call(tag, "ZRANGE", tag + "z", 0, -1)
            == expected
            == call(tag, "SMEMBERS", tag + "s")
        )
        pending = call(tag, "XAUTOCLAIM", tag + "x", "g", "d", 0, 0, "COUNT", 9999)[1]
        assert [fields["n"] for _, fields in pending] == expected
        call(tag, "PFADD", tag + "p2", *expected)
        assert call(tag, "PFCOUNT", tag + "p") == call(tag, "PFCOUNT", tag + "p2")
        call(tag, "RPUSH", tag + "q", "job")
        assert worker.result(30) == [tag + "q", "job"]


def tier() -> None:
    client, count = connect(hosts("t")[0]), 0
    while client.info()["tier_keys"] < 100:
        for _ in range(50):
            count += 1
            client.set(f"{{t}}{count}", str(count).ljust(60_000))
    client.delete("{t}1")
    client.set("{t}2", "new")
    client.pexpire("{t}3", 1)
    kill_primary("t")
    values = call("t", "MGET", *(f"{{t}}{number}" for number in range(1, 100)))
    assert values[:3] == [None, "new", None]
    assert all(
        value is None or int(value) == number
        for number, value in enumerate(values[3:], 4)
    )
    assert connect(hosts("t")[0]).info()["tier_promotions"] > 0


try:
    users()
    origin()
    messages_and_replica_reads()
    runaway_scripts()
    resharding_and_failover()
    messages_and_replica_reads()
    tier()
    bounded_staleness()
finally:
    stop.set()
