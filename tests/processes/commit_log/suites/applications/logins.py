"""The scenario of logins.rs, against a running `quorate up`. The issuer runs in this process, on loopback."""

import base64
import json
import os
import socket
import ssl
import struct
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import jwt
from confluent_kafka import KafkaError, KafkaException, Producer
from confluent_kafka.admin import (
    AdminClient,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialDeletion,
    UserScramCredentialUpsertion,
)
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

# The users `java` and `rdkafka` get tokens of this lifetime, and produce for longer than two of them.
SHORT_SECONDS = 15
PRODUCE_SECONDS = 35
RSA = rsa.generate_private_key(65537, 2048)
KEYS = {f"{family}{bits}": RSA for family in ("RS", "PS") for bits in (256, 384, 512)} | {
    "ES256": ec.generate_private_key(ec.SECP256R1()),
    "ES384": ec.generate_private_key(ec.SECP384R1()),
    "EdDSA": ed25519.Ed25519PrivateKey.generate(),
}
published = ["RS256"]
STARTED = time.monotonic()


def token(user, algorithm="RS256", seconds=600, audience="kafka"):
    now = int(time.time())
    claims = {"iss": "idp", "aud": audience, "sub": "1", "azp": user, "iat": now, "exp": now + seconds}
    return jwt.encode(claims, KEYS[algorithm], algorithm, headers={"kid": algorithm})


class Issuer(BaseHTTPRequestHandler):
    def do_GET(self):
        keys = [
            jwt.get_algorithm_by_name(name).to_jwk(KEYS[name].public_key(), as_dict=True) | {"kid": name, "alg": name}
            for name in published
        ]
        self.respond(200 if keys else 503, {"keys": keys})

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        user = base64.b64decode(self.headers["Authorization"].split()[1]).decode().split(":")[0]
        self.respond(200, {"access_token": token(user, seconds=600 if user == "admin" else SHORT_SECONDS)})

    def respond(self, status, document):
        body = json.dumps(document).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


def serve(context=None):
    server = ThreadingHTTPServer(("127.0.0.1", 0), Issuer)
    if context:
        server.socket = context.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"{'https' if context else 'http'}://127.0.0.1:{server.server_port}/"


def run(*command, stdin=None):
    ended = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=180, check=False)
    assert ended.returncode == 0, f"{command}: {ended.stdout}{ended.stderr}"
    return ended.stdout


