//! StreamProcessor. A key is written to its CommitLog, and read from the state of an aggregate.

use anyhow::{Context, Result, ensure};
use serde_json::json;

use super::{Client, Data, Kind, commit_log, shared_password};
use crate::contract::wait;

const COMMIT_LOG: &str = "events";
const SQL: &str = "
CREATE TABLE entries (id STRING, payload STRING, PRIMARY KEY (id) NOT ENFORCED) WITH (
  'connector' = 'upsert-kafka', 'topic' = 'entries', 'key.format' = 'raw', 'value.format' = 'json');
CREATE TABLE results (id STRING, payload STRING, PRIMARY KEY (id) NOT ENFORCED) WITH (
  'connector' = 'upsert-kafka', 'topic' = 'results', 'key.format' = 'raw', 'value.format' = 'json');
INSERT INTO results SELECT id, MAX(payload) AS payload FROM entries GROUP BY id;";

pub const KIND: Kind = Kind {
    name: "StreamProcessor",
    spec: |_, size| {
        let commit_log = json!({ "name": COMMIT_LOG });
        json!({ "replicas": size.members(), "sql": SQL, "commitLog": commit_log })
    },
    dependency: Some((&commit_log::KIND, COMMIT_LOG)),
    http_port: "client",
    auth: Some(shared_password),
    data: Some(Data {
        write: |client, key, value| upsert(client, key, Some(value)),
        read,
        delete: Some(|client, key| upsert(client, key, None)),
    }),
};

fn upsert(client: &Client<'_>, key: &str, value: Option<&str>) -> Result<()> {
    // The wait below would hide refused credentials.
    client.get_json("/v1/job")?;
    let log = client.resource.dependency().context("no CommitLog")?;
    let row = value.map(|value| json!({ "id": key, "payload": value }).to_string());
    commit_log::produce(&log.client()?, key, row.as_deref())?;
    wait("the job has processed the record", || {
        ensure!(read(client, key)?.as_deref() == value, "{key} is unchanged");
        Ok(())
    })
}

fn read(client: &Client<'_>, key: &str) -> Result<Option<String>> {
    let state = client.get_json(&format!("/v1/state/results.aggregate?key={key}"))?;
    Ok(state["rows"][0]["payload"].as_str().map(str::to_owned))
}
