"""The clients of replicated.rs. The first argument is a scenario."""

# mypy: disable-error-code="import-not-found,import-untyped"
import itertools
import json
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import Any
from urllib.parse import urlparse
from urllib.request import urlopen

import redis
from waiting import eventually

HEALTH_PORT = 7073
SENTINEL_PORT = 26379
OPTIONS: dict[str, Any] = {"decode_responses": True, "retry": None, "socket_timeout": 5}
REPLICATED = {"mode": "Replicated", "replicas": 2, "replication": {"acknowledge": "Replica"}}
threads = ThreadPoolExecutor(8)
stop = threading.Event()
cleanup = ExitStack()


def quorate(*arguments: str, stdin: str = "") -> str:
    return subprocess.check_output(["quorate", *arguments], input=stdin, text=True)


def resource(name: str = "demo") -> Any:
    return json.loads(quorate("get", "cache", name, "-o", "json"))


def apply(spec: Any, name: str = "demo") -> None:
    header = {"apiVersion": "quorate.dev/v1alpha1", "kind": "Cache"}
    manifest = header | {"metadata": {"name": name}, "spec": spec}
    quorate("apply", "-f", "-", stdin=json.dumps(manifest))


def wait_ready(name: str = "demo") -> None:
    quorate("wait", f"cache/{name}", "--for", "condition=Ready", "--timeout", "240s")


def change(**fields: Any) -> None:
    apply(resource()["spec"] | fields)


def hosts(entry: str = "client", name: str = "demo") -> list[Any]:
    return [urlparse(url).hostname for url in resource(name)["status"]["endpoints"][entry]]


def service(db: int = 2, name: str = "demo") -> Any:
    return redis.Redis(hosts("service", name)[0], db=db, **OPTIONS)


def member(host: str) -> Any:
    return redis.Redis(host, SENTINEL_PORT, db=2, **OPTIONS)


def sentinels(protocol: int = 2) -> Any:
    addresses = [(host, SENTINEL_PORT) for host in hosts()]
    options = OPTIONS | {"protocol": protocol}
    return redis.Sentinel(addresses, 2, sentinel_kwargs=options, db=2, **options)


def error_of(client: Any, *command: str) -> Any:
    try:
        client.execute_command(*command)
    except redis.ResponseError as error:
        return error
    raise AssertionError(f"{command} succeeded")


def add_numbers(client: Any, key: str) -> Iterator[str]:
    """Yields the acknowledged ones. It reconnects, but like Celery it survives no error reply."""
    for number in itertools.count():
        if stop.wait(0.02):
            return
        try:
            client.sadd(key, number)
            yield str(number)
        except (redis.ConnectionError, redis.TimeoutError):
            pass


class Writer:
    """Records the members of a set that a client has had acknowledged."""

    def __init__(self, key: str, numbers: Iterable[str]) -> None:
        self.key = key
        self.acknowledged: list[tuple[str, float]] = []
        self.checked = 0
        self.task = threads.submit(self.record, numbers)

    def record(self, numbers: Iterable[str]) -> None:
        for number in numbers:
            self.acknowledged.append((number.strip(), time.monotonic()))

    def check(self, event: str) -> None:
        wanted = len(self.acknowledged) + 5
        eventually(lambda: self.task.done() or len(self.acknowledged) >= wanted)
        assert not self.task.done(), self.task.result()
        numbers, times = zip(*self.acknowledged[:wanted])
        lost = set(numbers) - eventually(lambda: service().smembers(self.key))
        assert not lost, f"{event}: {self.key} lost {lost}"
        pause = max(b - a for a, b in itertools.pairwise(times[self.checked :]))
        self.checked = wanted - 1
        print(f"{event}: {self.key} has all {wanted} writes; longest pause {pause:.1f} s")


def wait_replicated() -> None:
    discovery = sentinels()
    eventually(lambda: len(discovery.discover_slaves("mymaster")) == 2)
    wait_ready()


def fail_over(writers: list[Writer]) -> None:
    for writer in writers:
        writer.check("start")
    for fault in signal.SIGKILL, signal.SIGSTOP, signal.SIGTERM:
        client = service()
        old = eventually(client.info)["process_id"]
        os.kill(old, fault)
        try:
            eventually(lambda: client.info()["process_id"] != old)
            for writer in writers:
                writer.check(fault.name)
        finally:
            if fault == signal.SIGSTOP:
                os.kill(old, signal.SIGCONT)
        wait_replicated()


