"""The resource under load: its ports and credentials, its budget's counts, and its members' memory."""

import random
import re
import ssl
import threading
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

from protocols.base import Connection, Disconnected, Refused, Request

MIB = 1 << 20
# Guards against hangs.
DEADLINE_SECONDS = 240
OVERLOADS = re.compile(r'^quorate_refusals_total\{cause="overloaded".*\} (\S+)$', re.MULTILINE)
SERIES = re.compile(r'^quorate_client_memory_(\w+)\{.*?use="(\w+)".*\} (\S+)$', re.MULTILINE)


def wait(what: str, is_done: Callable[[], object], seconds: float = DEADLINE_SECONDS) -> None:
    deadline = time.monotonic() + seconds
    while not is_done():
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(0.05)


class Target:
    """Requests go to the first member."""

    def __init__(self, description: dict[str, Any]) -> None:
        self.binding: dict[str, str] = description["binding"]
        self.members: list[dict[str, Any]] = description["members"]
        self.ports: dict[str, int] = self.members[0]["ports"]
        self.ip: str = self.members[0]["ip"]
        self.server_name: str = self.members[0]["server_name"]
        self.tls = ssl.create_default_context(cadata=self.binding["ca.crt"])
        self.dependency = Target(description["dependency"]) if "dependency" in description else None
        self.etcd_token = ""

    def connect(self, port: str, request: Request) -> Connection:
        return request.connection(self, port)

    def call(self, port: str, request: Request) -> bytes:
        """Sends a request on a new connection until it is not refused, and returns the reply."""
        deadline = time.monotonic() + DEADLINE_SECONDS
        backoff = 0.1
        while True:
            try:
                with self.connect(port, request) as connection:
                    return connection.call(request)
            except Refused:
                if time.monotonic() > deadline:
                    raise
                time.sleep(random.uniform(backoff, 2 * backoff))
                backoff = min(2 * backoff, 2)

    def metrics(self) -> str:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with opener.open(f"http://{self.ip}:{self.ports['health']}/metrics", timeout=30) as response:
                return response.read().decode()
        except OSError as error:
            raise Disconnected(f"no metrics: {error}") from error

    def overloads(self) -> int:
        """How many requests the member has refused for lack of room."""
        return sum(int(float(it)) for it in OVERLOADS.findall(self.metrics()))

    def budget(self) -> dict[str, dict[str, int]]:
        """Such as `budget()["peak_bytes"]["reply"]`."""
        counts: dict[str, dict[str, int]] = {}
        for name, use, value in SERIES.findall(self.metrics()):
            counts.setdefault(name, {})[use] = int(float(value))
        assert counts, "the member has no quorate_client_memory metrics"
        return counts


class RssSampler:
    """Records each member's peak anonymous RSS. The kernel's own peak includes mapped files."""

    def __init__(self, target: Target) -> None:
        self.members = target.members
        self.peaks = [0] * len(self.members)
        threading.Thread(target=self.run, daemon=True).start()

    def run(self) -> None:
        while True:
            for index, member in enumerate(self.members):
                self.peaks[index] = max(self.peaks[index], anonymous_rss(member["pid"]) or 0)
            time.sleep(0.01)

    def take(self) -> list[int]:
        """The peaks since the last call."""
        peaks, self.peaks = self.peaks, [0] * len(self.members)
        return peaks


def anonymous_rss(pid: int) -> int | None:
    """`None` if the process has ended."""
    try:
        found = re.search(r"RssAnon:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())
    except FileNotFoundError, ProcessLookupError:
        return None
    return int(found[1]) << 10 if found else None
