"""JobQueue's listener."""

import hashlib

from loads import Largest, Listener, SlowReaders, Uploads
from protocols.http1 import Http
from target import MIB
from values import MB, blob, text

NEVER = "0 0 0 1 1 * 2200"


def spec(is_full: bool) -> dict[str, object]:
    return {}


def tasks(count: int, size: int) -> list[dict[str, object]]:
    return [{"name": f"task-{it}", "command": ["echo", text(size)]} for it in range(count)]


def cron(name: str, task_count: int, size: int = 25_000) -> Http:
    return Http(f"PUT /api/v1/crons/{name}", {"schedule": NEVER, "workflow": {"tasks": tasks(task_count, size)}})


def listeners(is_full: bool) -> list[Listener]:
    file = blob(4 * MB)
    path = f"/api/v1/files/{hashlib.sha256(file).hexdigest()}"
    streamed = "files are streamed"
    # The manual promises room for about 25,000 plain jobs. The small load has fewer, but larger ones.
    fan_out = {"name": "sleep", "items": list(range(25_000 if is_full else 2000)), "parallelism": 1, "command": ["sleep", "600"]}
    fan_out["env"] = {} if is_full else {"PADDING": text(1000)}
    http = [
        SlowReaders("listings", 2 * MB, Http("GET /api/v1/crons"), setup=lambda: [cron("large", 80)]),
        SlowReaders("watches", 2 * MB, Http("GET /api/v1/crons?watch"), 250),
        SlowReaders("files", MB, Http(f"GET {path}"), setup=lambda: [Http(f"PUT {path}", file)], stays_small=streamed),
        Uploads("cron jobs", MB, cron("upload", 40)),
        Uploads("files", MB, Http(f"PUT {path}", file), 100, stays_small=streamed),
        Largest("a request of 4 MiB", 4 * MIB, lambda: [cron("largest", 160)]),
        Largest(
            "the widest workflow", 4 * MIB, lambda: [Http("POST /api/v1/workflows", {"tasks": [fan_out]}, {"idempotency-key": "widest"})]
        ),
    ]
    return [Listener("client", "HTTP", [cron("probe", 1, 10), Http("GET /api/v1/queues")], http)]
