//! A GeoStore in a stored-data fixture: every data type, updated in several regions, with removes and an expiry time.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::client::Client;
use crate::Up;
use crate::fixture_case::{Case, DEADLINE};

/// A hundred years: the fixture must not expire.
const TTL_MS: u64 = 100 * 365 * 24 * 3_600_000;

pub(crate) fn cases() -> Vec<Case> {
    let regions = json!([{ "name": "eu", "members": 2, "replicationFactor": 1 }, { "name": "us" }]);
    vec![Case {
        kind: "GeoStore",
        name: "demo",
        binaries: &["quorate-geo-store"],
        spec: json!({ "regions": regions }),
        write,
        read,
        read_restorable: Some(read),
        may_gain_fields: false,
        open_work: None,
    }]
}

fn write(up: &Up, case: &Case) -> Result<()> {
    let client = Client::new(None)?;
    for (number, endpoint) in (1..).zip(case.endpoints(up)?) {
        let (own, removed) = (format!("member-{number}"), format!("removed-{number}"));
        let put = |data_type: &str, value: Value| json!({ "op": "put", "key": data_type, "type": data_type, "value": value });
        let add = |data_type: &str| json!({ "op": "add", "key": data_type, "type": data_type, "elements": [own, removed] });
        let remove = |key: &str| json!({ "op": "remove", "key": key, "elements": [removed] });
        let operations = [
            json!({ "op": "increment", "key": "g-counter", "type": "g-counter", "by": number }),
            json!({ "op": "increment", "key": "pn-counter", "by": -number, "idempotencyKey": own }),
            put("lww-register", json!(own)),
            put("max-register", json!(number)),
            put("min-register", json!(number)),
            put("json-register", json!({ &own: number })),
            put("mv-register", json!(own)),
            add("g-set"),
            add("2p-set"),
            remove("2p-set"),
            add("or-set"),
            remove("or-set"),
            json!({ "op": "increment", "key": "or-map", "field": ["nested", "visits"], "by": number }),
            json!({ "op": "put", "key": own, "value": "expires", "ttlMs": TTL_MS }),
            json!({ "op": "put", "key": removed, "value": "deleted" }),
            json!({ "op": "delete", "key": removed }),
        ];
        client.write(&endpoint, operations)?;
    }
    up.wait("the regions converge", DEADLINE, || {
        read(up, case).map(|_| true)
    })
}

/// Reads every key through every member. All must agree.
fn read(up: &Up, case: &Case) -> Result<Value> {
    let client = Client::new(None)?;
    let endpoints = case.endpoints(up)?;
    let mut keys = client.dump(&endpoints[0], "")?;
    for endpoint in &endpoints[1..] {
        let other = client.dump(endpoint, "")?;
        ensure!(
            other == keys,
            "{endpoint} has {other:?}, and the first member has {keys:?}"
        );
    }
    // A context is opaque, so its encoding may change.
    for item in keys.values_mut().filter_map(Value::as_object_mut) {
        item.remove("context");
    }
    Ok(json!({ "keys": keys }))
}
