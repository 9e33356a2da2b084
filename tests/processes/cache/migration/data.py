"""Generates keys of every type and encoding, changes them, and compares two servers."""

import contextlib
import random
import threading
from concurrent.futures import ThreadPoolExecutor

import redis

# A word that ends in # gets a random digit, and N is a random number.
WRITES = """incr n#, set t# N px 50, set t# N ex 900, append t# N, rpush {l}# N N, lpop {l}#
    , rpoplpush {l}# {l}#, lset {l}# 0 N, sort {l}# store {l}#, rename {l}# {l}#, sadd s# N N
    , spop s#, hincrby h# f# N, expire h# 900, persist h#, del h#, zincrby z# 0.1 m#
    , geoadd g# 13 52 m#, incrbyfloat f# 0.25""".split(",")
CACHE_WRITES = """xadd x# maxlen ~ 20 * f N, xgroup create x# g 0, pfadd p# N
    , xreadgroup group g c# count 1 streams x# >, xautoclaim x# g c# 0 0 count 1""".split(",")
STANDALONE_WRITES = ["move n# 5", "copy s# s# db 5 replace", "mset n# N f# N"]


def connect(url, database=0):
    """A client that returns replies as they are."""
    client = redis.from_url(url, db=database, protocol=2)
    client.response_callbacks.clear()
    return client


def fill(client, sizes, streams=True):
    rng = random.Random(1)
    batch = client.pipeline(transaction=False)
    shapes = {
        "integer": lambda: str(rng.randrange(-(2**63), 2**63) >> rng.randrange(64)),
        "short": lambda: rng.randbytes(rng.randrange(20)),
        "long": lambda: rng.randbytes(rng.randrange(1, 9)) * rng.randrange(8, 80),
    }
    for size in sizes:
        for shape, draw in shapes.items():
            name = f"{shape}:{size}".encode() + b"\xff\r\n"
            items = [draw() for _ in range(size)]
            scores = [float("inf"), float("-inf"), 0, 1e300, -7, rng.random()]
            batch.set(b"string" + name, draw() * size, ex=9000)
            batch.rpush(b"list" + name, *items)
            batch.sadd(b"set" + name, *items)
            batch.hset(b"hash" + name, mapping={it: draw() for it in items})
            batch.expire(b"hash" + name, 9000)
            batch.zadd(b"zset" + name, {it: rng.choice(scores) for it in items})
            if streams:
                batch.execute_command("PFADD", b"hll" + name, *items)
                fill_stream(batch, f"stream{shape}:{size}", items, rng)
    # A listpack element's length takes another byte at each of these.
    for length in [*range(124, 128), *range(16376, 16381)]:
        batch.rpush("boundaries", b"x" * length)
        if streams:
            batch.xadd("stream-boundaries", {"f": b"x" * length})
    batch.set("forever", "x", px=2**53 - 1)
    batch.sadd("latest-expiry", "x")
    batch.pexpireat("latest-expiry", 2**63 - 1001)
    if streams:
        batch.xgroup_create("empty-stream", "g", "0", mkstream=True)
    batch.execute()


def fill_stream(batch, key, items, rng):
    ids = [f"{(at + 1) << 30}-{rng.getrandbits(rng.choice([1, 64]))}" for at in range(len(items))]
    for entry_id, item in zip(ids, items):
        batch.xadd(key, rng.choice([{"f": item}, {"f": 1, item: ""}]), entry_id)
    for group in "ab":
        batch.xgroup_create(key, group, "0")
        for consumer in "cd":
            batch.xreadgroup(group, consumer, {key: ">"}, count=2)
    # It stays pending.
    batch.xdel(key, ids[0])


@contextlib.contextmanager
def repeating(action):
    """Runs an action again and again on another thread."""
    done = threading.Event()

    def loop():
        while not done.wait(0.002):
            action()

    with ThreadPoolExecutor() as pool:
        result = pool.submit(loop)
        try:
            yield
        finally:
            done.set()
    result.result()


@contextlib.contextmanager
def writing(client, templates):
    """Sends random writes meanwhile, and 500 more at the end."""
    rng = random.Random(2)

    def write():
        words = rng.choice(templates).upper().split()
        words = [it.replace("#", str(rng.randrange(4))) for it in words]
        with contextlib.suppress(redis.ResponseError):
            client.execute_command(*(rng.randrange(99) if it == "N" else it for it in words))

    with repeating(write):
        yield
    for _ in range(500):
        write()


def pairs(items):
    return dict(zip(items[::2], items[1::2]))


def read_stream(call, key):
    """Leaves out what Redis does not replicate, or Redis 6 does not have."""
    info = pairs(call("XINFO", "STREAM", key, "FULL", "COUNT", 0))
    groups = [
        (it[b"name"], it[b"last-delivered-id"], it[b"pending"])
        for it in map(pairs, info[b"groups"])
    ]
    # Only backward iteration uses the lengths at the ends of listpack elements.
    return info[b"last-generated-id"], info[b"entries"], call("XREVRANGE", key, "+", "-"), groups


def read(call, key):
    match call("TYPE", key):
        case b"string":
            return call("GET", key)
        case b"list":
            return call("LRANGE", key, 0, -1)
        case b"set":
            return set(call("SMEMBERS", key))
        case b"hash":
            return pairs(call("HGETALL", key))
        case b"zset":
            members = pairs(call("ZRANGE", key, 0, -1, "WITHSCORES"))
            return [(member, float(score)) for member, score in members.items()]
        case _:
            return read_stream(call, key)


def contents(*urls, databases=(0, 5)):
    """By database and key: the value, and the expiry in seconds."""
    found = {}
    for url in urls:
        for database in databases:
            call = connect(url, database).execute_command
            for key in call("KEYS", "*"):
                ttl = call("TTL", key)
                expiry = ttl if ttl < 0 else int(call("TIME")[0]) + ttl
                found[database, key] = read(call, key), expiry
    return found


def assert_equal(found, expected):
    assert expected and found.keys() == expected.keys(), found.keys() ^ expected.keys()
    for key, (value, expiry) in expected.items():
        assert found[key][0] == value, f"{key}: {found[key][0]!r:.2000} != {value!r:.2000}"
        assert abs(found[key][1] - expiry) <= 3, key
