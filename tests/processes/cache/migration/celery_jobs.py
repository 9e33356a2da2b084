"""A Celery task that records its ID. As a program, it enqueues tasks until SIGTERM."""

import itertools
import os
import time
import uuid
from queue import Empty

from celery import Celery
from kombu.exceptions import OperationalError
from kombu.transport.redis import Channel, QoS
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


def enqueue(queue):
    job_id = f"{queue}-{uuid.uuid4()}"
    perform.apply_async([job_id], queue=queue, task_id=job_id)
    record("celery.acknowledged", job_id)
    return job_id


# These three only record. A fetch is a BRPOP, and then a write of the job to the hash `unacked`.
def begin_fetch(channel, original=Channel._brpop_start):
    record("celery.fetches", "begin")
    original(channel)


def read_reply(channel, original=Channel._brpop_read):
    try:
        return original(channel)
    except Empty:
        record("celery.fetches", "end")
        raise


def take_charge(qos, message, tag, original=QoS.append):
    original(qos, message, tag)
    record("celery.fetches", message.headers["id"])


Channel._brpop_start = begin_fetch
Channel._brpop_read = read_reply
QoS.append = take_charge

if __name__ == "__main__":
    for queue in itertools.cycle(["live", "held"]):
        time.sleep(0.02)
        try:
            enqueue(queue)
        # kombu 5.5 may use a closed channel once after a reconnection, also on Valkey.
        except (OperationalError, RedisError, AttributeError) as error:
            print(error)
