"""Runs redis-py against a clustered Cache, under `quorate connect`."""

import os

import redis

URL = os.environ["REDIS_URL"]
# The keys are in different shards.
KEYS = ["a", "b", "c", "d"]
VALUE = b"-MOVED 1 demo-che-0:6379\r\nid demo-che-0:6379@6379 master\n\xff" * 2000

for protocol in (2, 3):
    cluster = redis.RedisCluster.from_url(URL, protocol=protocol, socket_timeout=60)
    assert {node.host for node in cluster.get_nodes()} == {"127.0.0.1"}
    assert all(node.startswith("127.0.0.1:") for node in cluster.cluster_nodes())
    for key in KEYS:
        transaction = cluster.pipeline(transaction=True)
        assert transaction.set(key, VALUE).get(key).execute()[1] == VALUE
    assert cluster.mget_nonatomic(KEYS) == [VALUE] * len(KEYS)

    member = redis.Redis.from_url(URL, protocol=protocol, socket_timeout=60)
    subscriber = member.pubsub()
    subscriber.subscribe("news", "sport")
    messages = subscriber.listen()
    assert [next(messages)["data"], next(messages)["data"]] == [1, 2]
    member.publish("news", VALUE)
    assert next(messages)["data"] == VALUE
    subscriber.unsubscribe()
    assert len(list(messages)) == 2
    subscriber.connection.send_command("CLUSTER", "SLOTS")
    assert subscriber.connection.read_response()[0][2][0] == b"127.0.0.1"
