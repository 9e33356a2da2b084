"""Runs schemathesis against one member. Usage: fuzz.py DOCUMENT_URL [SCHEMATHESIS_FLAG...]"""

import sys

import schemathesis
from schemathesis import cli

CHECKS = [
    "not_a_server_error",
    "status_code_conformance",
    "content_type_conformance",
    "response_headers_conformance",
    "response_schema_conformance",
]

# The documents describe a protobuf body as raw bytes.
schemathesis.serializer.alias("application/x-protobuf", "application/octet-stream")


def disarm(value):
    """Makes every job in a body run `true`, without an image or a generated environment."""
    if isinstance(value, list):
        return [disarm(item) for item in value]
    if not isinstance(value, dict):
        return value
    value = {name: disarm(item) for name, item in value.items() if name not in ("env", "image")}
    if "command" in value:
        value["command"] = ["true"]
    # serde also reads a nested struct from an array, in which a command has no field name.
    if isinstance(value.get("job"), list):
        value["job"] = []
    return value


@schemathesis.hook
def before_call(context, case, kwargs):
    case.body = disarm(case.body)
    if isinstance(case.body, (str, bytes)) and "command" in repr(case.body):
        case.body = case.body[:0]
    # These responses have no end.
    for name in ("watch", "follow"):
        if case.query and name in case.query:
            del case.query[name]
    # Only the member under test is contacted, and a redirect is checked like any response.
    kwargs["allow_redirects"] = False


if __name__ == "__main__":
    cli.schemathesis(
        [
            "run",
            f"--checks={','.join(CHECKS)}",
            "--exclude-path-regex=/watch$",
            "--request-timeout=60",
            "--suppress-health-check=all",
            "--no-color",
            *sys.argv[1:],
        ]
    )
