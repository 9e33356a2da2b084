"""Simulated RaftCluster members. They serve only `/status`, and their group is already formed."""

import asyncio
import json
import threading
import time
from contextlib import closing, suppress
from dataclasses import dataclass
from typing import Any

MEMBERS = 3
HEALTH_PORT = 7073


@dataclass
class Group:
    """The members of one resource."""

    number: int
    namespace: str
    name: str
    uid: str
    term: int = 3
    is_loaded: bool = False

    def pod(self, ordinal: int) -> str:
        return f"{self.name}-rcl-{ordinal}"

    def address(self, ordinal: int) -> str:
        high, low = divmod(self.number * MEMBERS + ordinal, 250)
        return f"127.77.{high + 1}.{low + 1}"

    def leader(self) -> int:
        return self.term % MEMBERS

    def status(self, ordinal: int) -> Any:
        # Under load the log index is the time in milliseconds, so a copy of it shows its own age.
        index = int(time.time() * 1000) if self.is_loaded else 10
        is_leader = ordinal == self.leader()
        role = "Leader" if is_leader else "Follower"
        progress = {"matchIndex": index, "caughtUp": True} if is_leader else {}
        voters = [self._voter(other) | progress for other in range(MEMBERS)]
        group = {
            "group": 1,
            "role": role,
            "term": self.term,
            "leader": _member_id(self.leader()),
            "last": index,
            "commit": index,
            "applied": index - index % 2,
            "caughtUp": True,
            "configuration": {"index": 9, "committed": True, "joint": False, "members": voters},
        }
        return {
            "schema": "quorate.dev/member-status/v1",
            "kind": "RaftCluster",
            "name": self.pod(ordinal),
            "version": "0.7.0",
            "featureLevel": 1,
            "cluster": self.uid,
            "incarnation": _member_id(ordinal),
            "state": "Running",
            "ready": True,
            "insecure": False,
            "overlapRevision": 0,
            "summary": [
                {"name": "role", "value": role},
                {"name": "term", "value": str(self.term)},
                {"name": "commit", "value": str(index), "moves": True},
                {"name": "lag", "value": str(index % 2), "moves": True},
            ],
            "groups": [group],
        }

    def _voter(self, ordinal: int) -> dict[str, Any]:
        pod = self.pod(ordinal)
        address = f"{pod}.{self.name}-rcl-peers.{self.namespace}.svc.cluster.local:7071"
        return {"id": _member_id(ordinal), "name": pod, "address": address, "part": "Voter"}


def _member_id(ordinal: int) -> str:
    return f"{ordinal + 1:016x}"


class StatusServer:
    """Serves all members from one thread, until the process ends."""

    def __init__(self) -> None:
        self._loop = asyncio.new_event_loop()
        threading.Thread(target=self._loop.run_forever, daemon=True).start()

    def listen(self, group: Group, ordinal: int) -> None:
        async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            with closing(writer), suppress(asyncio.IncompleteReadError, ConnectionError):
                while await reader.readuntil(b"\r\n\r\n"):
                    body = json.dumps(group.status(ordinal)).encode()
                    head = b"HTTP/1.1 200 OK\r\ncontent-length: %d\r\n\r\n" % len(body)
                    writer.write(head + body)

        server = asyncio.start_server(serve, group.address(ordinal), HEALTH_PORT)
        asyncio.run_coroutine_threadsafe(server, self._loop).result()
