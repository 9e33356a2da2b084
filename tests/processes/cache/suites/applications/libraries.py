"""Uses redis-py, django-redis, limits, django-cacheops and Celery. The module is also the Django and the Celery app."""

# mypy: disable-error-code="import-not-found,import-untyped", allow-subclassing-any, allow-untyped-decorators
import os
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import celery
import django
import limits
import redis
from django.conf import settings
from django.core.cache import cache
from django.db import connection, models

URL = f"redis://{os.environ['HOST']}:{os.environ['PORT']}"
app = celery.Celery(broker=URL, backend=URL)


@app.task
def add(a: int, b: int) -> int:
    return a + b


@app.task
def total(numbers: list[int]) -> int:
    return sum(numbers)


def concurrently(times: int, action: Callable[[], object]) -> None:
    with ThreadPoolExecutor(4) as threads:
        list(threads.map(lambda _: action(), range(times)))


def locks_and_counters() -> None:
    client = redis.Redis.from_url(URL)

    def count_under_lock() -> None:
        with client.lock("lock", timeout=30, sleep=0.001) as lock:
            lock.extend(1)
            client.set("guarded", int(client.get("guarded") or 0) + 1)

    concurrently(100, count_under_lock)
    print("redis-py lock:", client.get("guarded"), client.exists("lock"))
    cache.set("counter", 0)
    concurrently(1000, lambda: cache.incr("counter"))
    print("django-redis incr:", cache.get("counter"))
    with cache.lock("door"):
        while_held = cache.lock("door").acquire(blocking=False)
    print("django-redis lock:", while_held, cache.lock("door").acquire(blocking=False))


def rate_limits() -> None:
    storage = limits.storage.storage_from_string(URL)
    for name, strategy in sorted(limits.strategies.STRATEGIES.items()):
        hits = [strategy(storage).hit(limits.parse("5/day"), name) for _ in range(50)]
        print(f"limits {name}:", sum(hits))


def query_cache() -> None:
    class Book(models.Model):
        title = models.TextField()

    def read() -> tuple[int, int]:
        before = len(connection.queries)
        return len(Book.objects.filter(title="a/b")), len(connection.queries) - before

    with connection.schema_editor() as editor:
        editor.create_model(Book)
    for _ in range(2):
        Book.objects.create(title="a/b")
        print("django-cacheops rows and queries:", read(), read())


def schedule_large_tasks() -> int:
    """The worker keeps scheduled tasks in one hash, here of more than 8 MiB."""
    for _ in range(1000):
        add.apply_async(("x" * 8000, ""), countdown=1800, ignore_result=True)
    client, deadline = redis.Redis.from_url(URL), time.monotonic() + 60
    while client.hlen("unacked") != 1000 and time.monotonic() < deadline:
        time.sleep(0.1)
    return int(client.hlen("unacked"))


def tasks() -> None:
    command = [
        sys.executable,
        *["-B", "-m", "celery", "-A", "libraries", "worker", "-P", "solo"],
    ]
    with subprocess.Popen(command, stdout=sys.stderr) as worker:
        try:
            chord = celery.chord(add.s(n, n) for n in range(20))(total.s())
            print("celery chord:", chord.get(timeout=60))
            print("celery countdown:", add.apply_async((1, 2), countdown=1).get(60))
            print("celery scheduled:", schedule_large_tasks())
            print("celery workers:", len(app.control.ping(timeout=30, limit=1)))
        finally:
            worker.terminate()


def main() -> None:
    settings.configure(
        DEBUG=True,
        INSTALLED_APPS=["cacheops", "libraries"],
        DATABASES={
            "default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}
        },
        CACHES={
            "default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": URL}
        },
        CACHEOPS_REDIS=URL,
        CACHEOPS={"libraries.*": {"ops": "all", "timeout": 600}},
    )
    django.setup()
    locks_and_counters()
    rate_limits()
    query_cache()
    tasks()
