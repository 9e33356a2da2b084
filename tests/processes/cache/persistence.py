"""The clients of persistence.rs. The arguments are a scenario and the member's URL."""

# mypy: disable-error-code="import-not-found,import-untyped"
import json
import os
import random
import signal
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from urllib.parse import urlparse

import redis
from waiting import eventually

ACCOUNTS = [f"account{number}" for number in range(500)]
threads = ThreadPoolExecutor()
stop = threading.Event()


def quorate(*arguments: str, stdin: str = "") -> str:
    return subprocess.check_output(["quorate", *arguments], input=stdin, text=True)


def connect(name: str = "demo") -> Any:
    def attempt() -> Any:
        path = "jsonpath={.status.endpoints.client[*]}"
        host = urlparse(quorate("get", "cache", name, "-o", path).strip()).hostname
        if not host:
            return None
        client = redis.Redis(host, decode_responses=True, protocol=2, retry=None)
        return client.ping() and client

    return eventually(attempt)


def transfer(client: Any) -> int:
    """Runs transactions until the connection breaks. Returns the last acknowledged one."""
    count = 0
    try:
        while not stop.is_set():
            source, target = random.sample(ACCOUNTS, 2)
            writes = client.pipeline().decr(source).incr(target).xadd("log", {"a": 1})
            count = writes.incr("count").execute()[-1]
    except redis.ConnectionError:
        pass
    return count


def audit(client: Any) -> int:
    assert sum(int(it or 0) for it in client.mget(ACCOUNTS)) == 0
    assert client.xlen("log") == int(client.get("count"))
    return int(client.get("count"))


def restart() -> None:
    client, count = connect(), 0
    while client.info()["tier_keys"] < 200:
        for _ in range(20):
            count += 1
            client.set(count, str(count).ljust(60_000), ex=9999)
    # A full cache would evict the accounts, which are too small for the tier.
    client.delete(*range(2, count + 1, 2))
    kept = [number for number in range(1, count + 1) if client.exists(number)]
    writer = threads.submit(transfer, client)
    eventually(lambda: int(client.get("count") or 0) > 20)
    os.kill(client.info()["process_id"], signal.SIGTERM)
    acknowledged, client = writer.result(), connect()
    assert audit(client) >= acknowledged
    assert client.exists(*kept) == len(kept) and client.ttl(kept[0]) > 9000
    assert all(int(client.get(number)) == number for number in kept)
    assert client.info()["tier_promotions"] > 50


def crashes() -> None:
    client, folder = connect(), next(Path("state/volumes").rglob("snapshots"))

    def latest() -> int:
        return max((int(it.name) for it in folder.glob("[0-9]*")), default=0)

    def wait_for_new_snapshot() -> None:
        in_progress = latest() + 1
        eventually(lambda: latest() > in_progress)

    for number in range(1000):
        client.set(number, random.randbytes(40_000))
    for _ in range(3):
        quorate("wait", "cache/demo", "--for", "condition=Ready", "--timeout", "90s")
        writer = threads.submit(transfer, client)
        saved = client.xlen("log")
        name = quorate("backup", "create", "cache/demo").strip()
        wait_for_new_snapshot()
        eventually((folder / "next").exists)
        os.kill(client.info()["process_id"], signal.SIGKILL)
        acknowledged, client = writer.result(), connect()
        assert saved < audit(client) <= acknowledged + 1

    source = {"name": name, "volume": {"claimName": "backups"}}
    copy = {
        "apiVersion": "quorate.dev/v1alpha1",
        "kind": "Cache",
        "metadata": {"name": "copy"},
        "spec": {"persistence": {}, "restoreFrom": source},
    }
    quorate("apply", "-f", "-", stdin=json.dumps(copy))
    assert saved <= audit(connect("copy")) < audit(client)
    assert connect("copy").exists(*range(1000)) == 1000

    # A file in the place of the staging folder makes every snapshot fail.
    wait_for_new_snapshot()
    (folder / "next").touch()
    eventually(lambda: "SnapshotFailed" in quorate("get", "cache/demo", "-o", "json"))
    assert client.set("served", 1)
    with (folder / str(latest()) / "part-0.data").open("r+b") as data:
        data.seek(1 << 20)
        data.write(b"damaged")
    os.kill(client.info()["process_id"], signal.SIGKILL)
    eventually(lambda: "fails its checksum" in quorate("logs", "demo-che-0"))


try:
    {"restart": restart, "crashes": crashes}[sys.argv[1]]()
finally:
    stop.set()
