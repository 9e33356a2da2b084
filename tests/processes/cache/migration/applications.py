"""Runs Sidekiq and Celery, and reads what they have recorded about their jobs."""

import contextlib
import itertools
import os
import sys
from pathlib import Path

from harness import spawn

HERE = Path(__file__).resolve().parent
PRODUCERS = [["ruby", HERE / "sidekiq_jobs.rb"], [sys.executable, "-B", HERE / "celery_jobs.py"]]


def celery_worker(*queues):
    options = "-B -m celery -A celery_jobs worker --pool solo --without-mingle --queues"
    return [sys.executable, *options.split(), ",".join(queues)]


def workers(*queues):
    sidekiq = ["sidekiq", "-c1", "-r", HERE / "sidekiq_jobs.rb", *(f"-q{it}" for it in queues)]
    return [sidekiq, celery_worker(*queues)]


@contextlib.contextmanager
def running(commands, url):
    environment = os.environ | {"REDIS_URL": url, "PYTHONPATH": os.pathsep.join(sys.path)}
    with open("applications.log", "a") as log:
        processes = [spawn(*it, env=environment, stdout=log, stderr=log) for it in commands]
    try:
        yield processes
    except AssertionError:
        print([it.poll() for it in processes], Path("applications.log").read_text()[-20_000:])
        raise
    for process in processes:
        assert process.poll() is None, Path("applications.log").read_text()
        process.terminate()
    for process in processes:
        process.wait(60)


def records(library, name):
    file = Path(f"{library}.{name}")
    return file.read_text().split() if file.exists() else []


def jobs(library, state):
    return set(records(library, state))


def dropped_by_worker(library):
    """The jobs that were first in the queue `live` during a fetch that never ended, and are gone.

    BRPOP has removed such a job, and the worker has not taken charge of it.
    """
    events = records(library, "fetches")
    queue = [it for it in records(library, "acknowledged") if it.startswith("live")]
    dropped = set()
    for event, repeats in itertools.groupby(events):
        # However often the worker retries, one outage accounts for one job.
        if event == "begin" and len(list(repeats)) > 1 and queue and queue[0] not in events:
            dropped.add(queue.pop(0))
        if event in queue:
            queue.remove(event)
    return dropped
