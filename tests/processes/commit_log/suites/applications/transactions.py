"""Commits, aborts and abandons transactions over four partitions, beside a consumer that uses KIP-848."""

import itertools
import os

from confluent_kafka import Consumer, KafkaException, Producer

BROKERS = {"bootstrap.servers": os.environ["BROKERS"], "reconnect.backoff.max.ms": 200}


def start() -> Producer:
    producer = Producer({**BROKERS, "transactional.id": "a"})
    producer.init_transactions(120)
    producer.list_topics("t", 60)
    return producer


producer = start()
consumer = Consumer({**BROKERS, "group.id": "g", "group.protocol": "consumer", "auto.offset.reset": "earliest"})
consumer.subscribe(["t"])
for number in itertools.takewhile(lambda _: not os.path.exists("stop"), itertools.count()):
    try:
        producer.begin_transaction()
        for partition in range(4):
            producer.produce("t", str(number * 4 + partition), partition=partition)
        producer.flush(60)
        if number % 50 == 49:
            producer = start()
        elif number % 5 == 0:
            producer.abort_transaction(60)
        else:
            print("committing", number)
            producer.commit_transaction(60)
            print("committed", number)
    except KafkaException:
        producer = start()
    for record in consumer.consume(100, 0.01):
        if not record.error():
            print("read", int(record.value() or b""), flush=True)
# A new instance starts only when the last transaction has ended everywhere.
start()
