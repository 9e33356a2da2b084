"""Clients that others wrote (redis-py) on a cluster, until standard input ends.

Each writes rising numbers to keys of its own, and remembers the last that was acknowledged. Each write is told what it replaces:
else it would hide that the one before was lost.

Again and again a line says how many writes were acknowledged so far, and for how long at most a key was without one, of those that
had one since the line before. In the end all keys are read, and the verdict is a line of JSON.

    clients.py SECONDS HOST:PORT...

Each client rests for so long between writes. A line of standard input has other addresses for those that begin anew.
"""

import json
import sys
import threading
import time

from redis.cluster import ClusterNode, RedisCluster
from redis.exceptions import RedisClusterException, RedisError

CLIENTS, KEYS = 8, 50
# After so many seconds without an acknowledgement a client begins anew, with the latest addresses.
PATIENCE = 5
REST, addresses = float(sys.argv[1]), sys.argv[2:]
# The last is how redis-py 4.3 takes it that no slot at all has a primary.
CONFUSIONS = (RedisClusterException, IndexError)
FAILURES = (RedisError, OSError, *CONFUSIONS)


def connect():
    while True:
        try:
            parts = [address.rsplit(":", 1) for address in addresses]
            nodes = [ClusterNode(host, int(port)) for host, port in parts]
            return RedisCluster(startup_nodes=nodes, socket_timeout=2, socket_connect_timeout=1)
        except FAILURES:
            time.sleep(0.02)


class Count:
    """Of acknowledged writes, and the longest time that a key was without one."""

    def __init__(self):
        self.lock, self.writes, self.last, self.longest = threading.Lock(), 0, {}, 0.0

    def add(self, key):
        with self.lock:
            now = time.monotonic()
            self.longest = max(self.longest, now - self.last.get(key, now))
            self.writes, self.last[key] = self.writes + 1, now

    def take(self):
        with self.lock:
            longest, self.longest = self.longest, 0.0
            return self.writes, longest


class Client(threading.Thread):
    def __init__(self, name):
        super().__init__(daemon=True)
        self.keys = [f"client-{name}-{key}" for key in range(KEYS)]
        self.sent, self.acknowledged = {}, {}
        self.lost, self.invented = [], []

    def run(self):
        client, number, served = connect(), 0, time.monotonic()
        while not over.is_set():
            number += 1
            key = self.keys[number % KEYS]
            self.sent[key] = number
            try:
                replaced = client.set(key, number, get=True)
            except FAILURES as failure:
                time.sleep(0.005)
                # It may know nobody any more but members that are gone, or have failed to learn who is there.
                is_lost = isinstance(failure, CONFUSIONS)
                if is_lost or time.monotonic() > served + PATIENCE:
                    client, served = connect(), time.monotonic()
                continue
            served = time.monotonic()
            self.check(key, replaced)
            self.acknowledged[key] = number
            count.add(key)
            if REST:
                time.sleep(REST)

    def check(self, key, value):
        found, acknowledged = int(value or 0), self.acknowledged.get(key, 0)
        if found < acknowledged:
            self.lost.append([key, acknowledged, found])
        if found > self.sent[key]:
            self.invented.append([key, self.sent[key], found])

    def judge(self, reader, verdict):
        verdict["keys"] += len(self.acknowledged)
        for key in self.acknowledged:
            self.check(key, reader.get(key))
        verdict["lost"] += self.lost
        verdict["invented"] += self.invented


def report():
    while not over.wait(0.05):
        print(*count.take(), flush=True)


over, count = threading.Event(), Count()
clients = [Client(name) for name in range(CLIENTS)]
reporter = threading.Thread(target=report)
for thread in [*clients, reporter]:
    thread.start()
for line in sys.stdin:
    addresses = line.split()
over.set()
for thread in [*clients, reporter]:
    thread.join()
verdict, reader = {"keys": 0, "lost": [], "invented": []}, connect()
for client in clients:
    client.judge(reader, verdict)
print(json.dumps(verdict), flush=True)
