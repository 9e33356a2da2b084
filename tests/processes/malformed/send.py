"""Sends malformed requests to every listener of one member: send.py APP HOST COUNT SEED TOKEN NAME=PORT..."""

import collections
import itertools
import random
import socket
import sys
from pathlib import Path

import dynamodb
import grpc_api
import http_api
import kafka_api
import resp
from values import mutate_bytes

Target = collections.namedtuple("Target", "root app address token")

CLIENT_PROTOCOLS = {
    "cache": [resp],
    "commit-log": [kafka_api],
    "geo-store": [http_api, grpc_api],
    "rate-limiter": [http_api, grpc_api],
}
OTHER_PROTOCOLS = {"http": [http_api], "redis": [resp], "etcd": [grpc_api], "dynamodb": [dynamodb]}
GREETINGS = [
    b"GET /status?a=b HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\nTraceparent: 00-1-2-01\r\nAuthorization: Basic YTpi\r\n\r\n{}",
    b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0\0\0\6\1\5\0\0\0\1\x82\x86\x84\x01\x01a",
    b"*2\r\n$4\r\nECHO\r\n$1\r\na\r\nECHO 'a' \"\\x00\"\r\n",
    b"\0\0\0\x0a\0\x12\0\0\0\0\0\1\0\0",
    b"\x16\x03\x01\x00\x05\x01\x00\x00\x01\x03",
]


def send_bytes(address, count, rng):
    """Mutations of the first bytes of every protocol."""
    for _ in range(count):
        try:
            with socket.create_connection(address, timeout=0.2) as connection:
                connection.sendall(mutate_bytes(rng.choice(GREETINGS), rng))
                connection.shutdown(socket.SHUT_WR)
                connection.recv(1024)
        except OSError:
            pass


def main(app, host, count, seed, token, *ports):
    rng = random.Random(seed)
    recent = collections.deque(maxlen=5)
    try:
        for name, port in (it.split("=") for it in ports):
            target = Target(Path(__file__).parents[3], app, (host, int(port)), token)
            send_bytes(target.address, int(count) // 10, rng)
            for protocol in CLIENT_PROTOCOLS.get(app, [http_api]) if name == "client" else OTHER_PROTOCOLS.get(name, []):
                served = 0
                # A Redis command takes less time than the others, and there are more kinds of them.
                total = int(count) * (10 if protocol is resp else 1)
                for request, is_served in itertools.islice(protocol.requests(target, rng), total):
                    recent.append(request)
                    served += is_served
                print(f"{app} {name} {protocol.__name__}: {served} of {total} were served", flush=True)
                assert served > 0, "no request has passed the first checks"
    except BaseException:
        print("the last requests:", *(f"{it!r:.1000}" for it in recent), sep="\n")
        raise


if __name__ == "__main__":
    main(*sys.argv[1:])
