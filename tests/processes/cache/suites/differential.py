"""Usage: differential.py OURS REFERENCE SEEDS [MEMBER...]. Compares the replies to random commands, in RESP2 and RESP3.

With the Sentinel addresses of a replicated Cache's members, it kills the primary or all members halfway through each seed.

Errors are compared by their code, and the elements of unordered replies after sorting.
XINFO GROUPS is left out: its lag counts trimmed entries in Valkey, and not in a Cache. XREAD with + gets a stream
without deletions: after that of the last entry, Valkey returns nothing, and a Cache the entry before it.
"""

import os
import random
import re
import signal
import socket
import sys
import time

COMMANDS_PER_SEED = 2000

# A word in capitals is drawn from this table. `a|b` is one of two words, and `?` ends half of the commands early.
WORDS = {
    "L": "l1 l2 l3",
    "S": "s1 s2 s3",
    "Z": "z1 z2 z3",
    "B": "b1 b2",
    "Q": "q1 q2",
    "P": "p1 p2 p3",
    "H": "h1 h2",
    "W": "w1 w2 w10 wa wb",
    "M": "m1 m2",
    "AT": "4000000000 4000000001 4100000000 1",
    "MS": "4000000000000 4000000000499 4000000001000 1",
    "LON": "13.361389 15.087269 12.5 14 -179.99 179.99 0 181",
    "LAT": "38.115556 37.502669 36.25 39 85 -33.9 0.5",
    "FAR": "0 1 90 200 5000 20000",
    "LIBRARY": "library1 library2",
    "FUNCTION": "push1 push2 read1 read2",
    "G": "g1 g2",
    "C": "c1 c2 c3",
    "ID": "0 1 1-1 1-2 1-3 1-4 1-6 1-9 2",
    "K": "l1 l2 s1 s2 z1 z2 b1 h h1",
    "V": "a b c d e 1 2 10 -3 " + "long" * 20,
    "I": "0 1 2 3 7 100 -1 -2 -5 -100",
    "N": "0 1 2 5 17",
    "F": "0 1 2 3 -1 0.5 -2.25 1700000000000 inf -inf",
    "R": "0 1 (1 2 (3 -1 +inf -inf (inf x",
    "X": "- + [a (a [c (d [1 x",
    "T": "u1 u7 i8 i13 u63 i64",
    "TEXT": "abc a.b.c x=1,y=22 (a(b)c)d aaa Hi_there [x]-%",
    "PATTERN": "a a* ^a c$ %. (%w+)=(%d+) %b() [^.]+ .- (a)%1 ()b %f[%l]%a+ []%-x]+ %u?i a-b (.)(.) [a-c]",
}

