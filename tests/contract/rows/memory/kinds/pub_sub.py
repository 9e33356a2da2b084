"""The load of the kinds that serve Redis Pub/Sub."""

from collections.abc import Iterator

from loads import SlowReaders
from protocols.resp import Resp
from values import blob

MESSAGE_BYTES = 500_000


def subscribers(is_full: bool) -> SlowReaders:
    """Each subscriber has its own channel, so they share no message."""
    messages = 50 if is_full else 4
    message = blob(MESSAGE_BYTES)

    def publish(channels: int) -> Iterator[Resp]:
        for _ in range(messages):
            yield Resp(*(["PUBLISH", f"channel-{it}", message] for it in range(channels)))

    size = 4 * MESSAGE_BYTES
    return SlowReaders("subscribers", size, lambda client: Resp(["SUBSCRIBE", f"channel-{client}"]), 40, publish=publish)
