"""gRPC requests made from `.proto` files. It frames them itself, because a library would refuse the malformed ones."""

import socket
import struct
import subprocess
import tempfile

from google.protobuf.descriptor_pb2 import FieldDescriptorProto as Field
from google.protobuf.descriptor_pb2 import FileDescriptorSet
from values import integer, mutate_bytes, text

# These make the member refuse most later requests.
SKIPPED = ("AuthEnable", "Alarm", "Import")
DATA, HEADERS, RST_STREAM, SETTINGS = 0, 1, 3, 4


def load(folder):
    """The messages by their full names, and each method's path with its request."""
    with tempfile.NamedTemporaryFile() as output:
        files = sorted(it.name for it in folder.glob("*.proto"))
        subprocess.run(["protoc", "--include_imports", f"-o{output.name}", *files], cwd=folder, check=True)
        descriptors = FileDescriptorSet.FromString(output.read())
    messages, methods = {}, []
    for file in descriptors.file:
        pending = [(f".{file.package}", it) for it in file.message_type]
        for scope, message in pending:
            messages[f"{scope}.{message.name}"] = message
            pending += [(f"{scope}.{message.name}", it) for it in message.nested_type]
        methods += [(f"/{file.package}.{it.name}/{method.name}", method.input_type) for it in file.service for method in it.method]
    return messages, [it for it in methods if not any(name in it[0] for name in SKIPPED)]


def varint(number):
    number %= 2**64
    return bytes([number]) if number < 128 else bytes([number % 128 + 128]) + varint(number >> 7)


def encode(name, messages, rng, depth=0):
    data = b""
    for field in messages[name].field:
        is_common = field.number == 1 or field.type == Field.TYPE_MESSAGE
        count = rng.randrange(4) if field.label == Field.LABEL_REPEATED else int(rng.random() < (0.85 if is_common else 0.4))
        for _ in range(count if depth < 5 else 0):
            if field.type in (Field.TYPE_MESSAGE, Field.TYPE_STRING, Field.TYPE_BYTES):
                if field.type == Field.TYPE_MESSAGE:
                    value = encode(field.type_name, messages, rng, depth + 1)
                else:
                    value = (rng.choice(["a", "b", "demo", "remote_address"]) if rng.random() < 0.8 else text(rng)[:300]).encode()
                data += varint(field.number << 3 | 2) + varint(len(value)) + value
            elif field.type == Field.TYPE_DOUBLE:
                data += varint(field.number << 3 | 1) + struct.pack("<d", float(rng.choice(["nan", "inf", "1e308", "-1", "1"])))
            else:
                data += varint(field.number << 3) + varint(rng.randrange(5) if field.type == Field.TYPE_ENUM else integer(rng, 64))
    return data


def frame(kind, flags, stream, payload):
    return len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload


def call(target, path, message):
    """Returns whether the member responded with a message."""
    headers = {":method": "POST", ":scheme": "http", ":path": path, ":authority": target.address[0], "content-type": "application/grpc"}
    block = b"".join(bytes([0, len(name)]) + name.encode() + bytes([len(value)]) + value.encode() for name, value in headers.items())
    request = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0, b"") + frame(HEADERS, 4, 1, block)
    request += frame(DATA, 1, 1, (struct.pack(">BI", 0, len(message)) + message)[:16384])
    try:
        with socket.create_connection(target.address, timeout=0.3) as connection:
            connection.sendall(request)
            responses = connection.makefile("rb")
            while len(header := responses.read(9)) == 9:
                responses.read(int.from_bytes(header[:3], "big"))
                if header[3] in (DATA, RST_STREAM) or (header[3] == HEADERS and header[4] & 1):
                    return header[3] == DATA
    except OSError:
        pass
    return False


def requests(target, rng):
    folder = {"raft-cluster": "libs/etcd-proto", "geo-store": "workloads/geo-store/core", "rate-limiter": "workloads/rate-limiter/server"}
    messages, methods = load(target.root / folder[target.app] / "proto")
    weights = [1 if "Auth" in path else 5 for path, _ in methods]
    while True:
        path, name = rng.choices(methods, weights)[0]
        message = encode(name, messages, rng)
        message = mutate_bytes(message, rng) if rng.random() < 0.05 else message
        yield (path, message), call(target, path, message)
