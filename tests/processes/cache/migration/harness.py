"""Starts Redis servers, resources and imports. `CLEANUP` ends them."""

import contextlib
import itertools
import json
import os
import signal
import socket
import subprocess
import sys
import tempfile
from pathlib import Path

import redis

sys.path.append(str(Path(__file__).parent.parent))
from waiting import eventually

CLEANUP = contextlib.ExitStack()
HOSTS = (f"127.0.79.{n}" for n in itertools.count(1))
NAMESPACE = os.environ.get("KUBERNETES_NAMESPACE")
QUORATE = ["quorate", "-n", NAMESPACE, "-k"] if NAMESPACE else ["quorate"]


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False, **options)
    assert done.returncode == 0, done
    return done.stdout


def spawn(*command, **options):
    process = subprocess.Popen(command, stdin=subprocess.DEVNULL, **options)
    CLEANUP.callback(process.wait)
    CLEANUP.callback(process.kill)
    return process


def folder():
    return Path(CLEANUP.enter_context(tempfile.TemporaryDirectory(dir="."))).resolve()


def get(resource, path):
    client = ["kubectl", "-n", NAMESPACE] if NAMESPACE else QUORATE
    return run(*client, "get", resource, "-o", "jsonpath={" + path + "}").strip()


def create(kind, name, spec):
    manifest = {"apiVersion": "quorate.dev/v1alpha1", "kind": kind, "metadata": {"name": name}}
    resource = f"{kind.lower()}/{name}"
    run(*QUORATE, "apply", "-f", "-", input=json.dumps(manifest | {"spec": spec}))
    CLEANUP.callback(run, *QUORATE, "delete", resource)
    wait_ready(resource)
    return resource


def wait_ready(resource):
    run(*QUORATE, "wait", resource, "--for=condition=Ready", "--timeout=180s")


class Server:
    """`version` names a folder in $SERVERS. Without one, it is Debian's Redis."""

    def __init__(self, version, *options, directory=None, host=None):
        self.host = host or next(HOSTS)
        self.url = f"redis://{self.host}:6379"
        self.directory = directory or folder()
        # Debian's redis-check-rdb is also the server, selected by argv[0].
        program = "redis-check-rdb"
        if version:
            program = f"{os.environ['SERVERS']}/{version}/bin/redis-server"
        settings = f"""--bind {self.host} --cluster-announce-ip {self.host} --logfile log
            --repl-diskless-sync-delay 0 --sanitize-dump-payload yes""".split()
        command = ["redis-server", "--save", "", *settings, *options]
        self.process = spawn(*command, executable=program, cwd=self.directory)
        eventually(self.is_listening)
        self.client = redis.from_url(self.url, protocol=2)
        eventually(self.client.ping)

    def is_listening(self):
        assert self.process.poll() is None, (self.directory / "log").read_text()
        with socket.socket() as probe:
            return probe.connect_ex((self.host, 6379)) == 0


def export(resource, version):
    """Returns a new server with the resource's keys."""
    directory = folder()
    run(*QUORATE, "connect", resource, "--", "redis-cli", "--rdb", directory / "dump.rdb")
    return Server(version, directory=directory)


class Import:
    def __init__(self, *arguments, password="", verb="import"):
        self.log = folder() / "log"
        environment = os.environ | {"REDISCLI_AUTH": password}
        with self.log.open("w") as log:
            command = [*QUORATE, "cache", verb, *arguments]
            self.process = spawn(*command, stderr=log, env=environment)

    def wait_for(self, text, times=1):
        def has_printed():
            assert self.process.poll() is None, self.log.read_text()
            return self.log.read_text().count(text) >= times

        eventually(has_printed)

    @contextlib.contextmanager
    def paused(self):
        self.process.send_signal(signal.SIGSTOP)
        yield
        self.process.send_signal(signal.SIGCONT)

    def finish(self):
        self.process.send_signal(signal.SIGINT)
        return self.output()

    def output(self, code=0):
        assert self.process.wait(180) == code, self.log.read_text()
        return self.log.read_text()


def compare(*arguments, code=0):
    return Import(*arguments, verb="compare").output(code)
