//! Tests admission through a real Envoy, configured by `quorate envoy`. The test plays the
//! upstream, so it decides when each request ends.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};

use anyhow::{Context, Result, ensure};
use quorate_kind_clients::rate_limiter::Envoy;
use quorate_testkit::Up;
use quorate_testkit::rate_limiter::envoy;
use serde_json::{Value, json};

use super::{CLIENT, DEADLINE, KIND, call, start};
use crate::test_lock::lock_machine;

const EXAMPLE: &str = include_str!("../../../examples/rate-limiter/backpressure.yaml");
const OK: &[u8] = b"HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";

/// An Envoy and its upstream.
struct Gateway<'a> {
    up: &'a Up,
    envoy: Envoy,
    upstream: TcpListener,
}

impl<'a> Gateway<'a> {
    fn start(up: &'a Up, flags: &[&str]) -> Result<Self> {
        let upstream = TcpListener::bind("127.0.0.1:0")?;
        upstream.set_nonblocking(true)?;
        let address = upstream.local_addr()?.to_string();
        let arguments = [
            "envoy",
            "ratelimiter/demo",
            "--listen=127.0.0.1:0",
            "--upstream",
            &address,
        ];
        let config = serde_saphyr::from_str(&up.run(&[&arguments, flags].concat())?)?;
        let mut command = envoy()?;
        command.env("QUORATE_PASSWORD", CLIENT);
        let envoy = tokio::runtime::Runtime::new()?.block_on(Envoy::start(command, config))?;
        Ok(Self {
            up,
            envoy,
            upstream,
        })
    }

    /// Sends a request. Each header ends with CRLF.
    fn send(&self, path: &str, headers: &str) -> Result<TcpStream> {
        let mut client = TcpStream::connect(self.envoy.address)?;
        client
            .write_all(format!("GET {path} HTTP/1.1\r\nhost: shop\r\n{headers}\r\n").as_bytes())?;
        Ok(client)
    }

    /// The next request that reaches the upstream, which must have this path.
    fn accept(&self, path: &str) -> Result<(TcpStream, String)> {
        let mut accepted = None;
        self.up
            .wait(&format!("{path} reaches the upstream"), DEADLINE, || {
                accepted = Some(self.upstream.accept()?.0);
                Ok(true)
            })?;
        let stream = accepted.context("no connection")?;
        let head = expect(&stream, &format!("GET {path} "))?;
        Ok((stream, head))
    }

    fn wait_for(&self, in_flight: usize, queued: usize) -> Result<()> {
        let url = self.up.endpoints(KIND, "demo")?.remove(0);
        self.up.wait(
            &format!("{in_flight} in flight and {queued} queued"),
            DEADLINE,
            || {
                let (_, body) = call(&url, CLIENT, "GET services", &Value::Null)?;
                let service = &body["services"][0];
                ensure!(
                    service["inFlight"] == in_flight && service["queued"] == queued,
                    "{body}"
                );
                Ok(true)
            },
        )
    }
}

/// Reads the head of a message, which must contain `text`.
pub(super) fn expect(mut stream: &TcpStream, text: &str) -> Result<String> {
    stream.set_read_timeout(Some(DEADLINE))?;
    let (mut head, mut byte) = (String::new(), [0]);
    while !head.ends_with("\r\n\r\n") {
        stream
            .read_exact(&mut byte)
            .with_context(|| format!("waiting for {text}"))?;
        head.push(byte[0].into());
    }
    ensure!(head.contains(text), "no {text:?} in {head}");
    Ok(head)
}

