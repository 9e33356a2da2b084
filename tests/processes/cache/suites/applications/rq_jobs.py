"""RQ on the server at $URL: results, retries and dependencies. RQ keeps results in streams."""

# mypy: disable-error-code="import-not-found,import-untyped"
import operator
import os
import subprocess
import sys

import redis
import rq


def main() -> None:
    url = os.environ["URL"]
    # redis-py's default of 5 s would cut the blocking read of a result short.
    queue = rq.Queue(connection=redis.from_url(url, socket_timeout=70))
    failing = queue.enqueue(operator.truediv, 1, 0, retry=rq.Retry(max=2))
    squares = [queue.enqueue(operator.mul, number, number) for number in range(20)]
    last = queue.enqueue(operator.add, 1, 2, depends_on=squares)
    worker = [sys.executable, "-m", "rq.cli", "worker", "--burst", "-q", "--url", url]
    with subprocess.Popen(worker):
        assert last.latest_result(timeout=60).return_value == 3
    assert [job.return_value() for job in squares] == [it * it for it in range(20)]
    assert "ZeroDivisionError" in failing.latest_result().exc_string
    counts = queue.finished_job_registry.count, queue.failed_job_registry.count
    assert counts == (21, 1), counts
    print("rq finished and failed:", *counts)
