//! RateLimiter. A key is a counter that has been charged. It has no value, and only expires.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::{Client, Data, Kind, shared_password};

const LIMIT: u64 = 1_000_000;
/// How long members may keep answering by local fallback.
const OWNER_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

pub const KIND: Kind = Kind {
    name: "RateLimiter",
    spec: |_, size| {
        let rule = json!({
            "name": "keys", "by": ["key"], "algorithm": "FixedWindow",
            "limit": LIMIT, "unit": "Year", "every": 1000,
        });
        json!({ "mode": "Cluster", "replicas": size.members(), "rules": [rule] })
    },
    dependency: None,
    http_port: "client",
    auth: Some(shared_password),
    data: Some(Data {
        write: |client, key, _| remaining_at_owner(client, "check", key).map(drop),
        read,
        delete: None,
    }),
};

/// What is left of a key's limit. When the owner is 100 ms late, a member answers from a separate
/// counter with its share of the limit. Only such a request is repeated.
fn remaining_at_owner(client: &Client<'_>, route: &str, key: &str) -> Result<u64> {
    let body = json!({ "descriptor": { "key": key } }).to_string();
    let started = Instant::now();
    loop {
        let response = client.call("POST", &format!("/api/v1/{route}"), &body)?;
        let response: Value = serde_json::from_str(&response)?;
        let rule = &response["rules"][0];
        let remaining = rule["remaining"]
            .as_u64()
            .with_context(|| response.to_string())?;
        // Only `explain` names the fallback. In `check`, the size of the share reveals it.
        if rule["onPartition"].is_null() && remaining > LIMIT / 2 {
            return Ok(remaining);
        }
        ensure!(
            started.elapsed() < OWNER_TIMEOUT,
            "no owner answered: {rule}"
        );
        std::thread::sleep(RETRY_INTERVAL);
    }
}

fn read(client: &Client<'_>, key: &str) -> Result<Option<String>> {
    let remaining = remaining_at_owner(client, "explain", key)?;
    Ok((remaining < LIMIT).then(|| key.to_owned()))
}
