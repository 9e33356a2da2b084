"""Shows without Quorate that Celery loses the job that it is fetching when its broker crashes."""

import os
import signal

import redis
from applications import celery_worker, dropped_by_worker, jobs, running
from harness import CLEANUP, Server, eventually

DURABLE = ["--appendonly", "yes", "--appendfsync", "always"]

with CLEANUP:
    valkey = Server("valkey", *DURABLE)
    os.environ["REDIS_URL"] = valkey.url
    from celery_jobs import enqueue

    with running([celery_worker("live")], valkey.url) as [worker]:

        def pause_during_fetch():
            worker.send_signal(signal.SIGCONT)
            eventually(lambda: jobs("celery", "done") == jobs("celery", "acknowledged"))
            eventually(lambda: valkey.client.info()["blocked_clients"])
            worker.send_signal(signal.SIGSTOP)
            job_id = enqueue("live")
            # The BRPOP may have timed out meanwhile.
            return not redis.from_url(valkey.url, db=1).exists("live") and job_id

        popped = eventually(pause_during_fetch)
        valkey.process.kill()
        valkey.process.wait()
        worker.send_signal(signal.SIGCONT)
        with open("applications.log") as log:
            eventually(lambda: "Connection to broker lost" in log.read())
        valkey = Server("valkey", *DURABLE, directory=valkey.directory, host=valkey.host)
        later = enqueue("live")
        eventually(lambda: later in jobs("celery", "done"))
    assert not redis.from_url(valkey.url, db=1).exists("live", "unacked")
    lost = jobs("celery", "acknowledged") - jobs("celery", "done")
    assert lost == dropped_by_worker("celery") == {popped}, lost
    print("Celery lost the job on Valkey with appendfsync always")
