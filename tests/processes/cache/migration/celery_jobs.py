"""A Celery task that records its ID. As a program, it enqueues tasks until SIGTERM."""

import itertools
import os
import time
import uuid

from celery import Celery
from kombu.exceptions import OperationalError
from redis import RedisError

app = Celery(broker=os.environ["REDIS_URL"] + "/1")
app.conf.task_acks_late = True
app.conf.broker_transport_options = {"visibility_timeout": 5}


def record(file, job_id):
    with open(file, "a") as out:
        out.write(job_id + "\n")


@app.task(name="perform")
def perform(job_id):
    record("celery.done", job_id)


if __name__ == "__main__":
    for queue in itertools.cycle(["live", "held"]):
        time.sleep(0.02)
        job_id = f"{queue}-{uuid.uuid4()}"
        try:
            perform.apply_async([job_id], queue=queue)
            record("celery.acknowledged", job_id)
        # kombu 5.5 may use a closed channel once after a reconnection, also on Valkey.
        except (OperationalError, RedisError, AttributeError) as error:
            print(error)
