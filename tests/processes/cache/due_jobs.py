"""Drains a backlog of delayed jobs as Laravel's queue does. Arguments: the number of jobs, their size, and the members' URLs."""

import random
import sys
import time
import uuid

import redis

MOVE_DUE_JOBS = """
local due = redis.call('zrangebyscore', KEYS[1], '-inf', ARGV[1])
if #due == 0 then return due end
redis.call('zremrangebyrank', KEYS[1], 0, #due - 1)
for first = 1, #due, 100 do
    local last = math.min(first + 99, #due)
    redis.call('rpush', KEYS[2], unpack(due, first, last))
    for _ = first, last do redis.call('rpush', KEYS[3], 1) end
end
return due"""
KEYS = ["{jobs}:delayed", "{jobs}", "{jobs}:notify"]
BATCH = 500


def job(size):
    """Only its two IDs differ from those of other jobs."""
    name = "".join(random.choices("abcdefghijklmnopqrstuvwxyz0123456789", k=32))
    return f'{{"uuid":"{uuid.uuid4()}","data":"{"x" * (size - 108)}","id":"{name}","attempts":0}}'


count, size, url = int(sys.argv[1]), int(sys.argv[2]), sys.argv[3]
client = redis.from_url(url, protocol=2, socket_timeout=120)
if client.info("cluster")["cluster_enabled"]:
    client = redis.RedisCluster.from_url(url, protocol=2, socket_timeout=120)
client.delete(*KEYS)
for _ in range(count // BATCH):
    client.zadd(KEYS[0], {job(size): 1 for _ in range(BATCH)})
started = time.monotonic()
moved = client.eval(MOVE_DUE_JOBS, 3, *KEYS, 2)
print(f"moved {len(moved)} jobs in {time.monotonic() - started:.1f} s")
assert len(moved) == client.llen(KEYS[2]) == count and not client.exists(KEYS[0])
for first in range(0, count, BATCH):
    assert client.lpop(KEYS[1], BATCH) == moved[first : first + BATCH]
