//! The RateLimiter resources in the upgrade tests' fixtures (data written by earlier releases). A cluster stores the counters of
//! limits with long time windows, and tenant overrides; a single member stores only its rules.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::post;
use crate::command::curl;
use crate::fixture_case::{Case, PASSWORD, SECRET};
use crate::{Credentials, Up};

/// Each is also the name of a rule and of its key.
const ALGORITHMS: [&str; 4] = ["TokenBucket", "FixedWindow", "SlidingWindow", "SlidingLog"];
const USERS: u32 = 8;
const LIMIT: u32 = 6;

pub(crate) fn cases() -> Vec<Case> {
    // Windows of a thousand years: the fixture must not expire.
    let rules = ALGORITHMS.map(|algorithm| {
        json!({
            "name": algorithm.to_ascii_lowercase(), "by": [algorithm], "algorithm": algorithm,
            "limit": LIMIT, "unit": "Year", "every": 1000,
        })
    });
    let standalone = Case {
        kind: "RateLimiter",
        name: "single",
        binaries: &["quorate-rate-limiter"],
        spec: json!({ "rules": rules }),
        write: |_, _| Ok(()),
        read,
        read_restorable: None,
        may_gain_fields: false,
        open_work: None,
    };
    let cluster = Case {
        name: "demo",
        spec: json!({ "mode": "Cluster", "replicas": 3, "rules": rules }),
        write,
        ..standalone
    };
    let overrides = Case {
        name: "overrides",
        spec: json!({
            "mode": "Cluster", "replicas": 1, "rules": rules, "policyApi": { "secretName": SECRET },
        }),
        write: write_override,
        read: read_override,
        ..standalone
    };
    vec![standalone, cluster, overrides]
}

fn write_override(up: &Up, case: &Case) -> Result<()> {
    let url = case.endpoints(up)?.remove(0);
    let url = format!("{url}/api/v1/policy/overrides/fixedwindow/user-1");
    let body = r#"{"limit": 500}"#;
    curl(&["-XPUT", "--oauth2-bearer", PASSWORD, "--data", body, &url]).map(drop)
}

fn read_override(up: &Up, case: &Case) -> Result<Value> {
    let counters = read(up, case)?;
    ensure!(counters.to_string().contains(" 500 "), "{counters}");
    Ok(counters)
}

fn request(algorithm: &str, user: u32) -> Value {
    json!({ "descriptor": { algorithm: format!("user-{user}") } })
}

/// User N sends N requests, so the last ones use up their limits.
fn write(up: &Up, case: &Case) -> Result<()> {
    let url = case.endpoints(up)?.remove(0);
    for algorithm in ALGORITHMS {
        for (user, sent) in (0..USERS).flat_map(|user| (0..user).map(move |sent| (user, sent))) {
            let response = post(
                &Credentials::default(),
                &url,
                "check",
                &request(algorithm, user),
            )?;
            let is_allowed = response["allowed"] == true;
            ensure!(is_allowed == (sent < LIMIT), "{response}");
        }
    }
    Ok(())
}

/// Reads each user's remaining quota with `explain`, which consumes nothing.
fn read(up: &Up, case: &Case) -> Result<Value> {
    let url = case.endpoints(up)?.remove(0);
    let mut counters = json!({});
    for algorithm in ALGORITHMS {
        let remaining = (0..USERS).map(|user| {
            let response = post(
                &Credentials::default(),
                &url,
                "explain",
                &request(algorithm, user),
            )?;
            let rule = &response["rules"][0];
            ensure!(rule["onPartition"].is_null(), "{response}");
            let remaining = rule["remaining"].as_u64();
            Ok(remaining.with_context(|| response.to_string())?.to_string())
        });
        counters[algorithm] = json!(remaining.collect::<Result<Vec<_>>>()?.join(" "));
    }
    Ok(json!({ "remaining": counters }))
}
