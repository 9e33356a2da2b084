"""The clients of persistence.rs for the append-only log. The first argument is a scenario."""

# mypy: disable-error-code="import-not-found,import-untyped"
import json
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any
from urllib.parse import urlparse

import redis
from waiting import eventually

QUEUES = [f"queue{number}" for number in range(20)]


def quorate(*arguments: str, stdin: str = "") -> str:
    return subprocess.check_output(["quorate", *arguments], input=stdin, text=True)


def apply(name: str, spec: dict[str, Any]) -> None:
    resource = {"apiVersion": "quorate.dev/v1alpha1", "kind": "Cache", "spec": spec}
    resource["metadata"] = {"name": name}
    quorate("apply", "-f", "-", stdin=json.dumps(resource))
    wait_ready(name)


def wait_ready(name: str) -> None:
    quorate("wait", f"cache/{name}", "--for", "condition=Ready", "--timeout", "180s")


def members(name: str = "demo") -> list[Any]:
    path = "jsonpath={.status.endpoints.client[*]}"
    urls = eventually(lambda: quorate("get", "cache", name, "-o", path).split())
    hosts = (urlparse(url).hostname for url in urls)
    return [redis.Redis(host, protocol=2, retry=None) for host in hosts]


def on_owner(clients: list[Any], *command: Any) -> Any:
    """Runs a command on the one member that does not refuse it."""
    for client in clients[1:]:
        try:
            return client.execute_command(*command)
        except redis.ResponseError:
            pass
    return clients[0].execute_command(*command)


def push(job: int) -> None:
    clients = members()

    def push_to(queue: str) -> None:
        assert eventually(lambda: on_owner(clients, "RPUSH", queue, job)) == job

    for queue in QUEUES:
        push_to(queue)


def check(jobs: int, name: str = "demo") -> None:
    def read() -> list[Any]:
        clients = members(name)
        return [on_owner(clients, "LRANGE", queue, 0, -1) for queue in QUEUES]

    for found in eventually(read):
        assert [int(job) for job in found] == list(range(1, jobs + 1)), found


def save(client: Any) -> None:
    before = client.info("persistence")["rdb_saves"]
    assert client.bgsave()
    eventually(lambda: client.info("persistence")["rdb_saves"] > before)
    assert client.lastsave().timestamp() == client.info()["rdb_last_save_time"]


def kill_all(wipes_primaries: bool = False) -> None:
    infos = [client.info() for client in members()]
    for info in infos:
        os.kill(info["process_id"], signal.SIGSTOP)
    for ordinal, info in enumerate(infos):
        if wipes_primaries and info["role"] == "master":
            volume = next(Path("state/volumes").rglob(f"data-demo-che-{ordinal}"))
            shutil.rmtree(volume / "blobs")
        os.kill(info["process_id"], signal.SIGKILL)


def standalone() -> None:
    assert members()[0].config_get("appendonly") == {"appendonly": "yes"}
    push(1)
    save(members()[0])
    push(2)
    kill_all()
    check(2)


def cluster() -> None:
    def wait_persistent() -> None:
        eventually(lambda: sum(it.info()["aof_enabled"] for it in members()) == 4)
        wait_ready("demo")

    push(1)
    volume = {"claimName": "backups"}
    spec = json.loads(Path("cache.yaml").read_text())["spec"]
    spec["persistence"] = {"enabled": True, "appendFsync": "Always"}
    apply("demo", spec | {"backup": {"volume": volume}})
    wait_persistent()
    for client in members():
        save(client)
    push(2)
    name = quorate("backup", "create", "cache/demo").strip()
    for job, wipes_primaries in [(3, False), (4, True)]:
        push(job)
        wait_persistent()
        kill_all(wipes_primaries)
        check(job)
    quorate("delete", "cache/demo")

    source = {"name": name, "volume": volume}
    restored = {"memory": "64Mi", "persistence": {}, "restoreFrom": source}
    for copy, layout in [("one", {}), ("three", {"mode": "Cluster", "shards": 3, "replicas": 0})]:
        apply(copy, restored | layout)
        check(2, copy)
        assert sum(client.dbsize() for client in members(copy)) == len(QUEUES)


{"standalone": standalone, "cluster": cluster}[sys.argv[1]]()
