"""StreamProcessor's listener. Its largest operation is a backlog in its source topic."""

import json
from collections.abc import Callable

from loads import Largest, Listener, SlowReaders, Uploads
from protocols.base import Request
from protocols.http1 import Http
from protocols.kafka import batch, create_partitions, produce
from target import Target, wait
from values import MB, blob, text


def spec(is_full: bool) -> dict[str, object]:
    return {}


def to_broker(request: Request) -> Callable[[Target], object]:
    def send(target: Target) -> None:
        assert target.dependency
        target.dependency.call("client", request)

    return send


def row(key: str, payload: str, padding: str = "") -> tuple[bytes, bytes]:
    return key.encode(), json.dumps({"id": key, "payload": payload, "padding": padding}).encode()


def lookup(key: str) -> Http:
    return Http(f"GET /v1/state/results.aggregate?key={key}")


def processed(key: str, payload: str) -> Callable[[Target], object]:
    return lambda target: wait(f"the job has processed {key}", lambda: payload.encode() in target.call("client", lookup(key)))


def listeners(is_full: bool) -> list[Listener]:
    payload = text(900_000)
    partitions, records = (48, 900) if is_full else (12, 300)
    padding = "a log line " * 900

    def backlog() -> list[Callable[[Target], object]]:
        keys = [f"key-{it}" for it in range(partitions)]
        batches = [batch([row(it, "first", padding)] * records + [row(it, "last")], is_compressed=True) for it in keys]
        return [
            to_broker(create_partitions("entries", partitions)),
            to_broker(produce("entries", batches)),
            *(processed(it, "last") for it in keys),
        ]

    def store() -> list[Callable[[Target], object]]:
        return [to_broker(produce("entries", [batch([row("large", payload)])])), processed("large", payload)]

    http = [
        SlowReaders("state lookups", len(payload), lookup("large"), setup=store),
        Uploads("ignored bodies", MB, Http("POST /v1/rebalance", blob(MB)), stays_small="no route reads a body"),
        Largest("a backlog of compressed batches", records * len(padding), backlog),
    ]
    return [Listener("client", "HTTP", [lookup("first")], http)]
