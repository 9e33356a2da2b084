//! RateLimiter tests on real processes: the fixture, the example commands that `quorate up` prints, and Redis's own tools.

mod backpressure;
mod clients;
mod envoy;
mod faults;
mod peers;
mod permits;
mod policy;
mod rule_edits;

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_net_client::http::{json_body, request, send_blocking};
use quorate_testkit::Up;
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::shell::run_suggested_commands;
use crate::test_lock::{lock_machine, quorate};

const KIND: &str = "ratelimiters";
/// The Secrets that [`start`] creates. Each has its name as its password.
const CLIENT: &str = "client";
const ADMINISTRATOR: &str = "administrator";
const DEADLINE: Duration = Duration::from_secs(180);
const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/rate-limiter.yaml");

/// Runs a shell command, and returns its standard output.
fn sh(line: &str) -> Result<String> {
    let output = Command::new("sh").args(["-c", line]).output()?;
    let printed = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{line}: {printed}");
    Ok(String::from_utf8(output.stdout)?)
}

/// Writes a manifest with this spec, and returns its path.
fn write_manifest(folder: &Path, spec: &Value) -> Result<String> {
    let resource = json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "RateLimiter",
        "metadata": { "name": "demo", "namespace": "default" }, "spec": spec,
    });
    let file = folder.join("resource.yaml");
    std::fs::write(&file, resource.to_string())?;
    Ok(file.display().to_string())
}

/// The remaining quota under the first matching rule. `None` if the counter's owner did not respond.
fn remaining(endpoint: &str, key: &str, value: &str) -> Result<Option<u64>> {
    let check = json!({ "descriptor": { key: value } });
    let line = format!("curl -sS --data '{check}' {endpoint}/api/v1/explain");
    let response: Value = serde_json::from_str(&sh(&line)?)?;
    let rule = &response["rules"][0];
    Ok(rule["remaining"]
        .as_u64()
        .filter(|_| rule["onPartition"].is_null()))
}

/// Calls a route under `/api/v1`, such as `POST check`. Returns the status, and the body if it is JSON.
fn call(endpoint: &str, password: &str, route: &str, body: &Value) -> Result<(u16, Value)> {
    let (method, path) = route.split_once(' ').context("no method")?;
    let (url, bearer) = (
        format!("{endpoint}/api/v1/{path}"),
        format!("Bearer {password}"),
    );
    let response = send_blocking(
        request(method, &url, &[("authorization", &bearer)], json_body(body))?,
        DEADLINE,
    )?;
    Ok((
        response.status().as_u16(),
        serde_json::from_slice(response.body()).unwrap_or_default(),
    ))
}

/// The limit of the first matching rule.
fn limit(endpoint: &str, key: &str, value: &str) -> Result<u64> {
    let (_, body) = call(
        endpoint,
        CLIENT,
        "POST explain",
        &json!({ "descriptor": { key: value } }),
    )?;
    body["rules"][0]["limit"]
        .as_u64()
        .with_context(|| body.to_string())
}

/// Starts a RateLimiter with this spec, and waits until it is Ready.
fn start(folder: &Path, spec: &Value) -> Result<Up> {
    let file = write_manifest(folder, spec)?;
    let [client, administrator] = [CLIENT, ADMINISTRATOR].map(|name| {
        json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": name }, "stringData": { "password": name } })
    });
    let secrets = folder.join("secrets.yaml").display().to_string();
    std::fs::write(&secrets, format!("{client}\n---\n{administrator}"))?;
    let up = Up::start(&quorate(), &folder.join("state"), &["-f", &secrets, &file])?;
    up.wait_ready(KIND, "demo", DEADLINE)?;
    Ok(up)
}

