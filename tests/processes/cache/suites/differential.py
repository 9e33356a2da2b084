"""Usage: differential.py OURS REFERENCE SEEDS. Compares the replies to random commands, in RESP2 and RESP3.

Errors are compared by their code, and the elements of unordered replies after sorting.
XINFO GROUPS is left out: its lag counts trimmed entries in Valkey, and not in a Cache.
"""

import random
import socket
import sys

COMMANDS_PER_SEED = 2000

# A word in capitals is drawn from this table. `a|b` is one of two words, and `?` ends half of the commands early.
WORDS = {
    "L": "l1 l2 l3",
    "S": "s1 s2 s3",
    "Z": "z1 z2 z3",
    "B": "b1 b2",
    "Q": "q1 q2",
    "P": "p1 p2 p3",
    "G": "g1 g2",
    "C": "c1 c2 c3",
    "ID": "0 1 1-1 1-2 1-3 1-4 1-6 1-9 2",
    "K": "l1 l2 s1 s2 z1 z2 b1 h",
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
eval return{string.find(ARGV[1],ARGV[2],ARGV[3])} 0 TEXT PATTERN ? I; eval return{ARGV[1]:match(ARGV[2])} 0 TEXT PATTERN
eval return{ARGV[1]:gsub(ARGV[2],ARGV[3],tonumber(ARGV[4]))} 0 TEXT PATTERN <%0>|%1%%|z ? N
eval return(function(f)return{{f()},{f()},{f()},{f()},{f()}}end)(ARGV[1]:gmatch(ARGV[2])) 0 TEXT PATTERN
eval return{cjson.encode(cjson.decode(cjson.encode({ARGV,{a=ARGV[1]/8},{},'/'}))),cmsgpack.pack(ARGV,ARGV[1]/3)} 0 I V
eval return{struct.unpack(ARGV[1],struct.pack(ARGV[1],ARGV[2],ARGV[2],ARGV[3]))} 0 >hI3s|<dbc1|!4Bis I V
eval return(bit.tohex(bit[ARGV[1]](ARGV[2],ARGV[3]))) 0 band|bor|bxor|lshift|rshift|arshift|rol|ror|bswap I I
"""
UNORDERED = {"smembers", "sinter", "sunion", "sdiff"}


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


def draw(rng: random.Random) -> list[str]:
    words: list[str] = []
    for word in rng.choice(TEMPLATES.strip().replace("\n", ";").split(";")).split():
        if word != "?":
            chosen = rng.choice(word.split("|"))
            words.append(rng.choice(WORDS.get(chosen, chosen).split()))
        elif rng.random() < 0.5:
            break
    # A wide bitfield becomes a Lua number of 2^63, whose conversion to an integer is undefined in C.
    if words[0] not in UNORDERED | {"eval", "bitfield"} and rng.random() < 0.2:
        return ["eval", "return redis.pcall(unpack(ARGV))", "0", *words]
    return words


def agrees(seed: int, servers: list[Connection]) -> bool:
    rng = random.Random(seed)
    commands = [["flushall"], *(draw(rng) for _ in range(COMMANDS_PER_SEED))]
    replies = []
    for server in servers:
        server.send([["hello", str(2 + seed % 2)], *commands])
        server.read()
        replies.append([server.read(command[0] in UNORDERED) for command in commands])
    for command, ours, theirs in zip(commands, *replies):
        if ours != theirs:
            print(f"seed {seed}: {' '.join(command)}: {ours!r}, expected {theirs!r}")
            return False
    return True


if __name__ == "__main__":
    both, seeds = [Connection(address) for address in sys.argv[1:3]], int(sys.argv[3])
    passed = sum(agrees(seed, both) for seed in range(seeds))
    print(f"{passed} of {seeds} seeds agree, with {COMMANDS_PER_SEED} commands each")
    sys.exit(passed < seeds)