def keyspace() -> None:
    primary = resource()["status"]["primary"]
    large = "x" * 1_000_000
    for host in hosts("service") + hosts():
        client = redis.Redis(host, db=2, **OPTIONS)
        assert client.mset({"a": host, "b": large}) and client.mget("a", "b") == [host, large]
        assert client.pipeline().rpush("c", 1).lmove("c", "d").execute() == [1, "1"]
        assert client.eval("return redis.call('exists', 'a', 'b')", 0) == 2
        info = client.info()
        assert (info["redis_mode"], info["quorate_primary"]) == ("standalone", primary)
        assert service(0).set("web", host)
        assert urlopen(f"http://{host}:7070/cache/web").read().decode() == host
    assert service(0).keys() == ["web"]
    for protocol in 2, 3:
        discovery = sentinels(protocol)
        assert discovery.master_for("mymaster").set("a", protocol)
        replica = discovery.slave_for("mymaster")
        assert replica.info()["role"] == "slave" and replica.get("a") == str(protocol)
        assert isinstance(error_of(replica, "DEL", "a"), redis.ReadOnlyError)
    assert "No such master" in str(error_of(client, "SENTINEL", "MASTER", "other"))
    assert "cluster support disabled" in str(error_of(client, "CLUSTER", "SLOTS"))
    assert eventually(lambda: service().info("replication").get("slave0"))["lag"] >= 0
    pause()


def anonymous_sentinel() -> None:
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "password"}}
    quorate("apply", "-f", "-", stdin=json.dumps(secret | {"stringData": {"password": "sesame"}}))
    apply(REPLICATED | {"auth": {"secretName": "password"}, "anonymousSentinel": True}, "open")
    wait_ready("open")
    addresses = [(host, SENTINEL_PORT) for host in hosts(name="open")]
    for protocol in 2, 3:
        options = OPTIONS | {"protocol": protocol}
        discovery = redis.Sentinel(addresses, sentinel_kwargs=options, password="sesame", **options)
        assert eventually(lambda: discovery.master_for("mymaster").set("a", 1))
        try:
            discovery.sentinels[0].get("a")
            raise AssertionError("a key was read without the password")
        except redis.AuthenticationError:
            pass


def pause() -> None:
    admin = service()
    admin.client_pause(60_000, all=False)
    write = threads.submit(service().incr, "paused")
    eventually(lambda: admin.info()["blocked_clients"] == 1)
    assert admin.get("paused") is None and not write.done()
    admin.client_unpause()
    assert write.result() == 1
    admin.client_pause(50)
    assert admin.incr("paused") == 2


def faults() -> None:
    writer = Writer("plain", add_numbers(service(), "plain"))
    # A script that outlasts the lease and the replicas' timeout causes no failover.
    primary = service().info()["process_id"]
    assert service().config_get("lua-time-limit") == {"lua-time-limit": "5000"}
    assert service().config_set("lua-time-limit", 3000)
    transaction = service().pipeline().eval("while true do end", 0).incr("scripts")
    aborted, written = transaction.execute(raise_on_error=False)
    assert "time limit" in str(aborted) and written == 1
    writer.check("slow script")
    assert service().info()["process_id"] == primary
    # A failover needs no operator.
    change(paused=True)
    fail_over([writer])
    change(paused=False, logging={"filter": "warn"})
    wait_ready()
    writer.check("upgrade")
    for pid in [member(host).info()["process_id"] for host in hosts()]:
        os.kill(pid, signal.SIGKILL)
    writer.check("all killed")


def sentinel() -> None:
    writers = [Writer("redis-py", add_numbers(sentinels().master_for("mymaster"), "redis-py"))]
    for key, command in ("ioredis", ["node", "writer.js"]), ("go-redis", ["./writer"]):
        process = subprocess.Popen(command + hosts(), stdout=subprocess.PIPE, text=True)
        cleanup.callback(process.kill)
        assert process.stdout
        writers.append(Writer(key, process.stdout))
    fail_over(writers)


def convert(*changes: Any) -> None:
    """Changes a standalone Cache without persistence, while a client writes."""
    values = {f"key{number}": str(number) * 100 for number in range(5000)}
    service().mset(values)
    service().rpush("list", *values)
    service().xadd("events", {"a": 1})
    service(0).set("session", 1, ex=9999)
    writer = Writer("plain", add_numbers(service(), "plain"))
    writer.check("standalone")
    for fields in changes:
        change(**fields)
        wait_ready()
        writer.check(str(fields))
        assert service().mget(values) == list(values.values())
        assert service().lrange("list", 0, -1) == list(values)
        assert service(0).ttl("session") > 9000
        for kind in "pods", "persistentvolumeclaims", "configmaps", "services":
            eventually(lambda: "staging" not in quorate("get", kind, "-o", "json"))
    assert [member(host).xlen("events") for host in hosts()] == [1, 1, 1]