TEMPLATES = """
lpush|rpush|lpushx|rpushx L V ? V V; rpush L V V V V; lpop|rpop L ? N; llen L; lrange L I I; lrange L 0 -1; lindex L I
lset L I V; linsert L before|after V V; ltrim L I I; lrem L I V; lpos L V ? rank I ? count N ? maxlen N
lmove L L left|right left|right; rpoplpush L L; lmpop 2 L L left|right ? count N
sadd S V ? V V; sadd S V V V; srem S V ? V; scard|smembers S; sismember S V; smismember S V V; smove S S V
sinter|sunion|sdiff S ? S ? S; sinterstore|sunionstore|sdiffstore S S ? S; sintercard 2 S S ? limit N
zadd Z F V ? F V F V; zadd Z nx|xx|gt|lt ch|incr|xx F V; zincrby Z F V; zrem Z V ? V; zcard Z; zmscore Z V V
zscore|zrank|zrevrank Z V; zrange|zrevrange Z I I ? withscores; zrange Z 0 -1 withscores; zpopmin|zpopmax Z ? N
zrangebyscore|zrevrangebyscore Z R R ? limit N I ? withscores; zrange Z R R byscore ? rev; zrangestore Z Z I I ? rev
zcount|zremrangebyscore Z R R; zremrangebyrank Z I I; zmpop 2 Z Z min|max ? count N; zintercard 2 Z S
zunion|zinter|zdiff 2 Z Z|S ? withscores; zdiffstore Z 2 Z Z; zunionstore|zinterstore Z 2 Z Z|S ? aggregate min|max|sum ? weights 1|2 1|-1
zadd lex 0 V 0 V; zrangebylex|zrevrangebylex lex X X ? limit N I; zlexcount|zremrangebylex lex X X
set|append B V; get|strlen|incr B; setbit B N 0|1; getbit B N; bitcount B ? I I ? bit|byte; bitpos B 0|1 ? I ? I ? bit|byte
bitop and|or|xor|not B B ? B; bitfield B overflow wrap|sat|fail set|incrby T N I ? get T #1
xadd Q 1-* V V; xadd Q 1-* V V ? V V; xadd Q 1-* V V; xadd Q maxlen N 1-* V V; xtrim Q maxlen|minid N; xdel Q ID ? ID; xlen|del Q
xrange|xrevrange Q ID|-|(1-1 ID|+ ? count N; xread count N streams Q Q ID ID|$; xgroup create Q G ID|$ ? mkstream; xgroup create Q G 0
xgroup setid Q G ID; xgroup createconsumer|delconsumer Q G C; xreadgroup group G C count N streams Q >|ID; xreadgroup group G C streams Q >
xack Q G ID ? ID; xpending Q G; xclaim Q G C 0 ID ID ? force ? justid; xautoclaim Q G C 0 ID ? count N
pfadd P V|TEXT|PATTERN ? F; pfcount|pfmerge P ? P; del P
hset h V V; hdel|hget h V; del|type|exists|persist K; del K; expire K 9999; rename|renamenx L L; copy Z Z ? replace; rename K K
sort|sort_ro L|S|Z ? alpha ? desc ? limit I I; sort L|S|Z by w*|w*->a|nosort store l3 ? desc ? limit N I; set W I; hset W a I; del W
sort_ro L|Z by nosort|w*|w*->a get #|w*|w*->a|x ? get # ? desc; sort S|Z alpha get # get w* store sorted; lrange sorted 0 -1
hset H V V ? V V; hset H V I V I; hdel|hget|hexists|hstrlen H V; hincrby H V I; hsetnx H V V; hlen|hkeys|hgetall|del H; rename|copy H H
hexpireat H AT nx|xx|gt|lt fields 2 V V; hpexpireat H MS fields 3 V V V; hexpire|hpexpire H 0 fields 1 V; hpersist|hgetdel H fields 2 V V
hexpiretime|hpexpiretime H fields 3 V V V; httl|hpttl H fields 1 missing; hgetex H exat|pxat AT fields 2 V V; hgetex H persist fields 1 V
hsetex H fnx|fxx|nx|xx pxat MS fields 2 V V V V; hsetex H exat AT fields 1 V I; hsetex H keepttl fields 1 V V; hsetex H fields 1 V V
geoadd M LON LAT V ? LON LAT V; geoadd M nx|xx|ch LON LAT V; geopos|geohash M V V; geodist M V V ? km|mi|ft; zrem M V
geosearch M fromlonlat LON LAT byradius FAR km|mi ? withdist ? withcoord withhash; geosearch M frommember V bybox FAR FAR km ? withdist
geosearch M bypolygon 4 12 36 16 36.5 15.5 39.5 LON 40 ? withdist; georadius|georadius_ro M LON LAT FAR km ? withdist
georadiusbymember|georadiusbymember_ro M V FAR mi ? withhash; georadius M LON LAT FAR km store m2; geosearchstore m2 M frommember V byradius FAR km
function load replace LIBRARY; function load LIBRARY; function delete lib1|lib2; function stats; fcall|fcall_ro FUNCTION 1 L V; fcall FUNCTION 1 K V
zrank|zrevrank Z V withscore; bitcount B I; set B V ifeq V ? get; delifeq B V; msetex 2 B V B V ? nx|xx ? keepttl; msetex 1 B V exat 4000000000
pexpiretime b3; msetex 1 b3 V pxat 4000000000000; xadd last 1-* V V; xread streams last +; lcs B B ? len|idx ? minmatchlen N withmatchlen; set B TEXT; swapdb 0 0|1|16
eval return(server.call('exists',KEYS[1])) 1 K
eval return{string.find(ARGV[1],ARGV[2],ARGV[3])} 0 TEXT PATTERN ? I; eval return{ARGV[1]:match(ARGV[2])} 0 TEXT PATTERN
eval return{ARGV[1]:gsub(ARGV[2],ARGV[3],tonumber(ARGV[4]))} 0 TEXT PATTERN <%0>|%1%%|z ? N
eval return(function(f)return{{f()},{f()},{f()},{f()},{f()}}end)(ARGV[1]:gmatch(ARGV[2])) 0 TEXT PATTERN
eval return{cjson.encode(cjson.decode(cjson.encode({ARGV,{a=ARGV[1]/8},{},'/'}))),cmsgpack.pack(ARGV,ARGV[1]/3)} 0 I V
eval return{struct.unpack(ARGV[1],struct.pack(ARGV[1],ARGV[2],ARGV[2],ARGV[3]))} 0 >hI3s|<dbc1|!4Bis I V
eval return(bit.tohex(bit[ARGV[1]](ARGV[2],ARGV[3]))) 0 band|bor|bxor|lshift|rshift|arshift|rol|ror|bswap I I
"""
LIBRARIES = {
    f"library{n}": f"""#!lua name=lib{n}
server.register_function('push{n}', function(keys, args) return server.call('rpush', keys[1], args[1]) end)
redis.register_function{{
  function_name = 'read{n}', flags = {{'no-writes'}}, callback = function(keys) return redis.call('lindex', keys[1], -1) end
}}"""
    for n in (1, 2)
}
UNORDERED = {"smembers", "sinter", "sunion", "sdiff", "hkeys", "hgetall", "keys", "geosearch"} | {
    f"georadius{suffix}" for suffix in ("", "_ro", "bymember", "bymember_ro")
}
READS = "type K; get K; lrange K 0 -1; smembers K; zrange K 0 -1 withscores; hgetall K; xrange K - +; hpexpiretime K fields 10 V"