#[test]
fn the_example_limits_http_and_redis_clients() -> Result<()> {
    quorate_requirements::require!(REDIS_TOOLS);
    let _lock = lock_machine();
    let folder = tempfile::tempdir()?;
    let mut up = Up::start(&quorate(), &folder.path().join("state"), &["-f", EXAMPLE])?;
    up.wait_ready(KIND, "demo", DEADLINE)?;
    up.wait("the suggested commands work", DEADLINE, || {
        let answer = run_suggested_commands(&up, folder.path())?;
        Ok(answer.contains("ratelimit-policy: \"per-address\";q=100;w=1"))
    })?;
    let endpoint = up.endpoints(KIND, "demo")?.remove(0);
    let address = endpoint
        .strip_prefix("http://")
        .context("not an HTTP URL")?;
    let (host, _) = address.split_once(':').context("no port")?;
    let throttle = format!("redis-cli -h {host} cl.throttle user123 0 1 3600");
    let refused = [sh(&throttle)?, sh(&throttle)?].map(|printed| printed.starts_with('1'));
    ensure!(refused == [false, true], "{refused:?}");
    let load = format!(
        "redis-benchmark -h {host} -n 200000 -P 16 -r 10000 -q --csv cl.throttle key:__rand_int__ 15 30 60"
    );
    println!("{}", sh(&load)?);
    let ended = up.stop(Signal::TERM, DEADLINE)?;
    ensure!(ended.success(), "{ended}");
    Ok(())
}

#[test]
fn with_a_password_other_clients_are_refused_and_a_network_shares_one_limit() -> Result<()> {
    quorate_requirements::require!(REDIS_TOOLS);
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let rule = json!({
        "name": "network", "by": ["remote_address"], "byNetwork": { "key": "remote_address" }, "limit": 1, "unit": "Hour",
    });
    let spec = json!({ "auth": { "secretName": "password" }, "rules": [rule] });
    let file = write_manifest(folder.path(), &spec)?;
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "password", "namespace": "default" },
        "stringData": { "password": "open sesame" },
    });
    let resource = std::fs::read_to_string(&file)?;
    std::fs::write(&file, format!("{secret}\n---\n{resource}"))?;
    let up = Up::start(&quorate(), &folder.path().join("state"), &["-f", &file])?;
    up.wait_ready(KIND, "demo", DEADLINE)?;
    let host = up.members()?.remove(0).address;
    for (password, address, status) in [
        ("sesame", "192.0.2.1", "401"),
        ("open sesame", "192.0.2.1", "200"),
        ("open sesame", "192.0.2.2", "429"),
        ("open sesame", "192.0.3.1", "200"),
    ] {
        let check = json!({ "descriptor": { "remote_address": address } });
        let printed = sh(&format!(
            "curl -sS -w '%{{http_code}}' --oauth2-bearer '{password}' --data '{check}' http://{host}:8081/api/v1/check"
        ))?;
        ensure!(printed.ends_with(status), "{address}: {printed}");
    }
    let printed = sh(&format!(
        "curl -sSi --http2-prior-knowledge -H 'content-type: application/grpc' -X POST \
         http://{host}:8081/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit"
    ))?;
    ensure!(printed.contains("grpc-status: 16"), "{printed}");
    let throttle = format!("redis-cli -h {host} cl.throttle user123 0 1 3600");
    let printed = sh(&throttle)?;
    ensure!(printed.contains("NOAUTH"), "{printed}");
    let printed = sh(&format!("REDISCLI_AUTH='open sesame' {throttle}"))?;
    ensure!(printed.starts_with('0'), "{printed}");
    Ok(())
}

#[test]
fn a_standalone_member_keeps_a_long_window_over_a_restart() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let rule = json!({ "name": "daily", "by": ["user"], "limit": 5, "unit": "Day" });
    let up = start(folder.path(), &json!({ "rules": [rule] }))?;
    let check = json!({ "descriptor": { "user": "ann" }, "cost": 3 });
    let endpoint = up.endpoints(KIND, "demo")?.remove(0);
    ensure!(call(&endpoint, CLIENT, "POST check", &check)?.0 == 200);
    let old = up.members()?;
    up.run(&["rollout", "restart", "ratelimiter/demo"])?;
    up.wait_restarted(&old, DEADLINE)?;
    up.wait_ready(KIND, "demo", DEADLINE)?;
    let left = remaining(&up.endpoints(KIND, "demo")?[0], "user", "ann")?;
    ensure!(left == Some(2), "{left:?}");
    Ok(())
}
