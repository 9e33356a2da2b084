//! The RaftCluster resources in the upgrade tests' fixtures (data written by earlier releases): keys before and after a log
//! compaction, and a client session.

use anyhow::{Context, Result, ensure};
use serde_json::{Map, Value, json};

use crate::Up;
use crate::command::{curl, get_json};
use crate::fixture_case::Case;

pub(crate) fn cases() -> Vec<Case> {
    let case = |name, members: u32| Case {
        kind: "RaftCluster",
        name,
        binaries: &["quorate-raft-cluster"],
        spec: json!({
            "members": members,
            "snapshots": { "compactAfterEntries": 100, "keepEntries": 10 },
        }),
        write,
        read,
        read_restorable: (members == 1).then_some(read_values),
        may_gain_fields: false,
        open_work: None,
    };
    vec![case("single", 1), case("demo", 3)]
}

fn write(up: &Up, case: &Case) -> Result<()> {
    let url = case.endpoints(up)?.remove(0);
    let put =
        |key: &str, value: &str| curl(&["-XPUT", "--data", value, &format!("{url}/kv/{key}")]);
    let lifetime = r#"{"lifetimeMs": 86400000}"#;
    let session = curl(&["--data", lifetime, &format!("{url}/sessions")])?;
    let session: Value = serde_json::from_str(&session)?;
    let session = session["id"]
        .as_str()
        .context("the response has no session id")?;
    put("session", session)?;
    write_in_session(&url, session, 2)?;
    for number in 0..150 {
        put(
            &format!("key/{:02}", number % 50),
            &format!("value {number}"),
        )?;
    }
    put("binary/%00%FF%23", "")?;
    curl(&["-XDELETE", &format!("{url}/kv/key/07")]).map(drop)
}

/// The status and revision of a write with this sequence number.
fn write_in_session(url: &str, session: &str, sequence: u32) -> Result<String> {
    let mut request = std::process::Command::new("curl");
    request.args(["-sS", "--max-time", "10", "-XPUT", "--data", "once"]);
    request.args(["-o", "/dev/null", "-w", "%{http_code} %header{etag}"]);
    request.args(["-H", &format!("Quorate-Session: {session}")]);
    request.args(["-H", &format!("Quorate-Seq: {sequence}")]);
    crate::command::output(request.arg(format!("{url}/kv/written-once")))
}

fn read(up: &Up, case: &Case) -> Result<Value> {
    let endpoints = case.endpoints(up)?;
    let url = &endpoints[0];
    let session = curl(&[&format!("{url}/kv/session")])?;
    // A retry gets the stored response, and an older sequence number is refused. Neither changes a key.
    let retry = write_in_session(url, &session, 2)?;
    let older = write_in_session(url, &session, 1)?;
    let list = |url: &String| get_json(&format!("{url}/kv?limit=1000"));
    let page = list(url)?;
    for other in &endpoints[1..] {
        ensure!(list(other)? == page, "{other} and {url} differ");
    }
    let mut keys = Map::new();
    for entry in page["entries"]
        .as_array()
        .context("the page has no entry list")?
    {
        let fields = ["value", "revision", "createRevision", "version"];
        let fields = fields.map(|field| entry[field].to_string().replace('"', ""));
        let key = entry["key"].as_str().context("the entry has no key")?;
        keys.insert(key.to_owned(), json!(fields.join(" ")));
    }
    Ok(json!({
        "revision": page["revision"], "keys": keys, "session": { "retry": retry, "older": older },
    }))
}

/// A restore changes the revisions and drops the sessions.
fn read_values(up: &Up, case: &Case) -> Result<Value> {
    let page = get_json(&format!("{}/kv?limit=1000", case.endpoints(up)?[0]))?;
    let entries = page["entries"].as_array().context("no entry list")?;
    let pair = |entry: &Value| Some((entry["key"].as_str()?.to_owned(), entry["value"].clone()));
    entries
        .iter()
        .map(|entry| pair(entry).context("the entry has no key"))
        .collect()
}
