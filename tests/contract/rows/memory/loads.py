"""The three types of load. Each runs against one listener, whatever its protocol."""

import collections
import contextlib
import enum
import threading
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import ClassVar

from protocols.base import Connection, Disconnected, Refused, Request, TimedOut
from target import MIB, Target, wait

# A request, or a function of the client's number that makes one.
Requests = Request | Callable[[int], Request]
# Requests for the listener's port, or functions that do something else.
Steps = Callable[[], Iterable[Request | Callable[[Target], object]]]

# How long the full loads stall, which is longer than any wait for memory.
FULL_STALL_SECONDS = 7
# A slow network delays a steady client of a full load this long, which no member may take for a stall.
STEADY_PAUSE_SECONDS = 1
# The number of clients in a small load that cannot fill the budget.
FEW_CLIENTS = 9
# The clients of a small load beyond those that fill the budget. Of its uploads, only so many are completed.
EXTRA_CLIENTS = 4
SMALL_ROUNDS = 3
# Guards against hangs.
STALL_DEADLINE_SECONDS = 60


@dataclass
class Listener:
    """One protocol on one port."""

    port: str
    protocol: str
    # The requests that must keep succeeding under every load.
    small: list[Request]
    loads: list[Load]
    # Stores what several loads of the kind need.
    setup: Steps = list


class Run:
    """The state of one load while it runs."""

    def __init__(self, target: Target, listener: Listener, is_full: bool) -> None:
        self.target = target
        self.listener = listener
        self.is_full = is_full
        self.outcomes: collections.Counter[str] = collections.Counter()
        self.failures: collections.Counter[str] = collections.Counter()
        # The most that was seen in use, by the budget's uses.
        self.used: collections.Counter[str] = collections.Counter()
        self.earlier_overloads = target.overloads()
        self.small_rounds = 0
        self.slowest_small_seconds = 0.0
        self.is_over = threading.Event()

    def connect(self, request: Request) -> Connection:
        return self.target.connect(self.listener.port, request)

    def perform(self, steps: Steps) -> int:
        """Returns the size of the replies."""
        received = 0
        for step in steps():
            if isinstance(step, Request):
                received += len(self.target.call(self.listener.port, step))
            else:
                step(self.target)
        return received

    def fail(self, who: str, error: Exception) -> None:
        self.failures[f"{who}: {type(error).__name__}: {error}"] += 1

    def send_small_requests(self, connection: Connection) -> None:
        while not self.is_over.wait(0.02):
            started = time.monotonic()
            try:
                for request in self.listener.small:
                    connection.call(request)
                self.used |= collections.Counter(self.target.budget()["bytes"])
            except TimedOut:
                # An unoptimised member can take seconds for one operation. A crowd still needs its rounds.
                self.outcomes["small requests timed out"] += 1
                continue
            except Exception as error:  # noqa: BLE001
                self.fail("a small request", error)
                return
            self.slowest_small_seconds = max(self.slowest_small_seconds, time.monotonic() - started)
            self.small_rounds += 1

    def stall(self, use: str, held: int) -> None:
        """Returns once the load has held so many bytes or was refused, and small requests have succeeded since."""

        def has_reached_budget() -> bool:
            # A member that closes connections at its limit is seldom sampled there.
            return self.used[use] >= held or bool(self.failures) or self.target.overloads() > self.earlier_overloads

        wait(f"the load holds {held / MIB:.1f} MiB of the {use} budget", has_reached_budget, STALL_DEADLINE_SECONDS)
        rounds = self.small_rounds + SMALL_ROUNDS
        time.sleep(FULL_STALL_SECONDS if self.is_full else 0)
        wait("small requests succeed", lambda: self.small_rounds >= rounds or self.failures, STALL_DEADLINE_SECONDS)


@dataclass
class Load:
    name: str
    # The size of its largest request or reply, which the budget may admit alone.
    size: int
    setup: Steps = field(default=list, kw_only=True)

    def run(self, run: Run) -> None:
        raise NotImplementedError


