"""The clients of availability.rs. The arguments are a scenario and the URLs of the members of a cluster with one shard."""

import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise
from urllib.parse import urlparse

import redis

HOSTS = [urlparse(url).hostname for url in sys.argv[2:]]
# Twice the lease.
BUSY_SECONDS = 3
ELEMENTS = 20_000
stop = threading.Event()


def connect(host):
    return redis.Redis(host, socket_timeout=90, retry=None, decode_responses=True)


def wait(condition):
    deadline = time.monotonic() + 120
    while True:
        try:
            if condition():
                return
        except (redis.ConnectionError, redis.exceptions.TryAgainError):
            pass
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.05)


def primary():
    return next(host for host in HOSTS if connect(host).role()[0] == "master")


def write_until_stopped(host):
    """Returns the time of each acknowledgement. Any error reply but a redirect fails the test."""
    client, times = connect(host), []
    while not stop.wait(0.002):
        try:
            client.incr("writes")
            times.append(time.monotonic())
        except (redis.exceptions.MovedError, redis.ConnectionError):
            time.sleep(0.01)
    return times


def one_command(client, size):
    assert client.sintercard(2 * size, ["{s}a", "{s}b"] * size) == ELEMENTS


def pipeline(client, size):
    commands = client.pipeline(transaction=False)
    for _ in range(size):
        commands.sintercard(2, ["{s}a", "{s}b"])
    assert commands.execute() == [ELEMENTS] * size


def keep_busy(host, work):
    """Grows the work until it takes BUSY_SECONDS, and checks that it causes no failover."""
    before = primary()
    writer, client = connect(before), connect(host)
    wait(lambda: [writer.sadd(key, *range(ELEMENTS)) for key in ["{s}a", "{s}b"]])
    writer.wait(len(HOSTS) - 1, 0)
    client.readonly()
    size, seconds = 20, 0
    while seconds < BUSY_SECONDS:
        started = time.monotonic()
        work(client, size)
        seconds = time.monotonic() - started
        size = int(size * min(10, 1.3 * BUSY_SECONDS / seconds))
    assert writer.set("after", 1) and primary() == before


def busy_primary():
    keep_busy(primary(), one_command)
    keep_busy(primary(), pipeline)


def busy_members():
    """One of them runs the controller. After a restart, that is usually not the primary."""
    restart()
    for host in HOSTS:
        keep_busy(host, one_command)


def restart():
    def processes():
        return {connect(host).info()["run_id"] for host in HOSTS}

    old = processes()
    subprocess.check_output("quorate rollout restart cache/demo".split())
    wait(lambda: processes().isdisjoint(old))
    subprocess.check_output(
        "quorate wait cache/demo --for condition=Ready --timeout 90s".split()
    )


def restarts():
    for _ in range(3):
        restart()


SCENARIOS = {
    "busy-primary": busy_primary,
    "busy-members": busy_members,
    "restarts": restarts,
}

with ThreadPoolExecutor(len(HOSTS)) as threads:
    writers = [threads.submit(write_until_stopped, host) for host in HOSTS]
    try:
        SCENARIOS[sys.argv[1]]()
    finally:
        stop.set()
times = sorted(at for writer in writers for at in writer.result())
applied = int(connect(primary()).get("writes"))
assert applied == len(times), f"{applied} writes applied, {len(times)} acknowledged"
gap = max(later - earlier for earlier, later in pairwise(times))
print(f"cache: {applied} writes, none refused, longest gap {gap:.2f} s")
