//! Tests a RateLimiter with third-party clients: gRPC tools that use server reflection, and the client of Envoy's reference
//! service.

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::{DEADLINE, sh, start};
use crate::test_lock::lock_machine;

const GHZ: &str = "github.com/bojand/ghz/cmd/ghz@v0.93.0";
const GRPCURL: &str = "github.com/fullstorydev/grpcurl/cmd/grpcurl@v1.9.4";
/// The client of Envoy's reference rate limit service.
const CLIENT: &str =
    "github.com/envoyproxy/ratelimit/src/client_cmd@v1.4.1-0.20260122083618-3fb702589d36";
const REQUESTS: u64 = 5000;

/// Builds a Go program unless it is cached, and returns its path.
fn built(name: &str, source: &str) -> Result<String> {
    let build = format!(
        r#"set -e
folder="${{XDG_CACHE_HOME:-$HOME/.cache}}/quorate/tools/go"
[ -x "$folder/{name}" ] || GOBIN="$folder" go install {source} >&2
echo "$folder/{name}""#
    );
    Ok(sh(&build)?.trim().to_owned())
}

#[test]
#[ignore = "ghz, grpcurl and Envoy's client must be compiled, for minutes: make soak PART=processes/rate-limiter"]
fn third_party_clients_find_the_service_and_its_limits() -> Result<()> {
    let _lock = lock_machine();
    let (ghz, client) = (built("ghz", GHZ)?, built("client_cmd", CLIENT)?);
    let folder = tempfile::tempdir()?;
    let rule = json!({ "name": "user", "by": ["user"], "limit": 2, "unit": "Hour" });
    let mut up = start(folder.path(), &json!({ "rules": [rule] }))?;
    let address = format!("{}:8081", up.members()?.remove(0).address);

    let command = format!("{client} -dial_string {address} -domain shop -descriptors user=ann");
    let responses = [sh(&command)?, sh(&command)?, sh(&command)?];
    let refused = responses
        .each_ref()
        .map(|it| it.contains("overall_code:OVER_LIMIT"));
    ensure!(refused == [false, false, true], "{responses:?}");

    // grpcurl and ghz have no proto files, and use server reflection.
    let body = json!({ "domain": "shop", "descriptors": [{ "entries": [{ "key": "user", "value": "bob" }] }] });
    let method = "envoy.service.ratelimit.v3.RateLimitService.ShouldRateLimit";
    let grpcurl = built("grpcurl", GRPCURL)?;
    let printed = sh(&format!(
        "timeout 60 {grpcurl} -plaintext -d '{body}' {address} {method}"
    ))?;
    let printed: Value = serde_json::from_str(&printed)?;
    ensure!(printed["statuses"][0]["limitRemaining"] == 1, "{printed}");
    let load = format!(
        "{ghz} --insecure --call {method} -d '{body}' -n {REQUESTS} -c 20 -O json {address}"
    );
    let report: Value = serde_json::from_str(&sh(&load)?)?;
    ensure!(
        report["statusCodeDistribution"]["OK"] == REQUESTS,
        "{report}"
    );
    let rate = report["rps"].as_f64().context("no rate")?;
    println!("rate limiter: ghz asked {rate:.0} times a second");
    let ended = up.stop(Signal::TERM, DEADLINE)?;
    ensure!(ended.success(), "{ended}");
    Ok(())
}
