"""Requests made from a member's OpenAPI document."""

import http.client
import json
from urllib.parse import quote

from values import integer, mutate_bytes, mutate_json, text


def send(target, method, path, body=None, headers=None):
    """Returns the status and the body, or (0, b"") if the request waits or its connection is closed."""
    connection = http.client.HTTPConnection(*target.address, timeout=10 if path == "/openapi.json" else 0.5)
    token = {"authorization": f"Bearer {target.token}"} if target.token else {}
    try:
        connection.request(method, path, body, token | (headers or {}))
        response = connection.getresponse()
        return response.status, response.read1(1 << 20) if response.chunked else response.read()
    except (OSError, http.client.HTTPException):
        return 0, b""
    finally:
        connection.close()


def generate(schema, document, rng, depth=0):
    if "$ref" in schema:
        schema = document["components"]["schemas"][schema["$ref"].rsplit("/", 1)[1]]
    examples = schema.get("examples") or ([schema["example"]] if "example" in schema else [])
    if examples and rng.random() < 0.7:
        return rng.choice(examples)
    if choices := schema.get("oneOf") or schema.get("anyOf"):
        return generate(rng.choice(choices), document, rng, depth + 1)
    if "allOf" in schema:
        parts = [generate(it, document, rng, depth + 1) for it in schema["allOf"]]
        return {name: value for part in parts if isinstance(part, dict) for name, value in part.items()}
    if "enum" in schema:
        return rng.choice(schema["enum"])
    kind = schema.get("type", "string")
    kind = kind[0] if isinstance(kind, list) else kind
    if kind == "object":
        fields = schema.get("properties", {})
        names = [it for it in fields if it in schema.get("required", []) or (depth < 4 and rng.random() < 2 / (len(fields) + 2))]
        return {name: generate(fields[name], document, rng, depth + 1) for name in names}
    if kind == "array":
        return [generate(schema.get("items") or {}, document, rng, depth + 1) for _ in range(rng.randrange(3) if depth < 4 else 0)]
    if kind in ("integer", "number"):
        return integer(rng, 32 if schema.get("format") == "int32" else 64, schema.get("minimum", -1) < 0)
    if kind == "boolean":
        return rng.random() < 0.5
    return rng.choice(["a", "b", "1", "default", "orders"]) if rng.random() < 0.6 else text(rng)


def requests(target, rng):
    status, body = send(target, "GET", "/openapi.json")
    assert status == 200, status
    # A member must not call the example's URLs, such as a job's webhook.
    document = json.loads(body.replace(b"://", b"-"))
    operations = [(path, method, it) for path, methods in document["paths"].items() for method, it in methods.items()]
    # The requests with a body have the most to parse.
    weights = [4 if "requestBody" in it else 1 for _, _, it in operations]
    while True:
        path, method, operation = rng.choices(operations, weights)[0]
        query, headers, body = [], {}, None
        for parameter in operation.get("parameters", []):
            if parameter.get("required") or rng.random() < 0.3:
                name, schema = parameter["name"], parameter.get("schema", {})
                value = parameter["example"] if "example" in parameter and rng.random() < 0.6 else generate(schema, document, rng)
                value = quote(value if isinstance(value, str) else json.dumps(value), safe="")
                if parameter["in"] == "path":
                    path = path.replace(f"{{{name}}}", value)
                elif parameter["in"] == "header":
                    headers[name] = value
                else:
                    query.append(f"{name}={value}")
        if content := operation.get("requestBody", {}).get("content"):
            headers["content-type"], media = rng.choice(list(content.items()))
            value = media["example"] if "example" in media and rng.random() < 0.5 else generate(media.get("schema", {}), document, rng)
            value = mutate_json(value, rng) if rng.random() < 0.5 else value
            body = (value if isinstance(value, str) else json.dumps(value)).encode()
            body = mutate_bytes(body, rng) if rng.random() < 0.05 else body
        path += "?" + "&".join(query)
        status, _ = send(target, method.upper(), path, body, headers)
        yield (method, path, headers, body), status in range(200, 300)
