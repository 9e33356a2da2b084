"""What a user of confluent-kafka does, step by step; each step is reported as passed or failed."""
import os
import time

from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, NewPartitions, NewTopic, OffsetSpec

BROKER = {"bootstrap.servers": os.environ["BROKER"]}
CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
EACH = 200
ALL = EACH * len(CODECS)
NOW = int(time.time() * 1000)
admin = AdminClient(BROKER)


def step(act):
    try:
        act()
        print("passed", act.__name__)
    except Exception as error:
        print("failed", act.__name__, repr(error))


def only(futures):
    (future,) = futures.values()
    return future.result(30)


def soon(is_so):
    """Kafka's broker hears of a change after its controller has answered."""
    for _ in range(300):
        if is_so():
            return
        time.sleep(0.1)
    raise TimeoutError


def partitions():
    topic = admin.list_topics(timeout=30).topics.get("t")
    return len(topic.partitions) if topic else 0


def read(count):
    consumer = Consumer({**BROKER, "group.id": "g", "auto.offset.reset": "earliest", "enable.auto.commit": False})
    consumer.subscribe(["t"])
    records = consumer.consume(count, 60)
    consumer.commit(asynchronous=False)
    consumer.close()
    return [(one.offset(), one.key(), one.value(), one.headers()) for one in records]


def record(number):
    return number, b"%d" % number, b"value " * 20, [("number", b"%d" % number)]


@step
def a_topic_is_made_with_its_settings():
    only(admin.create_topics([NewTopic("t", 1, 1, config={"retention.ms": "86400000"})]))
    soon(lambda: partitions() == 1)
    assert only(admin.describe_configs([ConfigResource("topic", "t")]))["retention.ms"].value == "86400000"


@step
def records_are_written_in_each_codec():
    offsets = []
    for at, codec in enumerate(CODECS):
        producer = Producer({**BROKER, "enable.idempotence": True, "compression.type": codec, "linger.ms": 100})
        for number in range(at * EACH, (at + 1) * EACH):
            _, key, value, headers = record(number)
            when = NOW + (ALL if number == 300 else number)
            delivered = lambda error, message: offsets.append(error or message.offset())
            producer.produce("t", value, key, headers=headers, timestamp=when, on_delivery=delivered)
        assert producer.flush(60) == 0
    assert offsets == list(range(ALL)), offsets


@step
def a_group_goes_on_where_it_was():
    assert read(450) == [record(number) for number in range(450)]
    assert read(ALL - 450) == [record(number) for number in range(450, ALL)]
    known = only(admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions("g")]))
    assert [one.offset for one in known.topic_partitions] == [ALL]


@step
def offsets_are_found_by_time():
    asked = [OffsetSpec.earliest(), OffsetSpec.latest(), OffsetSpec.max_timestamp(), OffsetSpec.for_timestamp(NOW + 250)]
    found = [only(admin.list_offsets({TopicPartition("t", 0): one})).offset for one in asked]
    assert found == [0, ALL, 300, 250], found


@step
def records_are_deleted():
    assert only(admin.delete_records([TopicPartition("t", 0, 10)])).low_watermark == 10


@step
def a_group_is_listed_and_deleted():
    assert [one.group_id for one in admin.list_consumer_groups().result(30).valid] == ["g"]
    assert only(admin.describe_consumer_groups(["g"])).members == []
    only(admin.delete_consumer_groups(["g"]))


@step
def a_topic_grows_and_goes():
    only(admin.create_partitions([NewPartitions("t", 3)]))
    soon(lambda: partitions() == 3)
    only(admin.delete_topics(["t"]))
    soon(lambda: partitions() == 0)
