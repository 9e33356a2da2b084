"""Three members of a Quorate kind or of its peer, with the default timeouts."""

import json
import os
import signal
import socket
import subprocess
import time
from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path
from typing import Any

from confluent_kafka.admin import ConfigResource
from protocols import (
    DEADLINE,
    MASTER_NAME,
    SENTINEL_PORT,
    Kafka,
    Protocol,
    Sentinel,
    eventually,
)

# The spec of each kind, and the timeouts that it implies.
KINDS: dict[str, tuple[dict[str, Any], str]] = {
    "RaftCluster": (
        {"members": 3, "etcd": {}},
        "heartbeat 0.1 s, election 1 to 2 s, request 5 s",
    ),
    "Cache": (
        {"mode": "Replicated", "replicas": 2},
        "heartbeat 0.3 s, lease 1.5 s, controller election 0.5 to 1 s",
    ),
    "CommitLog": (
        {"brokers": 3},
        "heartbeat 0.3 s, session 2.5 s, controller election 0.5 to 1 s",
    ),
}


class Cluster(ABC):
    name: str
    hosts: Sequence[str]

    def __init__(self, protocol: Protocol, folder: Path) -> None:
        self.protocol = protocol
        self.folder = folder
        self.processes: dict[str, subprocess.Popen[bytes]] = {}

    @abstractmethod
    def start(self) -> None: ...

    @abstractmethod
    def timeouts(self) -> str: ...

    @abstractmethod
    def killed(self, host: str) -> AbstractContextManager[None]:
        """Sends SIGKILL to a member, and keeps it down until the block ends."""

    @abstractmethod
    def rolling_restart(self) -> None: ...

    def wait_healthy(self) -> str:
        """Returns the leader's host once every member is in sync."""
        return eventually(lambda: self.protocol.leader(self.hosts))

    def close(self) -> None:
        for process in self.processes.values():
            process.kill()
            process.wait()

    def spawn(self, name: str, *command: str | Path) -> None:
        with (self.folder / f"{name}.log").open("a") as log:
            self.processes[name] = subprocess.Popen(
                command, cwd=self.folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )


class Quorate(Cluster):
    def __init__(self, protocol: Protocol, folder: Path, binaries: Path, kind: str) -> None:
        super().__init__(protocol, folder)
        self.name = kind
        self._reference = f"{kind.lower()}/outage"
        self._cli = [str(binaries / "quorate"), "--state-dir", str(folder / "state")]

    def start(self) -> None:
        header = {"apiVersion": "quorate.dev/v1alpha1", "kind": self.name}
        manifest = header | {"metadata": {"name": "outage"}, "spec": KINDS[self.name][0]}
        (self.folder / "resource.json").write_text(json.dumps(manifest))
        self.spawn("up", *self._cli, "up", "--insecure", "--no-console", "-f", "resource.json")
        eventually(self._check_ready)
        self.hosts = sorted(self._pids())

    def timeouts(self) -> str:
        return KINDS[self.name][1]

    @contextmanager
    def killed(self, host: str) -> Iterator[None]:
        pid = self._pids()[host]
        # A running `up` would restart the member at once, which the peers' members are not.
        self.processes["up"].send_signal(signal.SIGSTOP)
        try:
            os.kill(pid, signal.SIGKILL)
            yield
        finally:
            self.processes["up"].send_signal(signal.SIGCONT)
        self._wait_replaced({pid})

    def rolling_restart(self) -> None:
        pids = set(self._pids().values())
        self._run("rollout", "restart", self._reference)
        self._run("rollout", "status", self._reference, f"--timeout={DEADLINE}s")
        self._wait_replaced(pids)

    def close(self) -> None:
        # `up` stops its members, which would outlive a SIGKILL.
        for process in self.processes.values():
            process.terminate()
            process.wait()

    def _wait_replaced(self, old: set[int]) -> None:
        def check() -> None:
            pids = self._pids()
            assert sorted(pids) == self.hosts and old.isdisjoint(pids.values()), pids

        eventually(check)
        eventually(self._check_ready)

    def _check_ready(self) -> None:
        self._run("wait", self._reference, "--for=condition=Ready")

    def _pids(self) -> dict[str, int]:
        pods = json.loads(self._run("get", "pods", "-o", "json"))["items"]
        return {
            pod["status"]["podIP"]: int(pod["metadata"]["annotations"]["quorate.dev/pid"])
            for pod in pods
        }

    def _run(self, *arguments: str) -> str:
        result = subprocess.run([*self._cli, *arguments], capture_output=True, text=True, check=False)
        assert result.returncode == 0, result.stderr
        return result.stdout


class Peer(Cluster):
    port: int

    def __init__(self, protocol: Protocol, folder: Path, program: Path) -> None:
        super().__init__(protocol, folder)
        self.program = program

    @abstractmethod
    def start_member(self, host: str) -> None: ...

    def start(self) -> None:
        for host in self.hosts:
            # Otherwise the load would go to a server that the benchmark did not start.
            socket.create_server((host, self.port)).close()
        for host in self.hosts:
            self.start_member(host)

    @contextmanager
    def killed(self, host: str) -> Iterator[None]:
        self.processes[host].kill()
        self.processes[host].wait()
        yield
        self.start_member(host)

    def rolling_restart(self) -> None:
        """Stops each member with SIGTERM while all are in sync, and the leader last."""
        leader = self.wait_healthy()
        for host in sorted(self.hosts, key=lambda host: host == leader):
            if host == leader:
                self.hand_over(host)
            self.processes[host].terminate()
            self.processes[host].wait(DEADLINE)
            self.start_member(host)
            self.wait_healthy()

    def hand_over(self, leader: str) -> None:
        """Moves the leadership away. etcd and Kafka do that themselves on SIGTERM."""


