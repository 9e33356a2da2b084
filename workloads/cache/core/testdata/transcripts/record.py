#!/usr/bin/env python3
"""Usage: record.py REDIS_SERVER FILE...

Writes Redis's replies into the `=>` lines of transcripts. Each scenario gets its own server on a Unix socket.
"""
import contextlib
import pathlib
import re
import select
import socket
import subprocess
import sys
import tempfile
import time

ESCAPES = {9: r"\t", 10: r"\n", 13: r"\r", 34: r"\"", 39: r"\'", 92: r"\\"}


def split_words(line):
    for quoted, word in re.findall(r'"([^"]*)"|(\S+)', line):
        if word.startswith("1.."):
            yield from map(str, range(1, int(word[3:]) + 1))
        elif "^" in word:
            text, count = word.split("^")
            yield text * int(count)
        else:
            yield word or quoted.replace(r"\n", "\n")


class Client:
    def __init__(self, path):
        self.socket = socket.socket(socket.AF_UNIX)
        while self.socket.connect_ex(path):
            time.sleep(0.01)
        self.input = self.socket.makefile("rb", buffering=0)

    def send(self, line):
        words = [word.encode() for word in split_words(line)]
        self.socket.sendall(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(it), it) for it in words))

    def call(self, line):
        self.send(line)
        return self.read()

    def close(self):
        self.input.close()
        self.socket.close()

    def read(self):
        line = self.input.readline().decode().rstrip()
        if not line:
            self.close()
            return "(Close)"
        kind, length = line[0], line[1:]
        if kind not in "$=*~>%" or not length.isdigit():
            return line
        if kind in "$=":
            data = self.socket.recv(int(length) + 2, socket.MSG_WAITALL)[:-2]
            text = "".join(ESCAPES.get(it, chr(it) if 32 <= it < 127 else f"\\x{it:02x}") for it in data)
            return f'{kind.strip("$")}"{text}"'
        items = [self.read() for _ in range(int(length) * (2 if kind == "%" else 1))]
        return f'{kind.strip("*")}[{" ".join(items)}]'

    def drain(self):
        while not self.input.closed and select.select([self.socket], [], [], 0)[0]:
            yield self.read()


@contextlib.contextmanager
def start_redis():
    with tempfile.TemporaryDirectory() as directory:
        path = f"{directory}/socket"
        command = [sys.argv[1], "--port", "0", "--unixsocket", path, "--save", "", "--hz", "500"]
        with subprocess.Popen(command, cwd=directory, stdout=subprocess.DEVNULL) as server:
            try:
                while (control := Client(path)).call("client id") != ":9":
                    control.close()
                yield control, {name: Client(path) for name in "abcd"}
            finally:
                server.kill()


def step(control, clients, line):
    sender, request = re.fullmatch(r"(?:([a-d]): )?(.*)", line).groups("a")
    text = []
    match request.split():
        case ["@sleep", millis]:
            time.sleep(int(millis) / 1000 + 0.05)
            return ""
        case ["@disconnect"]:
            clients[sender].close()
        case ["@info", *names]:
            fields = dict(it.split(":", 1) for it in control.call("info all").split(r"\r\n") if ":" in it)
            text = [fields.get(name, "none") for name in names]
        case _ if not request.startswith("@"):
            clients[sender].send(request)
    # Waits for Redis's event loop, with a command that MONITOR does not show.
    for _ in range(4):
        control.call("slowlog len")
    text += clients[sender].drain()
    for name, client in clients.items():
        if received := list(client.drain()):
            text += [f"| {name}:", *received]
    return " ".join(text)


def record(scenario):
    if " =>" not in scenario:
        return scenario
    lines = scenario.split("\n")
    with start_redis() as (control, clients):
        for at, line in enumerate(lines):
            if line and not line.startswith("#"):
                request, arrow, expected = re.fullmatch(r"(.*?)(?: ([=~]>) ?(.*))?", line).groups("")
                actual = step(control, clients, request)
                if arrow == "=>" and not re.fullmatch(re.escape(expected).replace("…", ".*"), actual):
                    lines[at] = f"{request} => {actual}".rstrip()
    return "\n".join(lines)


for file in map(pathlib.Path, sys.argv[2:]):
    file.write_text("".join(map(record, re.split(r"(?m)^(?=## )", file.read_text()))))
