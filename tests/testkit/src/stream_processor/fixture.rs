//! The StreamProcessor in the release fixtures: the state of an aggregate, a join and a top-N.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::Up;
use crate::command::get_json;
use crate::fixture_case::{Case, DEADLINE};

/// The aggregate holds the current time, so a release that loses the state cannot compute it again.
const SQL: &str = "
CREATE TABLE events (id BIGINT, amount INT, label STRING, shard AS MOD(id, 3)) WITH (
  'connector' = 'datagen', 'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '9', 'fields.label.length' = '8');
CREATE TABLE results (shard BIGINT, amount BIGINT, label STRING) WITH ('connector' = 'blackhole');
INSERT INTO results SELECT shard, COUNT(DISTINCT amount), MAX(CONCAT(label, CAST(NOW() AS STRING))) FROM events GROUP BY shard;
INSERT INTO results SELECT a.shard, a.amount, b.label FROM events a JOIN events b ON a.shard = b.id;
INSERT INTO results SELECT shard, amount, label
FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY shard ORDER BY amount DESC) AS place FROM events) WHERE place <= 2;";

pub(crate) fn cases() -> Vec<Case> {
    vec![Case {
        kind: "StreamProcessor",
        name: "demo",
        binaries: &["quorate-stream-processor"],
        spec: json!({ "sql": SQL, "replicas": 1 }),
        write: |up, case| {
            up.wait("the job finishes", DEADLINE, || {
                Ok(up.get(case.kind, case.name)?["status"]["job"]["phase"] == "Finished")
            })
        },
        read,
        read_restorable: Some(read),
        may_gain_fields: true,
        open_work: None,
    }]
}

fn read(up: &Up, case: &Case) -> Result<Value> {
    let url = format!("{}/v1/state", case.endpoints(up)?[0]);
    let mut contents = json!({});
    for node in get_json(&url)?["nodes"].as_array().context("no nodes")? {
        let id = node["id"].as_str().context("a node has no ID")?;
        let rows = get_json(&format!("{url}/{id}?key=1"))?["rows"].take();
        ensure!(!rows[0].is_null(), "{id} has no state");
        contents[id] = rows;
    }
    ensure!(contents != json!({}), "no node has state");
    Ok(contents)
}
