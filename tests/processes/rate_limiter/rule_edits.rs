//! Tests editing the rules of a running RateLimiter cluster: usage survives, `overdraft` (counting costs beyond the limit)
//! reaches all members, and doubtful rules cause a warning.

use anyhow::{Result, ensure};
use quorate_testkit::Up;
use rustix::process::Signal;
use serde_json::{Value, json};

use super::{DEADLINE, KIND, remaining, sh, start, write_manifest};
use crate::test_lock::lock_machine;

/// Each is also the name of a rule and of its key.
const SHARINGS: [&str; 3] = ["Owner", "Lease", "Gossip"];

fn spec(limit: u32, extra: &[Value]) -> Value {
    let rules = SHARINGS.map(|sharing| {
        json!({
            "name": sharing, "by": [sharing], "sharing": sharing, "limit": limit, "unit": "Year", "onPartition": "Deny",
        })
    });
    let rules = [&rules[..], extra].concat();
    json!({ "mode": "Cluster", "replicas": 3, "rules": rules })
}

/// Sends requests of this cost to one member until it reports that nothing remains.
fn use_up(up: &Up, endpoint: &str, key: &str, cost: u32) -> Result<()> {
    let check = json!({ "descriptor": { key: "ann" }, "cost": cost });
    up.wait(&format!("{key} is used up"), DEADLINE, || {
        sh(&format!(
            "curl -sS --data '{check}' {endpoint}/api/v1/check"
        ))?;
        Ok(remaining(endpoint, key, "ann")? == Some(0))
    })
}

fn wait_for_remaining(up: &Up, keys: &[&str], expected: u64) -> Result<()> {
    for endpoint in up.endpoints(KIND, "demo")? {
        for key in keys {
            let what = format!("{endpoint} has {expected} left of {key}");
            up.wait(&what, DEADLINE, || {
                Ok(remaining(&endpoint, key, "ann")? == Some(expected))
            })?;
        }
    }
    Ok(())
}

#[test]
fn a_cluster_keeps_usage_across_edits_and_records_overdrafts() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let mut up = start(folder.path(), &spec(10, &[]))?;
    let apply =
        |up: &Up, spec: Value| up.run(&["apply", "-f", &write_manifest(folder.path(), &spec)?]);
    let endpoints = up.endpoints(KIND, "demo")?;
    for key in SHARINGS {
        use_up(&up, &endpoints[0], key, 10)?;
    }

    let budget = |name: &str, sharing: &str| json!({ "name": name, "by": [name], "sharing": sharing, "limit": 1000, "unit": "Year", "overdraft": true });
    let wildcard =
        json!({ "name": "api", "when": [{ "key": "path", "value": "/api/*" }], "limit": 1 });
    let extra = [
        budget("owned", "Owner"),
        budget("gossiped", "Gossip"),
        wildcard,
    ];
    apply(&up, spec(10, &extra))?;
    wait_for_remaining(&up, &["owned", "gossiped"], 1000)?;
    let log = std::fs::read_to_string(up.log())?;
    ensure!(log.contains("spec.rules[5].when[0].value: '*'"), "{log}");
    // The cost is reported to a member that does not own the counter.
    let check = json!({ "descriptor": { "owned": "ann" } });
    let explained = sh(&format!(
        "curl -sS --data '{check}' {}/api/v1/explain",
        endpoints[0]
    ))?;
    let other = &endpoints[usize::from(explained.contains(r#""decidedBy":"demo-rlm-0""#))];
    for key in ["owned", "gossiped"] {
        use_up(&up, other, key, 600)?;
    }
    wait_for_remaining(&up, &["owned", "gossiped"], 0)?;

    apply(&up, spec(20, &[]))?;
    wait_for_remaining(&up, &SHARINGS, 10)?;
    let ended = up.stop(Signal::TERM, DEADLINE)?;
    ensure!(ended.success(), "{ended}");
    up.start_again()?;
    up.wait_ready(KIND, "demo", DEADLINE)?;
    // Gossip counters are not stored.
    wait_for_remaining(&up, &SHARINGS[..2], 10)?;
    apply(&up, spec(5, &[]))?;
    wait_for_remaining(&up, &SHARINGS[..2], 0)
}
