"""Payloads."""

import base64
import random

MB = 1_000_000


def text(size: int) -> str:
    """Random hexadecimal digits, which compression can only halve."""
    return random.randbytes(size // 2 + 1).hex()[:size]


def blob(size: int) -> bytes:
    return text(size).encode()


def b64(data: str) -> str:
    return base64.b64encode(data.encode()).decode()
