"""The client of each protocol, and the health checks that Quorate and its peer both answer."""

import http.client
import json
import socket
import struct
import subprocess
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, closing, contextmanager
from pathlib import Path
from typing import Any

import confluent_kafka
import redis
from confluent_kafka.admin import AdminClient, NewTopic

WRITERS = 8
# Against hangs, in seconds.
DEADLINE = 120
# The timeout of a health check, in seconds. The measured clients keep their defaults.
PROBE_TIMEOUT = 2
SENTINEL_PORT = 26379
MASTER_NAME = "mymaster"
TOPIC = "outage"

# Sends one write, and raises an exception if the client reports a failure.
Write = Callable[[], object]


def eventually[T](attempt: Callable[[], T]) -> T:
    """Repeats `attempt` until it raises no exception."""
    deadline = time.monotonic() + DEADLINE
    while True:
        try:
            return attempt()
        except Exception:
            if time.monotonic() > deadline:
                raise
        time.sleep(0.2)


class Protocol(ABC):
    client: str

    @abstractmethod
    def connect(self, hosts: Sequence[str], number: int) -> AbstractContextManager[Write]:
        """A client with default settings, for the writer with this number."""

    @abstractmethod
    def leader(self, hosts: Sequence[str]) -> str:
        """The host of the leader. Raises an exception unless every member is up and in sync."""

    def prepare(self, hosts: Sequence[str]) -> None:
        """Raises an exception until the cluster is ready for the next outage."""
        self.leader(hosts)


class Etcd(Protocol):
    client = "etcd's Go client, whose calls have no deadline"

    def __init__(self, program: Path) -> None:
        self._program = program

    @contextmanager
    def connect(self, hosts: Sequence[str], number: int) -> Iterator[Write]:
        command = [str(self._program), f"key-{number}", *(f"{host}:2379" for host in hosts)]
        pipe = subprocess.PIPE
        process = subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=subprocess.DEVNULL)

        def write() -> None:
            assert process.stdin and process.stdout
            process.stdin.write(b"\n")
            process.stdin.flush()
            if (line := process.stdout.readline()) != b"\n":
                raise RuntimeError(line.decode().strip() or "the client has exited")

        try:
            yield write
        finally:
            process.kill()
            process.wait()

    def leader(self, hosts: Sequence[str]) -> str:
        leaders = []
        for host in hosts:
            # A linearizable read succeeds once the member has caught up.
            self._call(host, "kv/range", {"key": "YQ=="})
            status = self._call(host, "maintenance/status", {})
            if status["leader"] == status["header"]["member_id"]:
                leaders.append(host)
        (leader,) = leaders
        return leader

    def _call(self, host: str, path: str, body: Any) -> Any:
        with closing(http.client.HTTPConnection(host, 2379, PROBE_TIMEOUT)) as connection:
            headers = {"Content-Type": "application/json"}
            connection.request("POST", f"/v3/{path}", json.dumps(body), headers)
            response = connection.getresponse()
            assert response.status == 200, response.read()
            return json.load(response)


class Sentinel(Protocol):
    client = f"redis-py {redis.__version__}, whose Sentinel connections do not retry"

    @contextmanager
    def connect(self, hosts: Sequence[str], number: int) -> Iterator[Write]:
        sentinels = redis.Sentinel([(host, SENTINEL_PORT) for host in hosts])
        with sentinels, sentinels.master_for(MASTER_NAME) as primary:
            yield lambda: primary.set(f"key-{number}", "value")

    def leader(self, hosts: Sequence[str]) -> str:
        primaries = set()
        for host in hosts:
            with self.probe(host, SENTINEL_PORT) as sentinel:
                primary = sentinel.sentinel_master(MASTER_NAME)
                replicas = sentinel.sentinel_slaves(MASTER_NAME)
            assert not primary["is_disconnected"] and primary["num-other-sentinels"] == 2, primary
            states = [(it["is_disconnected"], it["master-link-status"]) for it in replicas]
            assert states == [(False, "ok")] * 2, replicas
            primaries.add(str(primary["ip"]))
        (leader,) = primaries
        return leader

    @staticmethod
    def probe(host: str, port: int) -> Any:
        return redis.Redis(host, port, retry=None, socket_timeout=PROBE_TIMEOUT)


class Kafka(Protocol):
    client = f"librdkafka {confluent_kafka.libversion()[0]}, which retries a record for 300 s"

    @contextmanager
    def connect(self, hosts: Sequence[str], number: int) -> Iterator[Write]:
        producer = confluent_kafka.Producer(self._config(hosts) | {"acks": "all"})

        def write() -> None:
            errors = []
            producer.produce(
                TOPIC, b"value", partition=number, on_delivery=lambda it, _: errors.append(it)
            )
            producer.flush()
            if errors != [None]:
                raise RuntimeError(errors)

        try:
            yield write
        finally:
            producer.purge()

    def leader(self, hosts: Sequence[str]) -> str:
        """The active controller. It also leads partitions, so its loss is the worst case."""
        for host in hosts:
            metadata = self.admin([host]).list_topics(timeout=PROBE_TIMEOUT)
            in_sync = [len(it.isrs) for it in metadata.topics[TOPIC].partitions.values()]
            assert in_sync == [3] * WRITERS, in_sync
        return str(metadata.brokers[self._controller_id(hosts[0])].host)

    def prepare(self, hosts: Sequence[str]) -> None:
        admin = self.admin(hosts)
        topics = admin.list_topics(timeout=PROBE_TIMEOUT).topics
        if TOPIC not in topics:
            topic = NewTopic(TOPIC, WRITERS, 3, config={"min.insync.replicas": "2"})
            admin.create_topics([topic])[TOPIC].result(DEADLINE)
        self.leader(hosts)
        # A restarted broker leads nothing, and Kafka rebalances only every five minutes.
        if any(it.leader != it.replicas[0] for it in topics[TOPIC].partitions.values()):
            admin.elect_leaders(confluent_kafka.ElectionType.PREFERRED).result(DEADLINE)
            raise RuntimeError("the preferred replicas do not lead yet")

    @classmethod
    def admin(cls, hosts: Sequence[str]) -> Any:
        return AdminClient(cls._config(hosts))

    @staticmethod
    def _config(hosts: Sequence[str]) -> dict[str, Any]:
        return {"bootstrap.servers": ",".join(f"{host}:9092" for host in hosts), "log_level": 0}

    @staticmethod
    def _controller_id(host: str) -> int:
        """Sends DescribeQuorum v0, which librdkafka lacks. Metadata names an arbitrary broker."""
        topic = b"\x13__cluster_metadata"
        request = struct.pack(">hhihxB19sBixxx", 55, 0, 0, 0, 2, topic, 2, 0)
        response = struct.Struct(">9xh25xhi")
        with socket.create_connection((host, 9092), PROBE_TIMEOUT) as connection:
            connection.sendall(struct.pack(">i", len(request)) + request)
            with connection.makefile("rb") as stream:
                error, partition_error, leader = response.unpack(stream.read(response.size))
        assert error == partition_error == 0, (error, partition_error)
        return int(leader)
