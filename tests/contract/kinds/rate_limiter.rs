//! RateLimiter. A key is a counter that has been charged. It has no value, and only expires.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::{Client, Data, Kind, shared_password};

const LIMIT: u64 = 1_000_000;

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
        write: |client, key, _| post(client, "check", key).map(drop),
        read,
        delete: None,
    }),
};

fn post(client: &Client<'_>, route: &str, key: &str) -> Result<Value> {
    let body = json!({ "descriptor": { "key": key } }).to_string();
    let response = client.call("POST", &format!("/api/v1/{route}"), &body)?;
    Ok(serde_json::from_str(&response)?)
}

fn read(client: &Client<'_>, key: &str) -> Result<Option<String>> {
    let rule = &post(client, "explain", key)?["rules"][0];
    ensure!(rule["onPartition"].is_null(), "no owner answered: {rule}");
    let remaining = rule["remaining"]
        .as_u64()
        .with_context(|| rule.to_string())?;
    Ok((remaining < LIMIT).then(|| key.to_owned()))
}
