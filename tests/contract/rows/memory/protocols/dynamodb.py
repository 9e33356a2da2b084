"""DynamoDB's JSON protocol, signed with Signature Version 4."""

import hashlib
import hmac
import time
from typing import Any

from protocols.http1 import Http, HttpConnection


class DynamoDbConnection(HttpConnection):
    def headers(self, request: Http) -> dict[str, str]:
        assert isinstance(request, DynamoDb)
        binding = self.target.binding
        now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        headers = {
            "content-type": "application/x-amz-json-1.0",
            "host": self.target.server_name,
            "x-amz-date": now,
            "x-amz-target": f"DynamoDB_20120810.{request.operation}",
        }
        names = ";".join(headers)
        canonical = "\n".join(["POST", "/", "", *(f"{name}:{value}" for name, value in headers.items()), "", names, request.digest])
        scope = f"{now[:8]}/{binding['region']}/dynamodb/aws4_request"
        signature = f"AWS4{binding['secret-access-key']}".encode()
        for part in [*scope.split("/"), f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{hashlib.sha256(canonical.encode()).hexdigest()}"]:
            signature = hmac.digest(signature, part.encode(), "sha256")
        credential = f"Credential={binding['access-key-id']}/{scope}"
        return headers | {"authorization": f"AWS4-HMAC-SHA256 {credential}, SignedHeaders={names}, Signature={signature.hex()}"}

    def is_retryable(self, status: int, body: bytes) -> bool:
        return b"#ThrottlingException" in body or b"#ServiceUnavailable" in body


class DynamoDb(Http):
    connection = DynamoDbConnection

    def __init__(self, operation: str, **fields: Any) -> None:
        super().__init__("POST /", fields)
        self.operation = operation
        self.digest = hashlib.sha256(self.body).hexdigest()
