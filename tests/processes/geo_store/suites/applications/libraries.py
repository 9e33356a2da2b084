"""Runs Python libraries against the Redis servers in the arguments, which share their data."""

import itertools
import sys
from concurrent.futures import ThreadPoolExecutor

import limits
import redis
from django.conf import settings
from django.core.cache import caches

URLS = [f"redis://{address}/1" for address in sys.argv[1:]]
BACKENDS = {
    "django-redis": "django_redis.cache.RedisCache",
    "django": "django.core.cache.backends.redis.RedisCache",
}
settings.configure(
    CACHES={
        name + url: {"BACKEND": backend, "LOCATION": url}
        for name, backend in BACKENDS.items()
        for url in URLS
    }
)
clients = {url: redis.Redis.from_url(url) for url in URLS}
client = clients[URLS[-1]]


def concurrently(times, call):
    """Returns the results of 8 threads, which are spread over the servers."""
    with ThreadPoolExecutor(8) as pool:
        urls = itertools.islice(itertools.cycle(URLS), 8)
        return [*sublist for sublist in pool.map(lambda url: [call(url) for _ in range(times)], urls)]


def django(name):
    cache = caches[name + URLS[-1]]
    cache.set("count", 0)
    results = concurrently(50, lambda url: caches[name + url].incr("count"))
    print(name, "increments", cache.get("count"), len(set(results)))
    values = {f"page:{number}": [number] for number in range(50)}
    cache.set_many(values, 60)
    print(cache.get_many(values) == values, cache.add("page:1", 0), cache.touch("page:2", 5))
    if name == "django-redis":
        print(cache.delete_pattern("page:1*"), cache.incr_version("page:2"))
        with cache.lock("lock", timeout=60) as lock:
            print(lock.extend(5), cache.lock("lock").acquire(blocking=False))
        print(lock.locked(), sorted(cache.keys("page:4*")))
    other = redis.Redis.from_url(URLS[0].removesuffix("/1"))
    other.set("kept", 1)
    cache.clear()
    print(cache.get_many(values), client.dbsize(), other.get("kept"))


def deposit(pipeline):
    balance = int(pipeline.get("balance") or 0)
    pipeline.multi()
    pipeline.set("balance", balance + 1)


def rate_limits():
    storages = {url: limits.storage.storage_from_string(url) for url in URLS}
    for name, strategy in sorted(limits.strategies.STRATEGIES.items()):
        limit = limits.parse("30/day")
        limiter = strategy(storages[URLS[0]])
        # This script has two keys, so it is isolated only if one replica has both.
        if name == "sliding-window-counter":
            hits = [limiter.hit(limit, name) for _ in range(40)]
        else:
            hits = concurrently(6, lambda url: strategy(storages[url]).hit(limit, name))
        print(name, sum(hits), limiter.get_window_stats(limit, name).remaining)
    print("reset", storages[URLS[0]].reset())


for backend in BACKENDS:
    django(backend)
rate_limits()
concurrently(5, lambda url: clients[url].transaction(deposit, "balance"))
print(client.pipeline().get("balance").incr("a").expire("a", 9, nx=True).sadd("b", 1).execute())
client.zadd("board", {f"player{number}": number / 10 for number in range(2000)})
concurrently(5, lambda url: clients[url].zincrby("board", 7.3, "player1"))
client.rename("board", "final")
print(client.zrevrange("final", 0, 3, withscores=True), client.zrevrank("final", "player7"))
print(len(dict(client.zscan_iter("final"))))
print(client.pfadd("seen", *range(20_000)), client.pfcount("seen"))
for field in range(10):
    client.hset("large", field, b"x" * 1_000_000)
print(sorted(client.hkeys("large")), client.flushall())