class EtcdPeer(Peer):
    name = "etcd"
    hosts = ("127.0.77.21", "127.0.77.22", "127.0.77.23")
    port = 2379

    def start_member(self, host: str) -> None:
        members = ",".join(f"{it}=http://{it}:2380" for it in self.hosts)
        flags = f"""--name={host} --initial-cluster={members}
            --listen-peer-urls=http://{host}:2380 --initial-advertise-peer-urls=http://{host}:2380
            --listen-client-urls=http://{host}:2379 --advertise-client-urls=http://{host}:2379"""
        self.spawn(host, self.program, *flags.split())

    def timeouts(self) -> str:
        return "heartbeat 0.1 s, election 1 to 2 s, request 7 s"


class ValkeyPeer(Peer):
    """A primary and two replicas. Their three Sentinels are never stopped."""

    name = "Valkey"
    hosts = ("127.0.79.21", "127.0.79.22", "127.0.79.23")
    port = 6379

    def start(self) -> None:
        super().start()
        # A Sentinel looks for new replicas only every 10 s.
        eventually(lambda: self._check_replicas(self.hosts[0]))
        for host in self.hosts:
            socket.create_server((host, SENTINEL_PORT)).close()
            config = self.folder / f"sentinel-{host}.conf"
            config.write_text(
                f"bind {host}\nport {SENTINEL_PORT}\nsentinel announce-ip {host}\n"
                f"sentinel monitor {MASTER_NAME} {self.hosts[0]} {self.port} 2\n"
            )
            self.spawn(config.stem, self.program, config, "--sentinel")

    def start_member(self, host: str) -> None:
        primary = self._primary()["ip"] if host in self.processes else self.hosts[0]
        settings = f"bind {host}\nreplica-announce-ip {host}\ndbfilename {host}.rdb\n"
        if host != primary:
            settings += f"replicaof {primary} {self.port}\n"
        config = self.folder / f"{host}.conf"
        config.write_text(settings)
        self.spawn(host, self.program, config)

    def wait_healthy(self) -> str:
        # A Sentinel's view of the replicas can be 10 s old.
        eventually(lambda: self._check_replicas(self._primary()["ip"]))
        return super().wait_healthy()

    def hand_over(self, leader: str) -> None:
        # The Sentinel that leads a failover is the last to report it, and clients ask the first.
        with Sentinel.probe(self.hosts[-1], SENTINEL_PORT) as sentinel:
            command = ["SENTINEL", "FAILOVER", MASTER_NAME, "COORDINATED"]
            eventually(lambda: sentinel.execute_command(*command))
        deadline = time.monotonic() + DEADLINE
        while self.wait_healthy() == leader:
            assert time.monotonic() < deadline, "the Sentinels do not fail over"
            time.sleep(0.2)

    def timeouts(self) -> str:
        return f"down-after-milliseconds {self._primary()['down-after-milliseconds']}"

    def _primary(self) -> Any:
        with Sentinel.probe(self.hosts[0], SENTINEL_PORT) as sentinel:
            return sentinel.sentinel_master(MASTER_NAME)

    def _check_replicas(self, primary: str) -> None:
        for host in set(self.hosts) - {primary}:
            with Sentinel.probe(host, self.port) as replica:
                info = replica.info("replication")
            assert (info["master_host"], info["master_link_status"]) == (primary, "up"), info


class KafkaPeer(Peer):
    """Brokers that are also controllers, as CommitLog's are. `program` is the folder of jars."""

    name = "Kafka"
    hosts = ("127.0.78.21", "127.0.78.22", "127.0.78.23")
    port = 9092

    def start(self) -> None:
        voters = ",".join(f"{number}@{host}:9093" for number, host in enumerate(self.hosts))
        for number, host in enumerate(self.hosts):
            config = self.folder / f"{host}.properties"
            config.write_text(
                f"process.roles=broker,controller\nnode.id={number}\nlog.dirs={self.folder / host}\n"
                f"controller.quorum.voters={voters}\ncontroller.listener.names=CONTROLLER\n"
                f"listeners=PLAINTEXT://{host}:9092,CONTROLLER://{host}:9093\n"
                f"advertised.listeners=PLAINTEXT://{host}:9092\n"
            )
            arguments = ["format", "-t", "cXVvcmF0ZS1iZW5jaC0wMQ", "-c", str(config)]
            self._java(host, "kafka.tools.StorageTool", *arguments)
        for host in self.hosts:
            assert self.processes[host].wait(DEADLINE) == 0, "cannot format the storage"
        super().start()

    def start_member(self, host: str) -> None:
        self._java(host, "kafka.Kafka", f"{host}.properties")

    def timeouts(self) -> str:
        admin = Kafka.admin(self.hosts)
        (future,) = admin.describe_configs([ConfigResource("broker", "0")]).values()
        config = future.result(DEADLINE)
        names = ["broker.heartbeat.interval.ms", "broker.session.timeout.ms"]
        names += ["controller.quorum.fetch.timeout.ms", "controller.quorum.election.timeout.ms"]
        return ", ".join(f"{name} {config[name].value}" for name in names)

    def _java(self, host: str, *arguments: str) -> None:
        self.spawn(host, "java", "-Xmx1G", "-cp", self.program / "*", *arguments)