class Connection:
    def __init__(self, address: str) -> None:
        host, port = address.split(":")
        self.socket = socket.create_connection((host, int(port)), timeout=60)
        self.input = self.socket.makefile("rb")

    def send(self, commands: list[list[str]]) -> None:
        lines = (
            f"*{len(it)}\r\n" + "".join(f"${len(w)}\r\n{w}\r\n" for w in it)
            for it in commands
        )
        self.socket.sendall("".join(lines).encode())

    def read(self, is_unordered: bool = False) -> bytes:
        line = self.input.readline().rstrip()
        if not line:
            raise ConnectionError("the server closed the connection")
        kind, rest = line[:1], line[1:]
        if kind == b"$" and rest != b"-1":
            line = kind + self.input.read(int(rest) + 2)[:-2]
        elif kind in b"*~%":
            items = [self.read() for _ in range(int(rest) * (2 if kind == b"%" else 1))]
            line += b"[" + b" ".join(sorted(items) if is_unordered else items) + b"]"
        # Whether Valkey keeps the sign of a zero score depends on the set's encoding.
        return (
            line.split()[0]
            if kind == b"-"
            else kind + b"0"
            if line[1:] == b"-0"
            else line
        )

    def run(self, commands: list[list[str]]) -> list[bytes]:
        self.send(commands)
        return [self.read(command[0] in UNORDERED) for command in commands]

    def process_id(self) -> int:
        return int(re.findall(rb"process_id:(\d+)", self.run([["info", "server"]])[0])[0])


def connect(address: str) -> Connection:
    """Waits until the server takes writes."""
    deadline = time.monotonic() + 180
    while True:
        try:
            connection = Connection(address)
            if connection.run([["swapdb", "0", "0"]]) == [b"+OK"]:
                return connection
        except OSError:
            pass
        assert time.monotonic() < deadline, f"{address} takes no writes"
        time.sleep(0.2)


def read_everything() -> list[list[str]]:
    keys = " ".join(WORDS[group] for group in "LSZBQHWM").split()
    reads = [read.replace("K", key).replace("V", WORDS["V"]).split() for key in keys for read in READS.split(";")]
    functions = [["fcall", name, "1", "l1", "x"] for name in WORDS["FUNCTION"].split()]
    return [["select", "1"], ["keys", "*"], *reads, ["select", "0"], ["keys", "*"], *reads, *functions]


def draw(rng: random.Random) -> list[str]:
    words: list[str] = []
    for word in rng.choice(TEMPLATES.strip().replace("\n", ";").split(";")).split():
        if word != "?":
            chosen = rng.choice(word.split("|"))
            drawn = rng.choice(WORDS.get(chosen, chosen).split())
            words.append(LIBRARIES.get(drawn, drawn))
        elif rng.random() < 0.5:
            break
    # A wide bitfield becomes a Lua number of 2^63, whose conversion to an integer is undefined in C.
    if words[0] not in UNORDERED | {"eval", "bitfield", "function", "geopos"} and rng.random() < 0.2:
        return ["eval", "return redis.pcall(unpack(ARGV))", "0", *words]
    return words


def agree(seed: int, commands: list[list[str]], addresses: list[str]) -> bool:
    hello = ["hello", str(2 + seed % 2)]
    replies = [connect(address).run([hello, *commands])[1:] for address in addresses]
    for command, ours, theirs in zip(commands, *replies):
        if ours != theirs:
            print(f"seed {seed}: {' '.join(command)}: {ours!r}, expected {theirs!r}")
            return False
    return True


def kill(seed: int, ours: str, members: list[str]) -> None:
    """Seeds take turns in pairs, so that each fault meets both protocols."""
    deadline = time.monotonic() + 180
    while connect(ours).run([["set", "probe", "1"], ["del", "probe"], ["wait", "2", "1000"]])[2] != b":2":
        assert time.monotonic() < deadline, "the replicas do not catch up"
    for process_id in [Connection(it).process_id() for it in (members if seed & 2 else [ours])]:
        os.kill(process_id, signal.SIGKILL)


def passes(seed: int, addresses: list[str], members: list[str]) -> bool:
    rng = random.Random(seed)
    first, second = ([draw(rng) for _ in range(COMMANDS_PER_SEED // 2)] for _ in range(2))
    # This field expires around the fault.
    short_lived = ["hsetex", "short-lived", "px", "1000", "fields", "1", "a", "1"]
    first += [short_lived] if members else []
    if not agree(seed, [["flushall"], ["function", "flush"], *first], addresses):
        return False
    if members:
        kill(seed, addresses[0], members)
        for address in addresses:
            deadline = time.monotonic() + 60
            while connect(address).run([["exists", "short-lived"]]) != [b":0"]:
                assert time.monotonic() < deadline, "a field does not expire"
                time.sleep(0.1)
    return agree(seed, read_everything() + second + read_everything(), addresses)


if __name__ == "__main__":
    seeds = int(sys.argv[3])
    passed = sum(passes(seed, sys.argv[1:3], sys.argv[4:]) for seed in range(seeds))
    print(f"{passed} of {seeds} seeds agree, with {COMMANDS_PER_SEED} commands each")
    sys.exit(passed < seeds)
