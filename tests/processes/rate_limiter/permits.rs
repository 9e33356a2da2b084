//! Tests HTTP permits, the circuit breaker and the load signals on a cluster.

use std::io::Write;
use std::net::TcpListener;

use anyhow::{Context, Result, ensure};
use quorate_testkit::Up;
use serde_json::{Value, json};

use super::backpressure::expect;
use super::{CLIENT, DEADLINE, KIND, call, limit, start};
use crate::test_lock::lock_machine;

fn acquire(url: &str, service: &str) -> Result<Value> {
    let (status, body) = call(url, CLIENT, "POST permits", &json!({ "service": service }))?;
    ensure!(status == 200, "{status}: {body}");
    Ok(body)
}

fn release(url: &str, permit: &Value, result: &Value) -> Result<()> {
    let route = format!(
        "POST permits/{}/release",
        permit["id"].as_str().context("no ID")?
    );
    let (status, body) = call(url, CLIENT, &route, result)?;
    ensure!(status < 300, "{status}: {body}");
    Ok(())
}

fn is_shed(url: &str, service: &str, reason: &str) -> bool {
    acquire(url, service).is_err_and(|error| error.to_string().contains(reason))
}

fn wait_for_permit(up: &Up, url: &str, service: &str) -> Result<Value> {
    let mut permit = Value::Null;
    up.wait(&format!("a permit for {service}"), DEADLINE, || {
        permit = acquire(url, service)?;
        Ok(true)
    })?;
    Ok(permit)
}

#[test]
fn members_share_one_limit_one_breaker_and_the_signals() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let prometheus = TcpListener::bind("127.0.0.1:0")?;
    prometheus.set_nonblocking(true)?;
    let url = format!("http://{}", prometheus.local_addr()?);
    let one = json!({ "min": 1, "max": 1 });
    let services = json!([
        { "name": "single", "concurrency": one, "onPartition": "Deny", "queue": { "timeoutMs": 300 }, "leaseSeconds": 3600 },
        { "name": "shadow", "concurrency": one, "mode": "Shadow" },
        { "name": "failing", "circuitBreaker": { "minRequests": 3, "openMs": 600_000 } },
        { "name": "loaded" },
        { "name": "lagging", "prometheus": { "url": url, "query": "lag", "target": 10, "intervalSeconds": 1 } },
    ]);
    let rules = ["loaded", "lagging"]
        .map(|name| json!({ "name": name, "by": [name], "limit": 1000, "scaleWith": name }));
    let spec = json!({ "mode": "Cluster", "replicas": 3, "rules": rules, "backpressure": { "services": services } });
    let up = start(folder.path(), &spec)?;
    let urls = up.endpoints(KIND, "demo")?;

    // Any member takes a release or a renewal, as behind a load balancer.
    let permit = wait_for_permit(&up, &urls[0], "single")?;
    ensure!(is_shed(&urls[1], "single", "503"));
    release(&urls[2], &permit, &json!({ "outcome": "success" }))?;
    let permit = wait_for_permit(&up, &urls[1], "single")?;
    let renew = format!(
        "POST permits/{}/renew",
        permit["id"].as_str().context("no ID")?
    );
    call(&urls[0], CLIENT, &renew, &json!({ "leaseMs": 100 }))?;
    wait_for_permit(&up, &urls[2], "single").context("the lease does not expire")?;
    (0..5).try_for_each(|_| acquire(&urls[0], "shadow").map(drop))?;

    up.wait(
        "failures on one member open the breaker",
        DEADLINE,
        || match acquire(&urls[0], "failing") {
            Ok(permit) => {
                release(&urls[0], &permit, &json!({ "outcome": "failure" })).map(|()| false)
            }
            Err(error) => Ok(error.to_string().contains("circuit-open")),
        },
    )?;
    up.wait("it opens on another", DEADLINE, || {
        Ok(is_shed(&urls[1], "failing", "circuit-open"))
    })?;

    ensure!(limit(&urls[1], "loaded", "a")? == 1000 && limit(&urls[1], "lagging", "a")? == 1000);
    up.wait("both signals scale their rules down", DEADLINE, || {
        release(&urls[0], &acquire(&urls[0], "loaded")?, &json!({ "outcome": "success", "load": 100 }))?;
        while let Ok((mut stream, _)) = prometheus.accept() {
            expect(&stream, "/api/v1/query")?;
            let body = json!({ "status": "success", "data": { "resultType": "vector", "result": [{ "value": [0, "99"] }] } });
            write!(stream, "HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n{body}")?;
        }
        Ok(limit(&urls[1], "loaded", "a")? < 1000 && limit(&urls[1], "lagging", "a")? < 1000)
    })?;
    let (status, _) = call(&urls[0], CLIENT, "GET policy/rules", &Value::Null)?;
    ensure!(status == 403, "the policy API is not off: {status}");
    Ok(())
}
