"""CommitLog's listeners."""

from collections.abc import Callable

from loads import Largest, Listener, SlowReaders, Uploads
from protocols.http1 import Http
from protocols.kafka import batch, fetch, produce
from target import MIB, Target
from values import MB, blob, text


def spec(is_full: bool) -> dict[str, object]:
    return {}


def create_topic(name: str) -> Callable[[Target], object]:
    return lambda target: target.call("http", Http("POST /topics", {"name": name, "partitions": 16}))


def post(topic: str, size: int, records: int = 1) -> Http:
    return Http(f"POST /topics/{topic}/records", {"partition": 0, "records": [{"value": text(size)}] * records})


def listeners(is_full: bool) -> list[Listener]:
    large = batch([(b"", blob(50_000))] * 20)
    expanded = 120 if is_full else 8
    expanding = batch([(b"", bytes(MB))] * expanded, is_compressed=True)
    fetched = 16 * MIB if is_full else 4 * MIB
    setup = [create_topic("large"), produce("large", [large] * 16), create_topic("compressed"), produce("compressed", [expanding] * 4)]
    kafka = [
        SlowReaders("fetches", fetched, fetch("large", 16, fetched)),
        Uploads("requests of 1 MB", MB, produce("large", [large])),
        Largest("a request of 16 MiB", 16 * MIB, lambda: [produce("large", [large] * 16), fetch("large", 16, 16 * MIB)]),
    ]
    if is_full:
        kafka.append(Uploads("requests of 10 MB", 10 * MB, produce("large", [large] * 10), 100))
    http = [
        SlowReaders("records", MIB, Http("GET /topics/large/records?limit=1000")),
        SlowReaders("polls", MIB, lambda client: Http(f"POST /groups/group-{client}/poll", {"topics": ["large"], "waitMs": 10_000}), 200),
        Uploads("records", MB, post("large", MB), 400),
        Largest("compressed batches", expanded * MB, lambda: [Http("GET /topics/compressed/records")]),
        Largest("50,000 records", MIB, lambda: [post("large", 7, 50_000)]),
    ]
    return [
        Listener(
            "client", "Kafka", [produce("entries", [batch([(b"probe", blob(4000))])]), fetch("entries", 1, 1024)], kafka, lambda: setup
        ),
        Listener("http", "HTTP", [post("entries", 100), Http("GET /topics/entries/records?limit=1")], http),
    ]
