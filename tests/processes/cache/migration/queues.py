"""The migration guide: Sidekiq and Celery move from Valkey to a Cache, which crashes, and back.

Workers consume the queue `live` throughout, and the queue `held` only at the end.
"""

import contextlib
import os
import re
import signal
import sys
import time
from pathlib import Path

import redis
from harness import CLEANUP, Import, Server, eventually, export, get, run, spawn, wait_ready

HERE = Path(__file__).resolve().parent
GUIDE = HERE.parents[3] / "docs/kinds/cache-migration.md"
CACHE = "cache/jobs"
LIBRARIES = ["sidekiq", "celery"]
PRODUCERS = [["ruby", HERE / "sidekiq_jobs.rb"], [sys.executable, "-B", HERE / "celery_jobs.py"]]


def workers(*queues):
    celery = "-B -m celery -A celery_jobs worker --pool solo --without-mingle --queues".split()
    return [
        ["sidekiq", "-c1", "-r", HERE / "sidekiq_jobs.rb", *(f"-q{it}" for it in queues)],
        [sys.executable, *celery, ",".join(queues)],
    ]


@contextlib.contextmanager
def running(commands, url):
    environment = os.environ | {"REDIS_URL": url, "PYTHONPATH": os.pathsep.join(sys.path)}
    with open("applications.log", "a") as log:
        processes = [spawn(*it, env=environment, stdout=log, stderr=log) for it in commands]
    yield
    for process in processes:
        assert process.poll() is None, Path("applications.log").read_text()
        process.terminate()
    for process in processes:
        process.wait(60)


def jobs(library, state):
    file = Path(f"{library}.{state}")
    return set(file.read_text().split() if file.exists() else [])


def wait_for_new_jobs():
    """Each library must enqueue and perform jobs that did not exist before."""
    before = {it: jobs(it, "acknowledged") for it in LIBRARIES}
    eventually(lambda: all(len(jobs(it, "done") - before[it]) > 50 for it in LIBRARIES))


def kill(*pods):
    # Port 6379 of every member leads to the primary.
    members = [redis.Redis(get(f"pod/{it}", ".status.podIP"), 26379) for it in pods]
    for pid in [it.info()["process_id"] for it in members]:
        assert Path(f"/proc/{pid}/exe").resolve().name.startswith("quorate-cache")
        os.kill(pid, signal.SIGKILL)


with CLEANUP:
    manifest = re.search("```yaml\n(.*?)```", GUIDE.read_text(), re.DOTALL)[1]
    run("quorate", "apply", "-f", "-", input=manifest)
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

    with running(PRODUCERS + workers("live"), get(CACHE, ".status.endpoints.service[0]")):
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
        # Both fetch with BRPOP. Each of the two crashes can cut off the reply to one that ran.
        assert len(lost) <= 2 and all(it.startswith("live") for it in lost), lost
