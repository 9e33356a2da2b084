"""The load and the checks of backup.rs. Usage: backup.py write|check BROKERS

Transaction N of a writer puts N into each partition of `events`, under the writer's key in the compacted
topic `table`, and into the offset of the writer's group. `check` prints the number of transactions.
"""

import itertools
import os
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Barrier

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition, admin

BROKERS = {
    "bootstrap.servers": sys.argv[2],
    "reconnect.backoff.max.ms": 200,
    "security.protocol": "sasl_plaintext",
    "sasl.mechanism": "SCRAM-SHA-256",
    "sasl.username": "alice",
    "sasl.password": "alice",
}
WRITERS, PARTITIONS = "abcd", 6
all_started = Barrier(len(WRITERS))


def start(writer):
    settings = {"linger.ms": 0, "retry.backoff.ms": 10, "enable.sparse.connections": False}
    # If its cached group coordinator leaves the metadata, librdkafka looks for the new one only
    # when a connection opens or closes. Until then, send_offsets_to_transaction blocks.
    settings["connections.max.idle.ms"] = 5000
    producer = Producer({**BROKERS, **settings, "transactional.id": writer, "transaction.timeout.ms": 600_000})
    producer.init_transactions(60)
    return producer, Consumer({**BROKERS, "group.id": writer})


def try_commit(producer, consumer, writer, number):
    producer.begin_transaction()
    for partition in range(PARTITIONS):
        producer.produce("events", str(number), writer, partition)
    producer.produce("table", str(number), writer)
    try:
        producer.send_offsets_to_transaction([TopicPartition("events", 0, number)], consumer.consumer_group_metadata())
    except KafkaException as failure:
        # librdkafka fails a request in flight to a broker that leaves the metadata.
        if failure.args[0].name() == "_DESTROY_BROKER":
            return False
        raise
    producer.commit_transaction(60)
    return True


def write(writer):
    producer, consumer = start(writer)
    for number in itertools.takewhile(lambda _: not os.path.exists("stop"), itertools.count()):
        while not try_commit(producer, consumer, writer, number):
            producer.abort_transaction(60)
        if number == 20:
            all_started.wait(90)
            Path("started").touch()


def read(topic, partition):
    """The offset, key and value of each committed record."""
    consumer = Consumer({**BROKERS, "group.id": "reader", "enable.partition.eof": True, "fetch.wait.max.ms": 10})
    consumer.assign([TopicPartition(topic, partition, 0)])
    while not (record := consumer.poll(60)).error():
        yield record.offset(), record.key().decode(), int(record.value())
    assert record.error().code() == KafkaError._PARTITION_EOF, record.error()
    consumer.close()


def set_up():
    client = admin.AdminClient({**BROKERS, "sasl.username": "admin", "sasl.password": "admin"})
    compacted = {"cleanup.policy": "compact", "segment.bytes": "4096"}
    topics = [admin.NewTopic("events", PARTITIONS), admin.NewTopic("table", 1, config=compacted)]
    kinds = ["TOPIC", "GROUP", "TRANSACTIONAL_ID"]
    acls = [admin.AclBinding(kind, "*", "LITERAL", "User:alice", "*", "ALL", "ALLOW") for kind in kinds]
    for future in [*client.create_acls(acls).values(), *client.create_topics(topics).values()]:
        future.result()


def check():
    events = [list(read("events", partition)) for partition in range(PARTITIONS)]
    table = {key: value for _, key, value in read("table", 0)}
    assert set(map(str, events[0])) <= set(Path("original").read_text().splitlines()), "offsets have changed"
    for writer in WRITERS:
        last = table.get(writer, -1)
        for records in events:
            numbers = [value for _, key, value in records if key == writer]
            assert numbers == list(range(last + 1)), f"{writer}: {numbers[-3:]}, and {last} in the table"
        _, consumer = start(writer)
        offset = consumer.committed([TopicPartition("events", 0)], 60)[0].offset
        assert max(offset, -1) == last, f"{writer}: offset {offset}, and {last} in the table"
    print(len(events[0]))


if sys.argv[1] == "write":
    set_up()
    list(ThreadPoolExecutor(len(WRITERS)).map(write, WRITERS))
    Path("original").write_text("\n".join(map(str, read("events", 0))))
else:
    check()
