"""Prints the replies to seeded random commands, in pipelines, transactions and scripts."""

import os
import random
import sys

import redis

WORDS = {
    "K": "k1 k2 k3 k4",
    "H": "h1 h2 h3",
    "M": "a b c d e f g",
    "I": "0 1 2 5 -1 -2 -9",
    "N": "0 1 3",
    "F": "0 1 -2 0.5 2.25 100",
    "B": "-inf +inf 0 (0 1 (2.25 x",
    "E": "left right",
    "O": "nx xx gt lt",
    "T": "33000000000 33000000005 34000000000",
}
COMMANDS = """set K I, set K F keepttl, set K M O get, get K, getset K I, getdel K, incr K,
incrbyfloat K F, getex K exat T, getex K persist, expireat K T O, expiretime K, del K K, type K,
rename K K, renamenx K K, mset K I K M, mget K K, exists K K, dbsize, sadd K M, srem K M, scard K,
hset K M I, hincrbyfloat K M F, hincrby K M I, hmget K M M, hdel K M, hlen K,
zadd K F M F M F M, zadd K O ch F M F M, zadd K O incr F M, zincrby K F M, zincrby K B M,
zrem K M M, zcard K, zmscore K M M, zrank K M, zrevrank K M, zcount K B B, zpopmin K, zpopmax K N,
zrange K I I withscores, zrevrange K I I, zrange K B B byscore rev limit N I,
zremrangebyrank K I I, zremrangebyscore K B B, lpush K M M M, rpush K M M, lpop K, rpop K N,
llen K, lindex K I, lrange K I I, ltrim K I I, pfadd H M I, pfadd H, pfcount H H, pfmerge H H,
rename H H, lrem K I M, lmove K K E E, rpoplpush K K, blpop K K .001, brpop K .001,
blmove K K E E .001, bzpopmin K K .001, bzpopmax K .001, publish K M"""
SCRIPT = "return redis.pcall(unpack(ARGV))"

templates = [command.split() for command in COMMANDS.split(",")]
host, port = sys.argv[-1].split(":")
for seed in range(int(os.environ.get("SEEDS", "40"))):
    rng = random.Random(seed)
    # Most commands of a seed are of one type, so that its collections grow.
    family = [it for it in templates if it[0][0] in ["z", "lr", "h", "sgie", "p"][seed % 5]]
    commands = [["flushdb"]]
    for _ in range(25):
        drawn = [rng.choice(family if rng.random() < 0.8 else templates) for _ in range(3)]
        group = [[rng.choice(WORDS.get(word, word).split()) for word in it] for it in drawn]
        # Redis 7.0 refuses blocking pops in scripts, and a GeoStore runs them without waiting.
        scripts = [it if it[0][0] == "b" else ["eval", SCRIPT, 0, *it] for it in group]
        commands += rng.choice([group, scripts, [["multi"], *group, ["exec"]]])
    connection = redis.Connection(host=host, port=port, db=3, protocol=2 + seed % 2)
    connection.send_packed_command(connection.pack_commands(commands))
    for command in commands:
        try:
            print(seed, *command, "=>", connection.read_response())
        except redis.ResponseError as error:
            print(seed, *command, "=>", error)
