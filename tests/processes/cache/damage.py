"""The clients of damage.rs. The arguments are a scenario and the members' URLs."""

# mypy: disable-error-code="import-not-found,import-untyped"
import json
import os
import re
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any
from urllib.parse import urlparse

import redis
from waiting import eventually

KEYS = 300


def quorate(*arguments: str) -> str:
    return subprocess.check_output(["quorate", *arguments], text=True)


def annotate(name: str, value: str) -> None:
    resource = json.loads(Path("cache.yaml").read_text())
    resource["metadata"]["annotations"] = {name: value}
    Path("cache.yaml").write_text(json.dumps(resource))
    quorate("apply", "-f", "cache.yaml")


def status() -> Any:
    return json.loads(quorate("get", "cache/demo", "-o", "json"))["status"]


def volume(pod: str) -> Path:
    return next(Path("state/volumes").rglob(f"data-{pod}"))


def kill_all(damaged: list[str]) -> None:
    """Kills every member, and cuts 7 bytes off the last write in the logs of these pods."""
    pods = json.loads(quorate("get", "pods", "-o", "json"))["items"]
    pids = [int(pod["metadata"]["annotations"]["quorate.dev/pid"]) for pod in pods]
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    for pod in damaged:
        logs = [volume(pod) / keys / "log" for keys in ["snapshots", "blobs"]]
        segment = max(it for log in logs for it in log.glob("*.log"))
        os.truncate(segment, segment.read_bytes().rindex(b"last value") + len("last value") - 7)
    for pid in pids:
        os.kill(pid, signal.SIGKILL)


def fill() -> Any:
    client = redis.Redis(urlparse(sys.argv[2]).hostname, protocol=2, retry=None)
    for key in range(1, KEYS):
        client.set(key, "value")
    client.set(KEYS, "last value")
    return client


def consent(client: Any) -> None:
    """Follows the advice in the status."""

    def advice() -> Any:
        pattern = rf'with the {KEYS - 1} keys .* annotation (quorate.dev/truncate-log): "(.+?)"'
        return re.search(pattern, "\n".join(it["message"] for it in status()["conditions"]))

    name, value = eventually(advice).groups()
    assert not list(Path("state/volumes").rglob("damaged-log-*"))
    annotate(name, value)
    eventually(lambda: client.exists(*range(1, KEYS + 1)) == KEYS - 1)
    (aside,) = Path("state/volumes").rglob("damaged-log-*/*.log")
    assert aside.read_bytes().endswith(b"las")
    eventually(lambda: client.set("served", 1))
    quorate("wait", "cache/demo", "--for", "condition=Ready", "--timeout", "120s")


def sole() -> None:
    client = fill()
    # The consent for another damage does not count.
    annotate("quorate.dev/truncate-log", "demo-che-0-00000000")
    kill_all(["demo-che-0"])
    consent(client)


def replicated() -> None:
    client = fill()
    members = [redis.Redis(urlparse(url).hostname, 26379, protocol=2) for url in sys.argv[2:]]
    kill_all([status()["primary"]])
    eventually(lambda: client.exists(*range(1, KEYS + 1)) == KEYS)
    eventually(lambda: all(it.dbsize() == KEYS for it in members))
    eventually(lambda: client.info()["connected_slaves"] == 2 and client.wait(2, 100) == 2)
    eventually(lambda: all(it["ready"] for it in status()["members"]))

    client.delete(KEYS)
    client.set(KEYS, "last value")
    assert client.wait(2, 0) == 2
    kill_all([it["name"] for it in status()["members"]])
    consent(client)


{"sole": sole, "replicated": replicated}[sys.argv[1]]()
