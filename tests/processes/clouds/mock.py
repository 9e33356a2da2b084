"""The clouds' identity services, and moto behind a check of the tokens that they have issued.

moto also stands in for Google Cloud Storage, whose XML API follows S3's. Every token expires so
soon that a client must renew it. Deletions are denied while the file `deny-deletions` exists.
Usage: mock.py HOST PORT
"""

import base64
import collections
import datetime
import json
import logging
import os
import sys
import time
import uuid

from moto.moto_server.werkzeug_app import create_backend_app
from werkzeug import Request, Response, run_simple

POD_TOKEN = "the-token-of-the-pod"
LIFETIME = 200

s3 = create_backend_app("s3")
# Each token, with the service that has issued it.
issuers = {"static": "keys"}
tokens_of_upload = collections.defaultdict(set)


def issue(service, token=None):
    token = token or uuid.uuid4().hex
    issuers[token] = service
    return token


def aws_credentials(service):
    token = issue(service)
    end = datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=LIFETIME)
    return {"AccessKeyId": token, "SecretAccessKey": "secret", "Expiration": end.isoformat()}, f"session-{token}"


def entra_token():
    """Azurite checks these claims, but no signature."""
    now = int(time.time())
    claims = {"aud": "https://storage.azure.com", "iss": "https://sts.windows.net/tenant/"}
    claims |= {"iat": now - 60, "nbf": now - 60, "exp": now + LIFETIME, "jti": uuid.uuid4().hex}
    parts = [json.dumps({"alg": "HS256", "typ": "JWT"}), json.dumps(claims), "signature"]
    return ".".join(base64.urlsafe_b64encode(part.encode()).decode().rstrip("=") for part in parts)


def identity_response(request):
    """The body of the response, if this is a valid request to an identity service."""
    match request.path:
        case "/sts" if request.args["WebIdentityToken"] == POD_TOKEN and request.args["RoleArn"] == "role":
            fields, session = aws_credentials("web-identity")
            xml = "".join(f"<{name}>{value}</{name}>" for name, value in (fields | {"SessionToken": session}).items())
            result = "AssumeRoleWithWebIdentityResult"
            return f"<Response><{result}><Credentials>{xml}</Credentials></{result}></Response>"
        case "/pod-identity" if request.headers["Authorization"] == POD_TOKEN:
            fields, session = aws_credentials("pod-identity")
            return json.dumps(fields | {"Token": session})
        case "/computeMetadata/v1/instance/service-accounts/default/token" if "Metadata-Flavor" in request.headers:
            return json.dumps({"access_token": issue("gke"), "expires_in": LIFETIME})
        case "/tenant/oauth2/v2.0/token" if request.form["client_assertion"] == POD_TOKEN:
            return json.dumps({"access_token": issue("entra", entra_token()), "expires_in": LIFETIME})
        case "/report":
            renewed = {issuers[min(tokens)] for tokens in tokens_of_upload.values() if len(tokens) > 1}
            return json.dumps({"issued": collections.Counter(issuers.values()), "renewedInUpload": sorted(renewed)})
    return None


def presented_token(request):
    scheme, _, value = request.headers.get("Authorization", "").partition(" ")
    if scheme == "Bearer":
        # With a service account's key, the client signs a JWT itself.
        return "static" if value.count(".") == 2 else value
    key_id = value.removeprefix("Credential=").partition("/")[0]
    has_session = key_id == "static" or request.headers.get("X-Amz-Security-Token") == f"session-{key_id}"
    return key_id if has_session else None


def application(environ, start_response):
    request = Request(environ)
    if body := identity_response(request):
        return Response(body)(environ, start_response)
    token = presented_token(request)
    if token not in issuers:
        return Response("unknown credentials", 403)(environ, start_response)
    if request.method == "DELETE" and os.path.exists("deny-deletions"):
        return Response(f"{token} may not delete", 403)(environ, start_response)
    if "uploadId" in request.args:
        tokens_of_upload[request.args["uploadId"]].add(token)
    # moto takes a request without AWS's header as anonymous.
    environ["HTTP_AUTHORIZATION"] = "AWS4-HMAC-SHA256 Credential=static/20260101/us-east-1/s3/aws4_request"
    return s3(environ, start_response)


logging.getLogger("werkzeug").setLevel(logging.ERROR)
run_simple(sys.argv[1], int(sys.argv[2]), application, threaded=True)