def apply(kind, name, **fields):
    version = "v1" if kind == "Secret" else "quorate.dev/v1alpha1"
    run("quorate", "apply", "-f", "-", stdin=json.dumps({"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields}))


def status():
    return json.loads(run("quorate", "get", "commitlog", "demo", "-o", "json"))["status"]


def pods():
    return {it["metadata"]["uid"] for it in json.loads(run("quorate", "get", "pods", "-o", "json"))["items"]}


def wait_ready():
    run("quorate", "wait", "commitlog/demo", "--for=condition=Ready", "--timeout=170s")
    return [it.removeprefix("kafka+ssl://") for it in status()["endpoints"]["client"]]


def eventually(holds):
    deadline = time.monotonic() + 120
    while not holds():
        assert time.monotonic() < deadline, status()["conditions"]
        time.sleep(1)


def step(name):
    print(f"{time.monotonic() - STARTED:.0f} s: {name}", flush=True)


def start():
    issuer, brokers = (json.loads(Path(f"{it}.json").read_text())["stringData"] for it in ("issuer", "brokers"))
    Path("issuer.pem").write_text(issuer["tls.crt"] + issuer["tls.key"])
    Path("ca.crt").write_text(brokers["ca.crt"])
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("issuer.pem")
    apply("Secret", "issuer", stringData={"ca.crt": issuer["ca.crt"]})
    apply("Secret", "brokers", stringData=brokers)
    apply("Secret", "users", stringData={"admin": "admin-secret"})
    oauth = {"issuer": "idp", "jwksUrl": serve(context), "audience": "kafka", "principalClaim": "azp", "caSecretName": "issuer"}
    writes = [{"resource": "Topic", "name": "t", "operations": ["Write"]}]
    spec = {
        "brokers": 3,
        "tls": {"secretName": "brokers"},
        "auth": {"usersSecretName": "users", "superUsers": ["User:admin"], "oauth": oauth},
        "declaredTopics": [{"name": "t", "partitions": 1}],
        "users": [{"name": name, "acls": writes} for name in ("java", "rdkafka", "bob", "carol")],
    }
    apply("CommitLog", "demo", spec=spec)
    return wait_ready()


def java(user, tool, *arguments):
    package = "org.apache.kafka.common.security.oauthbearer"
    Path(f"{user}.properties").write_text(f"""
security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location=ca.crt
ssl.endpoint.identification.algorithm=
sasl.mechanism=OAUTHBEARER
sasl.jaas.config={package}.OAuthBearerLoginModule required;
sasl.login.callback.handler.class={package}.OAuthBearerLoginCallbackHandler
sasl.oauthbearer.token.endpoint.url={TOKEN_URL}
sasl.oauthbearer.client.credentials.client.id={user}
sasl.oauthbearer.client.credentials.client.secret=secret
sasl.login.refresh.window.factor=0.5
""")
    return run(
        *("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", f"{os.environ['KAFKA']}/*"),
        f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={TOKEN_URL}",
        f"org.apache.kafka.tools.{tool}",
        *("--bootstrap-server", ",".join(BROKERS), "--command-config", f"{user}.properties", *arguments),
    )


def rdkafka(login):
    tls = {"security.protocol": "sasl_ssl", "ssl.ca.location": "ca.crt", "ssl.endpoint.identification.algorithm": "none"}
    return {"bootstrap.servers": ",".join(BROKERS), "log_level": 0} | tls | login


def oidc(user):
    settings = {"method": "oidc", "client.id": user, "client.secret": "secret", "token.endpoint.url": TOKEN_URL}
    return {"sasl.mechanism": "OAUTHBEARER"} | {f"sasl.oauthbearer.{name}": value for name, value in settings.items()}


def bearer(text):
    return {"sasl.mechanism": "OAUTHBEARER", "oauth_cb": lambda _: (text, time.time() + 600)}


def scram(user, password, bits):
    return {"sasl.mechanism": f"SCRAM-SHA-{bits}", "sasl.username": user, "sasl.password": password}


def produce(login):
    """Returns "written", or the first error of the login or the record."""
    results = []

    def on_error(error):
        if error.code() == KafkaError._AUTHENTICATION:
            results.append(str(error))

    producer = Producer(rdkafka(login) | {"error_cb": on_error, "message.timeout.ms": 60000})
    producer.produce("t", b"a", on_delivery=lambda error, _: results.append(str(error or "written")))
    while not results:
        producer.poll(0.1)
    producer.purge()
    return results[0]


def expect(text, found):
    assert text in found, f"expected {text}, got {found}"


def java_renews_its_session():
    records = str(PRODUCE_SECONDS * 10)
    options = ("--topic", "t", "--num-records", records, "--throughput", "10", "--record-size", "10", "--print-metrics")
    printed = java("java", "ProducerPerformance", *options)
    expect(f"{records} records sent", printed)
    metrics = {it.split(":")[1]: it.split()[-1] for it in printed.splitlines() if it.startswith("producer-metrics:")}
    assert float(metrics["successful-reauthentication-total"]) >= 2, printed
    for name in ("failed-reauthentication-total", "record-error-total", "record-retry-total"):
        assert float(metrics[name]) == 0, printed


def rdkafka_renews_its_session():
    errors, statistics = [], []
    observers = {"error_cb": errors.append, "stats_cb": statistics.append, "statistics.interval.ms": 1000}
    producer = Producer(rdkafka(oidc("rdkafka")) | observers)
    for _ in range(PRODUCE_SECONDS * 10):
        producer.produce("t", b"a", on_delivery=lambda error, _: error and errors.append(error))
        producer.poll(0)
        time.sleep(0.1)
    assert producer.flush(60) == 0 and not errors, errors
    leader = [it for it in json.loads(statistics[-1])["brokers"].values() if it["toppars"]]
    assert [it["connects"] for it in leader] == [1], leader


def an_idle_session_is_closed_with_its_token():
    context = ssl.create_default_context(cafile="ca.crt")
    context.check_hostname = False
    host, port = BROKERS[0].split(":")
    with context.wrap_socket(socket.create_connection((host, int(port)), timeout=60)) as connection:
        reader = connection.makefile("rb")

        def call(api, body):
            frame = struct.pack(">hhih", api, 1, 0, 0) + body
            connection.sendall(struct.pack(">i", len(frame)) + frame)
            return reader.read(struct.unpack(">i", reader.read(4))[0])

        call(17, struct.pack(">h", 11) + b"OAUTHBEARER")
        issued = int(time.time())
        message = f"n,,\x01auth=Bearer {token('admin', seconds=SHORT_SECONDS)}\x01\x01".encode()
        (lifetime_ms,) = struct.unpack(">q", call(36, struct.pack(">i", len(message)) + message)[-8:])
        assert 0 < lifetime_ms <= SHORT_SECONDS * 1000
        assert reader.read(1) == b"" and time.time() >= issued + SHORT_SECONDS - 1


def alter(admin, change):
    try:
        admin.alter_user_scram_credentials([change])[change.user].result()
    except KafkaException as error:
        return str(error)
    return "altered"


TOKEN_URL = serve()
BROKERS = start()

step("sessions last as long as their latest token")
with ThreadPoolExecutor() as pool:
    checks = (java_renews_its_session, rdkafka_renews_its_session, an_idle_session_is_closed_with_its_token)
    for running in [pool.submit(it) for it in checks]:
        running.result()

step("claims and ACLs decide")
expect("audience is not kafka", produce(bearer(token("java", audience="other"))))
expect("has expired", produce(bearer(token("java", seconds=-5))))
expect("TOPIC_AUTHORIZATION_FAILED", produce(bearer(token("stranger"))))
expect("written", produce(scram("admin", "admin-secret", 512)))

step("new keys of every algorithm work at once")
expect("has no key", produce(bearer(token("java", "ES256"))))
published[:] = KEYS
for name in KEYS:
    expect("written", produce(bearer(token("java", name))))

step("the admin API changes users, except those of the manifest")
java("admin", "ConfigCommand", "--alter", "--user", "bob", "--add-config", "SCRAM-SHA-256=[password=b],SCRAM-SHA-512=[password=b]")
admin = AdminClient(rdkafka(oidc("admin")))
strong = ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 8192)
expect("altered", alter(admin, UserScramCredentialUpsertion("carol", strong, b"c")))
expect("manifest owns this user", alter(admin, UserScramCredentialUpsertion("admin", strong, b"a")))
as_bob = AdminClient(rdkafka(scram("bob", "b", 256)))
expect("AUTHORIZATION_FAILED", alter(as_bob, UserScramCredentialUpsertion("eve", strong, b"e")))
assert sorted(admin.describe_user_scram_credentials().result()) == ["admin", "bob", "carol"]
expect("SCRAM-SHA-512=iterations=8192", java("admin", "ConfigCommand", "--describe", "--user", "carol"))
expect("written", produce(scram("bob", "b", 256)))
expect("altered", alter(admin, UserScramCredentialDeletion("bob", ScramMechanism.SCRAM_SHA_256)))
eventually(lambda: "invalid user name or password" in produce(scram("bob", "b", 256)))

step("the keys outlast an outage, which the status reports")
published.clear()
unknown = jwt.encode({}, RSA, "RS256", headers={"kid": "next"})
refusals = []
waiting = Producer(rdkafka(bearer(unknown)) | {"error_cb": refusals.append})
waiting.produce("t", b"a")
eventually(lambda: "IssuerUnreachable" in str(status()["conditions"]))
expect("written", produce(bearer(token("java"))))
waiting.poll(0)
assert not any("has no key" in str(it) for it in refusals), refusals
waiting.purge()
del waiting, admin, as_bob
published.append("ES256")
eventually(lambda: "IssuerUnreachable" not in str(status()["conditions"]))

step("stored users survive a restart of every broker")
old_pods = pods()
run("quorate", "rollout", "restart", "commitlog/demo")
eventually(lambda: len(pods() - old_pods) == 3)
BROKERS = wait_ready()
expect("written", produce(scram("bob", "b", 512)))
expect("written", produce(scram("carol", "c", 512)))
step("done")
