"""Runs `true` as separate HyperQueue jobs, and prints the elapsed seconds and this process's CPU seconds."""

import sys
import time

from hyperqueue import Job, LocalCluster
from hyperqueue.cluster import WorkerConfig


def main(jobs: int, workers: int, slots: int) -> None:
    with LocalCluster() as cluster:
        for _ in range(workers):
            cluster.start_worker(WorkerConfig(cores=slots))
        client = cluster.client()
        started, cpu = time.monotonic(), time.process_time()
        submitted = []
        for _ in range(jobs):
            job = Job()
            job.program(["true"], stdout=None, stderr=None)
            submitted.append(client.submit(job))
        client.wait_for_jobs(submitted)
        print("\nresult", time.monotonic() - started, time.process_time() - cpu)


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
