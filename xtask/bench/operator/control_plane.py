"""The minimal test cluster: etcd, the API server and the StatefulSet controller."""

import http.client
import json
import os
import re
import ssl
import subprocess
import tempfile
import threading
import time
from base64 import b64decode
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

CRDS = Path(__file__).resolve().parents[3] / "crds"
# Against hangs, in seconds.
DEADLINE = 300


class Api:
    """A client of the API server, with one connection per thread."""

    def __init__(self, kubeconfig: str, config: Any) -> None:
        cluster, user = config["clusters"][0]["cluster"], config["users"][0]["user"]
        self.kubeconfig = kubeconfig
        self._host = cluster["server"].removeprefix("https://")
        self._local = threading.local()
        self._tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        authority = b64decode(cluster["certificate-authority-data"])
        self._tls.load_verify_locations(cadata=authority.decode())
        with tempfile.NamedTemporaryFile(buffering=0) as identity:
            identity.write(b64decode(user["client-certificate-data"]))
            identity.write(b64decode(user["client-key-data"]))
            self._tls.load_cert_chain(identity.name)

    def create(self, path: str, body: Any) -> Any:
        return json.loads(self._write("POST", path, "application/json", body))

    def patch_status(self, path: str, status: Any) -> None:
        self._write("PATCH", f"{path}/status", "application/merge-patch+json", {"status": status})

    def items(self, path: str) -> Any:
        with closing(self._connect()) as connection:
            connection.request("GET", path)
            return json.load(_checked(connection, path))["items"]

    def watch(self, path: str, selector: str) -> Iterator[Any]:
        """The selected objects, and then each new version of them."""
        query = f"watch=1&resourceVersion=0&timeoutSeconds={DEADLINE}&{selector}"
        last = None
        with closing(self._connect()) as connection:
            connection.request("GET", f"{path}?{query}")
            for line in _checked(connection, path):
                last = json.loads(line)["object"]
                yield last
        raise TimeoutError(f"{path}?{selector}: {last and last.get('status')}")

    def _write(self, method: str, path: str, content_type: str, body: Any) -> bytes:
        # The API server closes a connection that was idle for 90 s.
        if time.monotonic() >= getattr(self._local, "reconnect_at", 0):
            self._local.connection = self._connect()
        self._local.reconnect_at = time.monotonic() + 60
        connection = self._local.connection
        connection.request(method, path, json.dumps(body), {"Content-Type": content_type})
        return _checked(connection, path).read()

    def _connect(self) -> http.client.HTTPSConnection:
        return http.client.HTTPSConnection(self._host, context=self._tls, timeout=2 * DEADLINE)


def _checked(connection: http.client.HTTPSConnection, path: str) -> http.client.HTTPResponse:
    response = connection.getresponse()
    if response.status >= 300:
        raise RuntimeError(f"{path}: {response.read().decode()}")
    return response


@contextmanager
def control_plane(xtask: list[str]) -> Iterator[Api]:
    """Starts a cluster with Quorate's CRDs, and takes it down afterwards."""
    # With Go's default, the API server spends much of the setup on garbage collection.
    env = os.environ | {"GOGC": "400", "GOMEMLIMIT": "4GiB"}
    printed = subprocess.check_output([*xtask, "cluster", "up", "--minimal"], text=True, env=env)
    try:
        exports = dict(re.findall(r"^export (\w+)=(.*)$", printed, re.MULTILINE))

        def kubectl(*arguments: str) -> bytes:
            return subprocess.check_output(["kubectl", *arguments], env=os.environ | exports)

        kubectl("create", "-f", str(CRDS))
        kubectl("wait", "--for=jsonpath={.status.acceptedNames.singular}", "-f", str(CRDS))
        # This wait alone would fail on a CRD that has no conditions yet.
        kubectl("wait", "--for=condition=Established", "-f", str(CRDS))
        config = json.loads(kubectl("config", "view", "--flatten", "-o", "json"))
        yield Api(exports["KUBECONFIG"], config)
    finally:
        subprocess.run([*xtask, "cluster", "down"], check=True)
