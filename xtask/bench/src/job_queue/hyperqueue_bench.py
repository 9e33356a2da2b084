"""Runs `true` as separate HyperQueue jobs, and prints the measurements as JSON."""

import json
import os
import signal
import sys
import time
from datetime import timedelta

from hyperqueue import Job, LocalCluster
from hyperqueue.cluster import WorkerConfig
from hyperqueue.ffi.protocol import ResourceRequest


def cpu_seconds() -> float:
    """The server and the workers are threads of this process. The main thread is the client."""
    times = os.times()
    return time.process_time() - time.thread_time() + times.children_user + times.children_system


def distinct_request(number: int) -> ResourceRequest:
    seconds, millicores = divmod(number, 500)
    return ResourceRequest(cpus=(500 + millicores) / 1000, min_time=timedelta(seconds=3600 + seconds))


def main(jobs: int, workers: int, slots: int, distinct: int, timeout: int) -> None:
    signal.alarm(timeout)
    with LocalCluster() as cluster:
        for _ in range(workers):
            cluster.start_worker(WorkerConfig(cores=slots))
        client = cluster.client()
        started, cpu = time.monotonic(), cpu_seconds()
        submitted = []
        submit_seconds = []
        for number in range(jobs):
            job = Job()
            request = distinct_request(number) if distinct else None
            job.program(["true"], stdout=None, stderr=None, resources=request)
            sent = time.monotonic()
            submitted.append(client.submit(job))
            submit_seconds.append(time.monotonic() - sent)
        client.wait_for_jobs(submitted)
        result = {
            "seconds": time.monotonic() - started,
            "cpu_seconds": cpu_seconds() - cpu,
            "submit_seconds": submit_seconds,
        }
        print("\nresult", json.dumps(result))


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
