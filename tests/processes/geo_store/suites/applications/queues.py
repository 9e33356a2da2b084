"""Runs saq and channels-redis against the Redis servers in the arguments, which share their data."""

import asyncio
import sys
from collections import Counter

from channels_redis.core import RedisChannelLayer
from channels_redis.pubsub import RedisPubSubChannelLayer
from saq import Queue, Worker

URLS = [f"redis://{address}/2" for address in (sys.argv[1:] * 3)[:3]]
runs = Counter()


async def double(context, *, number):
    runs[number] += 1
    if number < 0 and context["job"].attempts == 1:
        raise RuntimeError("the first attempt fails")
    return 2 * number


async def until(condition):
    while not await condition():
        await asyncio.sleep(0.02)


async def jobs():
    queue, *others = [Queue.from_url(url) for url in URLS]
    # A worker's first sweep would abort a job that was dequeued a moment ago. This takes its lock.
    await queue.sweep(lock=600)
    aborted = await queue.enqueue("double", number=1000)
    await aborted.abort("not wanted")
    workers = [Worker(it, [double], concurrency=4) for it in others]

    async def is_listening():
        return (await queue.redis.info())["pubsub_patterns"] > 0

    job = await queue.enqueue("double", number=60)
    finished = asyncio.create_task(job.refresh(until_complete=0))
    await until(is_listening)
    tasks = [asyncio.create_task(it.start()) for it in workers]
    await finished
    print(job.result, await queue.map("double", [{"number": it} for it in range(40)]))
    print(await queue.apply("double", number=-1, retries=2))
    print(await queue.apply("double", number=50, scheduled=1))
    print(sorted(runs.items()), (await queue.job(aborted.key)).status)
    print([await queue.count(it) for it in ["queued", "active", "incomplete"]])
    for worker in workers:
        await worker.stop()
    await asyncio.gather(*tasks)
    await queue.disconnect()


async def chat(layer_type):
    sender, *layers = [layer_type(hosts=[url]) for url in URLS]
    members = [(layer, await layer.new_channel()) for layer in layers]
    for layer, channel in members:
        await layer.group_add("room", channel)

    # The Pub/Sub layer does not wait for the confirmation of a subscription.
    async def is_subscribed():
        infos = [await Queue.from_url(url).redis.info() for url in URLS[1:]]
        return all(it["pubsub_channels"] >= 2 for it in infos)

    if layer_type is RedisPubSubChannelLayer:
        await until(is_subscribed)
    for number in range(10):
        received = asyncio.gather(*(layer.receive(channel) for layer, channel in members))
        await sender.group_send("room", {"type": "chat", "number": number})
        print(await received)
    for layer in [sender, *layers]:
        await layer.flush()


for scenario in [jobs(), chat(RedisChannelLayer), chat(RedisPubSubChannelLayer)]:
    asyncio.run(asyncio.wait_for(scenario, 100))
