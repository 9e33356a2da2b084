"""Runs redis-py clients against a cluster until standard input ends.

Each client writes increasing numbers to its own keys, and remembers the last acknowledged one. Each write returns the value that it
replaces, because it would otherwise hide the loss of the previous write.

Progress lines give the number of acknowledged writes so far, and the longest gap between two writes of a key that was written since
the previous line. At the end all keys are read, and the result is printed as one line of JSON.

    clients.py SECONDS HOST:PORT...

SECONDS is each client's pause between writes. A line on standard input replaces the addresses used for reconnecting.
REDIS_CA_FILE turns TLS on, and REDIS_PASSWORD the login.
"""

import json
import math
import os
import sys
import threading
import time

from redis.cluster import ClusterNode, RedisCluster
from redis.exceptions import RedisClusterException, RedisError

CLIENTS, MAX_KEYS = 8, 50
# A key waits while its client writes all others, twice if its write fails. That counts as time without writes, so slow clients
# have only as many keys as they write in this many seconds.
MAX_ROUND = 1.5
# A client reconnects with the latest addresses after this many seconds without an acknowledgement.
RECONNECT_AFTER = 5
PAUSE, addresses = float(sys.argv[1]), sys.argv[2:]
KEYS = min(MAX_KEYS, math.ceil(MAX_ROUND / PAUSE)) if PAUSE else MAX_KEYS
FAILURES = (RedisError, OSError, RedisClusterException)
OPTIONS = {"socket_timeout": 2, "socket_connect_timeout": 1, "password": os.getenv("REDIS_PASSWORD")}
if ca_file := os.getenv("REDIS_CA_FILE"):
    # Each connection loads the default CAs, which is slow with the system's. Certificates lack the pods' IP addresses.
    os.environ["SSL_CERT_FILE"] = ca_file
    OPTIONS |= {"ssl": True, "ssl_check_hostname": False}


def connect():
    while True:
        try:
            parts = [address.rsplit(":", 1) for address in addresses]
            nodes = [ClusterNode(host, int(port)) for host, port in parts]
            return RedisCluster(startup_nodes=nodes, **OPTIONS)
        except FAILURES:
            time.sleep(0.02)


class Count:
    """Tracks acknowledged writes, and the longest time that a key was without one."""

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
                # The client may know only members that are gone, or its discovery may have failed.
                is_lost = isinstance(failure, RedisClusterException)
                if is_lost or time.monotonic() > served + RECONNECT_AFTER:
                    client, served = connect(), time.monotonic()
                continue
            served = time.monotonic()
            self.check(key, replaced)
            self.acknowledged[key] = number
            count.add(key)
            if PAUSE:
                time.sleep(PAUSE)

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