def persistence_then_replicas() -> None:
    convert({"persistence": {"enabled": True}}, REPLICATED)


def replicas_alone() -> None:
    convert(REPLICATED)


def block_upload(shard: int) -> Path:
    """Returns a file in the place of the shard's staging folder. Uploads fail while it exists."""
    obstacle = Path(f"state/volumes/default/data-demo-che-staging-0/shard-{shard}")
    obstacle.parent.mkdir(parents=True, exist_ok=True)
    obstacle.touch()
    return obstacle


def secured_shards() -> None:
    """Each shard keeps its own keys, and the old pods serve while their uploads fail."""

    def shards() -> list[Any]:
        options = OPTIONS | {"ssl": True, "ssl_cert_reqs": "none", "ssl_check_hostname": False}
        return [redis.Redis(host, **options) for host in hosts()]

    obstacles = [block_upload(shard) for shard in range(2)]
    change(persistence={"enabled": True})
    eventually(lambda: "the latest attempt failed" in str(resource()["status"]))
    for number, client in enumerate(shards()):
        assert client.set("shard", number)
    for obstacle in obstacles:
        obstacle.unlink()
    wait_ready()
    assert [client.get("shard") for client in shards()] == ["0", "1"]


def silent_then_killed() -> None:
    """The old member pauses until its pod is unready. Later it is killed after its upload."""

    def progress() -> Any:
        conditions = resource()["status"]["conditions"]
        return next(it["message"] for it in conditions if it["type"] == "Progressing")

    def has_uploaded() -> bool:
        with urlopen(f"http://{host}:{HEALTH_PORT}/status", timeout=10) as response:
            return bool(json.load(response)["own"].get("staging", {}).get("volume"))

    keys = {f"key{number}": str(number) for number in range(1000)}
    host = hosts()[0]
    client = redis.Redis(host, **OPTIONS)
    client.mset(keys)
    pid = client.info()["process_id"]
    obstacle = block_upload(0)

    os.kill(pid, signal.SIGSTOP)
    try:
        eventually(lambda: not resource()["status"].get("readyReplicas"))
        change(persistence={"enabled": True})
        eventually(lambda: "cannot tell whether demo-che-0 would lose keys" in progress())
    finally:
        os.kill(pid, signal.SIGCONT)

    eventually(lambda: "copying the keys of demo-che-0" in progress())
    change(paused=True)
    eventually(lambda: "spec.paused" in progress())
    obstacle.unlink()
    eventually(has_uploaded)
    os.kill(pid, signal.SIGKILL)
    eventually(lambda: client.info()["process_id"] != pid)
    eventually(has_uploaded)
    # With this owner, the claim is deleted with the Cache at any step.
    claim = json.loads(quorate("get", "persistentvolumeclaims", obstacle.parent.name, "-o", "json"))
    assert [it["name"] for it in claim["metadata"]["ownerReferences"]] == ["demo-che-staging"]

    change(paused=False)
    wait_ready()
    assert redis.Redis(hosts()[0], **OPTIONS).mget(keys) == list(keys.values())
    eventually(lambda: "staging" not in quorate("get", "persistentvolumeclaims", "-o", "json"))


def sharded() -> None:
    keys = {f"key{number}": str(number) for number in range(500)}
    redis.RedisCluster(hosts()[0], 6379).mset_nonatomic(keys)
    store = {"volume": {"claimName": "backups"}}
    change(persistence={"enabled": True}, backup=store)
    wait_ready()
    source = store | {"name": quorate("backup", "create", "cache/demo").strip()}
    apply({"mode": "Replicated", "replicas": 2, "persistence": {}, "restoreFrom": source}, "copy")
    wait_ready("copy")
    assert service(0, "copy").mget(keys) == list(keys.values())


