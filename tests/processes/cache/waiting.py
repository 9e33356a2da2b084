"""Waits for a condition on a Cache."""

# mypy: disable-error-code="import-not-found,import-untyped"
import time
from collections.abc import Callable
from typing import Any

import redis


def eventually(attempt: Callable[[], Any]) -> Any:
    deadline = time.monotonic() + 90
    while True:
        try:
            result = attempt()
            if result:
                return result
        except redis.RedisError as error:
            result = error
        assert time.monotonic() < deadline, result
        time.sleep(0.02)
