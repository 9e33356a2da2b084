"""Moves running groups to the consumer protocol and back, one consumer at a time. Each record must be read once."""

import os
import time

from confluent_kafka import Consumer, KafkaError, Producer
from confluent_kafka.admin import AdminClient, NewTopic

BROKER = {"bootstrap.servers": os.environ["BROKER"]}
PARTITIONS = 6
admin, producer = AdminClient(BROKER), Producer(BROKER)


def migrate(name):
    """`name` is the classic assignor, the group and the topic."""
    admin.create_topics([NewTopic(name, PARTITIONS)])[name].result()
    sent, read = [], []

    def start(protocol):
        settings = {**BROKER, "group.id": name, "group.protocol": protocol, "auto.offset.reset": "earliest"}
        if protocol == "classic":
            settings |= {"partition.assignment.strategy": name, "heartbeat.interval.ms": 300}
        consumer = Consumer(settings)
        consumer.subscribe([name])
        return consumer

    def poll(consumer):
        while (record := consumer.poll(0.02)) is not None:
            # A conversion fails the joins in progress. librdkafka reports that, and retries.
            if record.error() and record.error().code() == KafkaError.REBALANCE_IN_PROGRESS:
                continue
            assert not record.error(), record.error()
            read.append(int(record.value()))

    def stop(consumer):
        # librdkafka can deadlock if it is closed while a cooperative assignment awaits a poll.
        poll(consumer)
        consumer.close()

    def settle(group_type):
        deadline = time.monotonic() + 60
        while True:
            for consumer in consumers:
                poll(consumer)
            shares = [{it.partition for it in consumer.assignment()} for consumer in consumers]
            assert sum(map(len, shares)) == len(set().union(*shares)), f"two owners: {shares}"
            assert time.monotonic() < deadline, f"no balanced {group_type} group: {shares}"
            if any(len(share) != PARTITIONS // len(shares) for share in shares):
                producer.produce(name, str(len(sent)), partition=len(sent) % PARTITIONS)
                sent.append(len(sent))
            elif set(read) == set(sent):
                group = admin.describe_consumer_groups([name])[name].result()
                if (group.type.name, group.state.name) == (group_type, "STABLE"):
                    return

    consumers = [start("classic") for _ in range(3)]
    try:
        settle("CLASSIC")
        for step, protocol in enumerate(["consumer"] * 3 + ["classic"] * 3):
            stop(consumers.pop(0))
            consumers.append(start(protocol))
            settle("CLASSIC" if step == 5 else "CONSUMER")
        assert sorted(read) == sent, f"{len(read)} reads of {len(sent)} records"
    finally:
        for consumer in consumers:
            stop(consumer)


for assignor in ["range", "cooperative-sticky"]:
    try:
        migrate(assignor)
        print("passed", assignor)
    except AssertionError as error:
        print(f"failed {assignor}\n{error}")