def field_expiry_functions_and_swaps() -> None:
    """They outlast a failover, a restart from the log and one from a snapshot, and a restore."""
    library = "#!lua name=kept\nredis.register_function('kept', function() return 7 end)"
    expiry = 4_000_000_000_000
    store = {"volume": {"claimName": "backups"}}
    change(backup=store)
    wait_ready()
    call = service(1).execute_command
    eventually(lambda: call("FUNCTION", "LOAD", "REPLACE", library))
    call("HSET", "h", "plain", 1)
    call("HSETEX", "h", "PXAT", expiry, "FIELDS", 1, "volatile", 2)
    service(2).set("swapped", 1)
    call("SWAPDB", 1, 2)

    def add_short_lived_field() -> None:
        service().execute_command("HSETEX", "short-lived", "PX", 2000, "FIELDS", 1, "a", 1)

    def check(name: str = "demo") -> None:
        wait_ready(name)
        for client in [service(2, name), *map(member, hosts(name=name))]:
            # Only the primary's timer deletes the key.
            eventually(lambda: client.keys() == ["h"])
            assert client.hpexpiretime("h", "plain", "volatile") == [-1, expiry]
            assert [it[1] for it in client.function_list()] == ["kept"]
        assert service(1, name).keys() == ["swapped"]
        assert service(2, name).fcall("kept", 0) == 7

    def kill(clients: list[Any]) -> None:
        add_short_lived_field()
        for pid in [it.info()["process_id"] for it in clients]:
            os.kill(pid, signal.SIGKILL)
        eventually(lambda: service().wait(2, 1000) == 2)
        check()

    kill([service()])
    kill([member(host) for host in hosts()])
    add_short_lived_field()
    source = store | {"name": quorate("backup", "create", "cache/demo").strip()}
    kill([member(host) for host in hosts()])
    apply(REPLICATED | {"persistence": {}, "eviction": "NoEviction", "restoreFrom": source}, "copy")
    check("copy")


def large_results() -> None:
    """Each result has 18 MB, which is more than a request may write: 1/16 of the memory."""
    count = 18_000

    def fill(name: str) -> Any:
        client = redis.Redis(hosts("service", name)[0], db=2, protocol=2, retry=None, socket_timeout=60)
        eventually(lambda: client.swapdb(0, 0))
        for _ in range(count // 500):
            client.sadd("a", *(os.urandom(500).hex() for _ in range(500)))
        return client

    def store(name: str, length: str, *command: Any) -> None:
        client.execute_command(*command)
        assert client.wait(2, 30_000) == 2
        assert [member(it).execute_command(length, "b") for it in hosts(name=name)] == [count] * 3

    client = fill("demo")
    pids = [member(host).info()["process_id"] for host in hosts()]
    store("demo", "SCARD", "SUNIONSTORE", "b", "a", "none")
    store("demo", "ZCARD", "ZINTERSTORE", "b", 2, "a", "b")
    store("demo", "ZCARD", "ZRANGESTORE", "b", "b", 0, -1)
    for pid in pids:
        os.kill(pid, signal.SIGKILL)
    eventually(lambda: client.zintercard(2, ["a", "b"]) == count)

    # These are replicated whole. With a log too, their copies would not fit.
    volatile = REPLICATED | {"persistence": {"enabled": False}}
    apply(volatile | {"limits": {"maxRequestBytes": 32 << 20}}, "whole")
    wait_ready("whole")
    client = fill("whole")
    store("whole", "SCARD", "RESTORE", "b", 0, client.dump("a"))
    store("whole", "LLEN", "SORT", "a", "ALPHA", "STORE", "b")


def volatile_eviction() -> None:
    """A full Cache keeps evicting while its status is polled, and its logs can be loaded afterwards."""
    client = service()
    client.set("plain", 1)
    pids = [member(host).info()["process_id"] for host in hosts()]
    memory = client.info()
    # A full replication backlog is charged 1/8 of the manifest's memory, and cannot be evicted.
    backlog, data = memory["maxmemory"] // 8, 16 << 20
    client.config_set("maxmemory", (memory["used_memory"] + backlog + data) * 16 // 15)
    for batch in range(40):
        pipeline = client.pipeline(transaction=False)
        for number in range(50):
            pipeline.set(f"{batch}-{number}", "v" * 20_000, ex=9999)
        pipeline.execute()
        time.sleep(0.1)
    assert client.info()["evicted_keys"] > 0
    for pid in pids:
        os.kill(pid, signal.SIGKILL)
    eventually(lambda: service().get("plain") == "1")
    assert service().exists("39-49")


with cleanup:
    cleanup.callback(stop.set)
    conversions = persistence_then_replicas, replicas_alone, secured_shards, silent_then_killed
    values = field_expiry_functions_and_swaps, large_results, volatile_eviction
    scenarios = keyspace, faults, sentinel, anonymous_sentinel, sharded, *conversions, *values
    {scenario.__name__: scenario for scenario in scenarios}[sys.argv[1]]()
