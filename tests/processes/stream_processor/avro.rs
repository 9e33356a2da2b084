//! Avro records from Confluent's Python serializer pass through a job, and back into its
//! deserializer.

use anyhow::{Context, Result};
use serde_json::json;

use crate::local_host::{DEADLINE, LocalHost};
use crate::shell::cached;

const COLUMNS: &str = "id BIGINT NOT NULL, paid BOOLEAN, ratio FLOAT, score DOUBLE, price DECIMAL(38, 3), color STRING,
  digest BYTES, due DATE, opens TIME(3), created TIMESTAMP(3), updated TIMESTAMP_LTZ(6), tags ARRAY<STRING>,
  counts MAP<STRING, INT>, address ROW<city STRING, zip INT>, note STRING";

#[test]
#[ignore = "installs Confluent's client: make soak PART=processes/stream-processor"]
fn avro_records_match_confluents_serializers() -> Result<()> {
    let python = cached(
        "confluent-avro-2.17.0",
        "python3 -m pip install -q --target . 'confluent-kafka[avro]==2.17.0'",
    )?;
    let host = LocalHost::start("StreamProcessor")?;
    host.apply_document(json!({ "apiVersion": "quorate.dev/v1alpha1", "kind": "CommitLog", "metadata": { "name": "events" }, "spec": { "brokers": 1 } }))?;
    let options = "'connector' = 'kafka', 'format' = 'avro-confluent'";
    let sql = format!(
        "CREATE TABLE originals ({COLUMNS}) WITH ({options}, 'topic' = 'originals', 'scan.startup.mode' = 'earliest-offset');
         CREATE TABLE copies ({COLUMNS}) WITH ({options}, 'topic' = 'copies');
         INSERT INTO copies SELECT * FROM originals;"
    );
    host.create(json!({
        "replicas": 1, "commitLog": { "name": "events" }, "checkpoints": { "intervalMs": 200 },
        "deadLetter": { "topic": "rejected" }, "sql": sql,
    }))?;
    host.up.wait_ready("commitlog", "events", DEADLINE)?;
    let broker = host
        .up
        .members()?
        .into_iter()
        .find(|it| it.name.starts_with("events"))
        .context("no broker")?;
    std::fs::write(
        host.folder.path().join("client.py"),
        include_str!("avro_client.py"),
    )?;
    host.sh(&format!(
        "NO_PROXY={0} PYTHONPATH={1} timeout 120 python3 client.py {0}",
        broker.address,
        python.display()
    ))
    .map(drop)
}
