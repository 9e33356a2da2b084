//! A RaftCluster with etcd's API in the release fixtures: a compacted history, a lease, users and
//! roles.

use anyhow::{Context, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::Up;
use crate::command::curl;
use crate::fixture_case::{Case, PASSWORD};

const LEASE: &str = "7";
/// A hundred years: the fixture must not expire.
const LEASE_SECONDS: u64 = 100 * 365 * 24 * 3600;
const COMPACTED_REVISION: u64 = 4;

pub(crate) fn case() -> Case {
    Case {
        kind: "RaftCluster",
        name: "etcd",
        binaries: &["quorate-raft-cluster"],
        spec: json!({ "members": 1, "etcd": {}, "history": { "retentionMs": 0, "maxBytes": 0 } }),
        write,
        read,
        read_restorable: Some(read_restorable),
        may_gain_fields: true,
        open_work: None,
    }
}

/// A client of the JSON gateway.
struct Gateway {
    url: String,
    token: String,
}

impl Gateway {
    fn anonymous(up: &Up, case: &Case) -> Result<Self> {
        let resource = up.get(case.kind, case.name)?;
        let url = resource["status"]["endpoints"]["etcd"][0].as_str();
        Ok(Self {
            url: url.context("no etcd endpoint")?.to_owned(),
            token: String::new(),
        })
    }

    fn log_in(up: &Up, case: &Case, user: &str) -> Result<Self> {
        let mut gateway = Self::anonymous(up, case)?;
        let login = json!({ "name": user, "password": PASSWORD });
        let response = gateway.call("auth/authenticate", login)?;
        gateway.token = response["token"].as_str().context("no token")?.to_owned();
        Ok(gateway)
    }

    fn call(&self, method: &str, request: Value) -> Result<Value> {
        Ok(serde_json::from_str(&curl(&[
            &format!("-HAuthorization: {}", self.token),
            &format!("-d{request}"),
            &format!("{}/v3/{method}", self.url),
        ])?)?)
    }

    /// The keys below `app/` at a revision. Revision 0 is the latest.
    fn range(&self, revision: u64) -> Result<Value> {
        let request =
            json!({ "key": encode("app/"), "range_end": encode("app0"), "revision": revision });
        self.call("kv/range", request)
    }
}

fn encode(text: &str) -> String {
    STANDARD.encode(text)
}

fn write(up: &Up, case: &Case) -> Result<()> {
    let etcd = Gateway::anonymous(up, case)?;
    for number in 0..8 {
        let key = encode(&format!("app/{}", number % 3));
        let value = encode(&format!("value {number}"));
        etcd.call("kv/put", json!({ "key": key, "value": value }))?;
    }
    etcd.call("kv/deleterange", json!({ "key": encode("app/1") }))?;
    etcd.call("lease/grant", json!({ "ID": LEASE, "TTL": LEASE_SECONDS }))?;
    etcd.call(
        "kv/put",
        json!({ "key": encode("app/leased"), "lease": LEASE }),
    )?;
    etcd.call("kv/compaction", json!({ "revision": COMPACTED_REVISION }))?;
    for name in ["root", "reader"] {
        etcd.call(
            "auth/user/add",
            json!({ "name": name, "password": PASSWORD }),
        )?;
        etcd.call("auth/role/add", json!({ "name": name }))?;
        etcd.call("auth/user/grant", json!({ "user": name, "role": name }))?;
    }
    let permission =
        json!({ "permType": "READ", "key": encode("app/"), "range_end": encode("app0") });
    etcd.call(
        "auth/role/grant",
        json!({ "name": "reader", "perm": permission }),
    )?;
    etcd.call("auth/enable", json!({})).map(drop)
}

fn read(up: &Up, case: &Case) -> Result<Value> {
    let etcd = Gateway::log_in(up, case, "reader")?;
    let latest = etcd.range(0)?["header"]["revision"].take();
    let latest: u64 = latest.as_str().context("no revision")?.parse()?;
    let mut contents = read_restorable(up, case)?;
    for revision in COMPACTED_REVISION..=latest {
        contents["history"][revision.to_string()] = etcd.range(revision)?["kvs"].take();
    }
    let compacted = etcd.range(COMPACTED_REVISION - 1);
    contents["isCompacted"] =
        json!(compacted.is_err_and(|it| it.to_string().contains("compacted")));
    contents["revision"] = json!(latest);
    let mut lease = etcd.call("lease/timetolive", json!({ "ID": LEASE, "keys": true }))?;
    contents["lease"] = json!([lease["grantedTTL"].take(), lease["keys"].take()]);
    Ok(contents)
}

/// A restore changes the revisions.
fn read_restorable(up: &Up, case: &Case) -> Result<Value> {
    let root = Gateway::log_in(up, case, "root")?;
    let mut contents = json!({
        "permissions": root.call("auth/role/get", json!({ "role": "reader" }))?["perm"],
    });
    for entry in root.range(0)?["kvs"].as_array().context("no keys")? {
        let key = entry["key"].as_str().context("the entry has no key")?;
        contents["keys"][key] = json!([entry["value"], entry["lease"]]);
    }
    Ok(contents)
}