#[test]
fn envoy_queues_by_priority_and_no_permit_leaks() -> Result<()> {
    quorate_requirements::require!(PIP);
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let service = json!({
        "name": "shop", "degrade": true, "tenants": { "key": "x-tenant" },
        "concurrency": { "min": 1, "max": 1 }, "queue": { "maxLength": 3, "timeoutMs": 600_000 },
        "priorities": [
            { "name": "gold", "when": [{ "key": "x-plan", "value": "gold" }] },
            { "name": "pay", "when": [{ "key": "path", "prefix": "/pay" }, { "key": "remote_address", "network": "127.0.0.0/8" }] },
        ],
    });
    let rule =
        json!({ "name": "closed", "when": [{ "key": "path", "value": "/closed" }], "limit": 0 });
    let spec = json!({ "rules": [rule], "backpressure": { "services": [service] } });
    let up = start(folder.path(), &spec)?;
    let gateway = Gateway::start(&up, &["--stream-prefix=/events", "--keep-slashes"])?;
    let trusting = Gateway::start(&up, &["--trust-header=x-plan", "--fail=closed"])?;
    // An incomplete upload takes no permit.
    let _upload = gateway.send("/upload", "content-length: 9\r\n")?;
    expect(&gateway.send("/closed?a=b", "")?, " 429 ")?;

    // The only permit is held until the body ends.
    let forged = "x-plan: gold\r\nx-tenant: other\r\nx-quorate-degrade: 1\r\npath: /pay\r\n";
    let first = gateway.send("/first", forged)?;
    let (mut slow, head) = gateway.accept("/first")?;
    ensure!(
        ["x-plan", "x-tenant", "x-quorate"]
            .iter()
            .all(|it| !head.contains(it)),
        "{head}"
    );
    slow.write_all(
        b"HTTP/1.1 200 OK\r\nconnection: close\r\nx-quorate-load: 1\r\ncontent-length: 2\r\n\r\na",
    )?;
    ensure!(!expect(&first, " 200 ")?.contains("x-quorate-load"));
    let upgrade = "connection: upgrade\r\nupgrade: websocket\r\n";
    let _stream = (
        gateway.send("/events//a", upgrade)?,
        gateway.accept("/events//a")?,
    );
    let cancelled = gateway.send("/pay/gone", "")?;
    gateway.wait_for(1, 1)?;
    drop(cancelled);
    gateway.wait_for(1, 0)?;

    let low = gateway.send("/pay/../low", forged)?;
    gateway.wait_for(1, 1)?;
    let (pay, gold) = (gateway.send("/pay", "")?, trusting.send("/gold", forged)?);
    gateway.wait_for(1, 3)?;
    let shed = expect(&gateway.send("/low", "")?, " 503 ")?;
    ensure!(
        shed.contains("retry-after: ") && shed.contains("x-quorate-shed-reason: queue-full"),
        "{shed}"
    );

    slow.write_all(b"b")?;
    let (mut upstream, head) = trusting.accept("/gold")?;
    ensure!(head.contains("x-quorate-degrade"), "{head}");
    upstream.write_all(OK)?;
    expect(&gold, " 200 ")?;
    // A permit also ends when the upstream resets, the client leaves or Envoy dies.
    drop(gateway.accept("/pay")?);
    expect(&pay, " 503 ")?;
    let _unanswered = gateway.accept("/low")?;
    drop(low);
    let _orphan = (trusting.send("/orphan", "")?, trusting.accept("/orphan")?);
    gateway.wait_for(1, 0)?;
    drop(trusting);
    gateway.wait_for(0, 0)
}

#[test]
#[ignore = "a cluster and two Envoys: make soak PART=processes/rate-limiter"]
fn the_example_works_with_tls_and_a_password_and_fails_open_or_closed() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let mut spec = serde_saphyr::from_str::<Value>(EXAMPLE)?["spec"].take();
    spec["tls"] = json!({ "issuer": "Operator" });
    spec["auth"] = json!({ "secretName": CLIENT });
    let up = start(folder.path(), &spec)?;
    let (open, closed) = (
        Gateway::start(&up, &[])?,
        Gateway::start(&up, &["--fail=closed"])?,
    );
    let passes = |gateway: &Gateway<'_>| {
        let client = gateway.send("/checkout", "")?;
        gateway.accept("/checkout")?.0.write_all(OK)?;
        expect(&client, " 200 ").map(drop)
    };
    (0..3).try_for_each(|_| passes(&closed))?;
    up.while_killed(&up.members()?, DEADLINE, || {
        expect(&closed.send("/checkout", "")?, " 500 ")?;
        passes(&open)
    })
}
