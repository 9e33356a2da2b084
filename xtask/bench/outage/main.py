"""Measures what a killed leader and a rolling restart cost a client, beside each kind's peer.

`cargo xtask bench outage` installs the peers and the clients, and runs this program.
"""

import argparse
import re
import signal
import statistics
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

from clusters import Cluster, EtcdPeer, KafkaPeer, Peer, Quorate, ValkeyPeer
from protocols import WRITERS, Etcd, Kafka, Protocol, Sentinel, Write, eventually

# A writer's pause after each request, in seconds.
PAUSE = 0.02
# How long the load runs before and after an outage, in seconds.
MARGIN = 1


class Writer(threading.Thread):
    """Sends one write at a time, and does not repeat one that failed."""

    def __init__(self, write: Write) -> None:
        super().__init__(daemon=True)
        self.write = write
        self.stop = threading.Event()
        # When each write was acknowledged, and when each one failed and why.
        self.acknowledged: list[float] = []
        self.failures: list[tuple[float, str]] = []

    def run(self) -> None:
        while not self.stop.wait(PAUSE):
            try:
                self.write()
                self.acknowledged.append(time.monotonic())
            except Exception as error:  # noqa: BLE001 - every failure of the client is counted
                why = re.sub(r"[\d.]+:\d+", "ADDRESS", f"{type(error).__name__}: {error}")
                self.failures.append((time.monotonic(), why))


@dataclass
class Cost:
    # The longest time between two acknowledged writes of one writer, in seconds.
    longest_wait: float
    acknowledged: int
    failures: Counter[str]


@contextmanager
def load(cluster: Cluster) -> Iterator[list[Writer]]:
    with ExitStack() as stack:
        writers = []
        for number in range(WRITERS):
            writer = Writer(stack.enter_context(cluster.protocol.connect(cluster.hosts, number)))
            writer.start()
            stack.callback(writer.join, MARGIN)
            stack.callback(writer.stop.set)
            writers.append(writer)
        wait_served(writers)
        yield writers


def wait_served(writers: list[Writer]) -> None:
    """Waits until every writer has had a write acknowledged that it sent after this call."""
    counts = [len(writer.acknowledged) for writer in writers]

    def check() -> None:
        for writer, count in zip(writers, counts):
            assert len(writer.acknowledged) >= count + 2, writer.failures[-1:]

    eventually(check)


def kill_leader(cluster: Cluster, writers: list[Writer]) -> None:
    with cluster.killed(cluster.wait_healthy()):
        time.sleep(MARGIN)
        wait_served(writers)


def rolling_restart(cluster: Cluster, _: list[Writer]) -> None:
    cluster.rolling_restart()


def measure(cluster: Cluster, outage: Callable[[Cluster, list[Writer]], None]) -> Cost:
    """Runs one outage with new clients, until every member is in sync again."""
    eventually(lambda: cluster.protocol.prepare(cluster.hosts))
    with load(cluster) as writers:
        time.sleep(MARGIN)
        started = time.monotonic()
        outage(cluster, writers)
        cluster.wait_healthy()
        time.sleep(MARGIN)
        wait_served(writers)
        waits = [
            later - earlier
            for writer in writers
            for earlier, later in zip(writer.acknowledged, writer.acknowledged[1:])
            if later > started
        ]
        failures = Counter(why for writer in writers for at, why in writer.failures if at > started)
        return Cost(max(waits), len(waits), failures)


def report(cluster: Cluster, rounds: int) -> None:
    cluster.start()
    eventually(lambda: cluster.protocol.prepare(cluster.hosts))
    print(f"{cluster.name}: {cluster.timeouts()}")
    for name, outage in ("rolling restart", rolling_restart), ("killed leader", kill_leader):
        waits = []
        for _ in range(rounds):
            cost = measure(cluster, outage)
            waits.append(cost.longest_wait)
            failed = cost.failures.total()
            print(
                f"  {name}: longest wait {cost.longest_wait:.2f} s, "
                f"{failed} of {cost.acknowledged + failed} requests failed"
            )
            for why, count in cost.failures.most_common(3):
                print(f"    {count} x {why}")
        print(f"  {name}: median of the longest waits {statistics.median(waits):.2f} s")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("kind", choices=["RaftCluster", "Cache", "CommitLog"])
    parser.add_argument("binaries", type=Path, help="the folder of quorate and its members")
    parser.add_argument("peer", type=Path, help="etcd, valkey-server or the folder of Kafka's jars")
    parser.add_argument("--etcd-client", type=Path, help="the built etcd_client.go")
    parser.add_argument("--rounds", type=int, default=3)
    args = parser.parse_args()
    if args.rounds < 1:
        parser.error("it needs at least one round")
    if args.kind == "RaftCluster" and not args.etcd_client:
        parser.error("RaftCluster needs --etcd-client")
    pairs: dict[str, tuple[Protocol, type[Peer]]] = {
        "RaftCluster": (Etcd(args.etcd_client), EtcdPeer),
        "Cache": (Sentinel(), ValkeyPeer),
        "CommitLog": (Kafka(), KafkaPeer),
    }
    protocol, peer = pairs[args.kind]
    # Unwinding stops the servers.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))

    print(f"Client: {protocol.client}")
    with tempfile.TemporaryDirectory() as ours, tempfile.TemporaryDirectory() as theirs:
        for cluster in (
            Quorate(protocol, Path(ours), args.binaries.resolve(), args.kind),
            peer(protocol, Path(theirs), args.peer.resolve()),
        ):
            with closing(cluster):
                try:
                    report(cluster, args.rounds)
                except Exception:
                    # The logs are deleted with the data.
                    for log in cluster.folder.glob("*.log"):
                        print(log.name, *log.read_text().splitlines()[-20:], sep="\n  ")
                    raise


if __name__ == "__main__":
    main()