@dataclass
class Crowd(Load):
    """A load of many clients."""

    request: Requests
    full_clients: int = 300
    # Why the load cannot fill the budget, if it cannot.
    stays_small: str = field(default="", kw_only=True)
    # The listener's own limit in bytes, if that is below the pool's.
    listener_limit: int = field(default=0, kw_only=True)
    use: ClassVar[str]

    def request_of(self, client: int) -> Request:
        return self.request if isinstance(self.request, Request) else self.request(client)

    def limit(self, run: Run) -> int:
        return self.listener_limit or run.target.budget()["limit_bytes"][self.use]

    def stall(self, run: Run) -> None:
        # Large reservations get three quarters of a pool, and the last one may not fit.
        run.stall(self.use, 0 if self.stays_small else self.limit(run) // 2)

    def count(self, run: Run) -> int:
        """A small load asks for just enough to pass the allowed peak, if the member did not stop it."""
        if run.is_full:
            return self.full_clients
        return FEW_CLIENTS if self.stays_small else self.limit(run) // self.size + EXTRA_CLIENTS

    def connect_all(self, run: Run, start: Callable[[int, Connection], object]) -> dict[int, Connection]:
        """Calls `start` as soon as a client has connected, because a member closes a connection that stays silent."""
        connections = {}

        def connect(client: int) -> None:
            try:
                connections[client] = run.connect(self.request_of(client))
            except Refused:
                run.outcomes["not connected"] += 1
                return
            start(client, connections[client])

        with ThreadPoolExecutor(4) as pool:
            list(pool.map(connect, range(self.count(run))))
        return connections


class Uploader(enum.Enum):
    LEAVES = "stalls within its request, and then closes the connection"
    RESUMES = "stalls within its request, and then completes it"
    STEADY = "never stalls"


@dataclass
class Uploads(Crowd):
    """Clients send large requests at once. Those that do not leave retry until they are served."""

    use = "request"

    def run(self, run: Run) -> None:
        count = self.count(run)
        if run.is_full:
            roles = [list(Uploader)[it % 3] for it in range(count)]
        else:
            roles = [Uploader.LEAVES] * (count - EXTRA_CLIENTS) + [Uploader.RESUMES, Uploader.STEADY] * (EXTRA_CLIENTS // 2)
        resumed = threading.Event()
        connections: dict[int, Connection] = {}
        with ThreadPoolExecutor(count) as pool:

            def start(client: int, connection: Connection) -> None:
                pool.submit(self.upload, run, self.request_of(client), roles[client], connection, resumed)

            try:
                connections = self.connect_all(run, start)
                self.stall(run)
            finally:
                resumed.set()
                for client, connection in connections.items():
                    if roles[client] is Uploader.LEAVES:
                        connection.interrupt()
        assert run.outcomes["served"], "no upload was served"

    def upload(self, run: Run, request: Request, role: Uploader, first: Connection, resumed: threading.Event) -> None:
        leaves = role is Uploader.LEAVES
        stalls = role is not Uploader.STEADY
        try:
            with first:
                data = memoryview(first.begin(request))
                first.write(data[: len(data) * 3 // 4])
                if stalls:
                    resumed.wait()
                elif run.is_full:
                    time.sleep(STEADY_PAUSE_SECONDS)
                if leaves:
                    return
                first.write(data[len(data) * 3 // 4 :])
                first.receive()
        except (Refused, Disconnected) as error:
            if leaves:
                return
            # Only a client that has stalled may lose its connection.
            if isinstance(error, Disconnected) and not stalls:
                run.fail("a steady upload", error)
                return
            run.outcomes[type(error).__name__.lower()] += 1
            resumed.wait()
            self.retry(run, request)
        except Exception as error:  # noqa: BLE001
            run.fail("an upload", error)
        else:
            run.outcomes["served"] += 1

    def retry(self, run: Run, request: Request) -> None:
        try:
            run.target.call(run.listener.port, request)
            run.outcomes["served"] += 1
        except Exception as error:  # noqa: BLE001
            run.fail("a repeated upload", error)


@dataclass
class SlowReaders(Crowd):
    """Clients ask for large replies, and read nothing. In the end all but a few leave."""

    # What makes the member send, if the request is a subscription.
    publish: Callable[[int], Iterable[Request]] | None = field(default=None, kw_only=True)
    use = "reply"

    def run(self, run: Run) -> None:
        if not self.publish and not self.stays_small:
            reply = run.target.call(run.listener.port, self.request_of(0))
            assert reply, "the reply is empty"
        connections = list(self.connect_all(run, lambda client, it: it.write(it.begin(self.request_of(client)))).values())
        with contextlib.ExitStack() as stack:
            for connection in connections:
                stack.enter_context(connection)
            if self.publish:
                for connection in connections:
                    connection.receive()
                for request in self.publish(len(connections)):
                    run.target.call(run.listener.port, request)
            self.stall(run)
            # The first clients have got memory, and the last ones have waited or were refused.
            for connection in connections[1:-2]:
                connection.close()
            if not self.publish:
                # They read at once, because one may wait for the memory of another.
                with ThreadPoolExecutor() as pool:
                    list(pool.map(lambda it: self.resume(run, it), [connections[0], *connections[-2:]]))

    def resume(self, run: Run, connection: Connection) -> None:
        try:
            with connection:
                connection.receive()
            run.outcomes["served"] += 1
        except (Refused, Disconnected) as error:
            run.outcomes[type(error).__name__.lower()] += 1


@dataclass
class Largest(Load):
    """One client sends the largest operation that the limits allow, which must succeed."""

    steps: Steps
    # The least size of the replies. A batch can succeed although some of its operations have failed.
    returns: int = 0

    def run(self, run: Run) -> None:
        received = run.perform(self.steps)
        assert received >= self.returns, f"the replies have only {received} bytes"
        run.outcomes["served"] += 1
