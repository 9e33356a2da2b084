"""The migration guide: Sidekiq and Celery move from Valkey to a Cache, which crashes, and back.

Workers consume the queue `live` throughout, and the queue `held` only at the end.
"""

import contextlib
import os
import re
import signal
import time
from pathlib import Path

import redis
from applications import HERE, PRODUCERS, dropped_by_worker, jobs, running, workers
from harness import CLEANUP, QUORATE, Import, Server, eventually, export, get, run, wait_ready

GUIDE = HERE.parents[3] / "docs/guides/move-from-redis.md"
CACHE = "cache/jobs"
LIBRARIES = ["sidekiq", "celery"]
# On Kubernetes, the prefix of a command that must reach a Service.
IN_CLUSTER = os.environ.get("IN_CLUSTER", "").split()


def wait_for_new_jobs():
    """Each library must enqueue and perform jobs that did not exist before."""
    before = {it: jobs(it, "acknowledged") for it in LIBRARIES}
    eventually(lambda: all(len(jobs(it, "done") - before[it]) > 50 for it in LIBRARIES))


def service_url():
    if IN_CLUSTER:
        return f"redis://{get('service/jobs-che-client', '.spec.clusterIP')}:6379"
    return get(CACHE, ".status.endpoints.service[0]")


def pid_of(pod):
    """The member's process on this machine. In a container, INFO reports another number."""
    if not IN_CLUSTER:
        # Port 6379 of every member leads to the primary.
        return redis.Redis(get(f"pod/{pod}", ".status.podIP"), 26379).info()["process_id"]
    container = get(f"pod/{pod}", ".status.containerStatuses[0].containerID").split("//")[1]
    for file in Path("/proc").glob("[0-9]*/cgroup"):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            if container in file.read_text():
                return int(file.parent.name)
    raise AssertionError(f"{pod} has no process")


def kill(*pods):
    for pid in [pid_of(it) for it in pods]:
        assert Path(f"/proc/{pid}/comm").read_text().startswith("quorate-cache")
        os.kill(pid, signal.SIGKILL)


with CLEANUP:
    manifest = re.search("```yaml\n(.*?)```", GUIDE.read_text(), re.DOTALL)[1]
    if IN_CLUSTER:
        manifest += "  auth: { anonymous: true }\n  tls: { clients: Plaintext }\n"
    run(*QUORATE, "apply", "-f", "-", input=manifest)
    wait_ready(CACHE)
    valkey = Server("valkey")
    with running(PRODUCERS + workers("live"), valkey.url):
        wait_for_new_jobs()
        job = Import("jobs", "--from", valkey.url)
        job.wait_for("following")
        wait_for_new_jobs()
    stopped = time.monotonic()
    print(job.finish(), f"the cutover took {time.monotonic() - stopped:.1f} s", sep="")
    valkey.process.kill()

    with running([IN_CLUSTER + it for it in PRODUCERS + workers("live")], service_url()):
        wait_for_new_jobs()
        kill(get(CACHE, ".status.primary"))
        wait_for_new_jobs()
        wait_ready(CACHE)
        kill("jobs-che-0", "jobs-che-1", "jobs-che-2")
        wait_for_new_jobs()

    wait_ready(CACHE)
    valkey = export(CACHE, "valkey")
    celery = redis.from_url(valkey.url, db=1)
    with running(workers("live", "held"), valkey.url):
        eventually(lambda: not valkey.client.exists("queue:live", "queue:held"))
        eventually(lambda: not celery.exists("live", "held", "unacked"))
    for library in LIBRARIES:
        lost = jobs(library, "acknowledged") - jobs(library, "done")
        print(f"{library}: {len(jobs(library, 'acknowledged'))} jobs, {len(lost)} lost")
        # interrupted_fetch.py shows that Valkey cannot prevent these either.
        assert lost == dropped_by_worker(library), lost
