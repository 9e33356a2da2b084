//! Declared topics and users, and the generated users of applications.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::local_host::{DEADLINE, LocalHost};

#[test]
#[ignore = "takes a minute: make soak PART=processes/commit-log"]
fn topics_and_rights_follow_the_manifests() -> Result<()> {
    quorate_requirements::require!(KCAT);
    let script = std::fs::canonicalize("../tests/processes/commit_log/declarations.sh")?;
    let host = LocalHost::start("CommitLog")?;
    host.sh(&format!("bash '{}'", script.display())).map(drop)
}

#[test]
fn no_declaration_shortens_retention_without_naming_it() -> Result<()> {
    quorate_requirements::require!(KCAT);
    let host = LocalHost::start("CommitLog")?;
    let has = |command: &str, text: &str| -> Result<()> {
        let printed = host.sh(&format!("{command} 2>&1"))?;
        let words = Vec::from_iter(printed.split_whitespace()).join(" ");
        ensure!(words.contains(text), "{command}: {printed}");
        Ok(())
    };
    let write = |retention_ms: Option<i64>, configs: Value| {
        let topics = json!([{ "name": "history", "configs": configs }]);
        let manifest = json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": "CommitLog", "metadata": { "name": "demo" },
            "spec": { "topics": { "retentionMs": retention_ms }, "declaredTopics": topics },
        });
        std::fs::write(host.folder.path().join("log.json"), manifest.to_string())
    };
    let wait_pending = |text: &str| {
        host.up
            .wait("the brokers report the declaration", DEADLINE, || {
                let conditions = host.resource()?["status"]["conditions"].to_string();
                Ok(conditions.contains(text))
            })
    };
    let (plan, apply) = ("quorate plan -f log.json", "quorate apply -f log.json");
    let month = Some(2_592_000_000);
    host.create(json!({ "topics": { "retentionMs": month } }))?;
    let kcat = format!(
        "kcat -t history -b {}",
        host.endpoints()?[0].replace("kafka://", "")
    );
    host.sh("quorate kafka create-topic history -p 1 -c retention.ms=-1")?;
    host.sh(&format!("seq 100 | {kcat} -P"))?;

    for (retention_ms, configs, cause) in [
        (month, json!({ "segment.mss": "1000" }), "`segment.ms`?"),
        (
            month,
            json!({ "retention.ms": "7d" }),
            "write \"604800000\"",
        ),
        (
            None,
            Value::Null,
            "Add `topics: {retentionMs: 2592000000}` to the spec",
        ),
    ] {
        write(retention_ms, configs)?;
        host.fails(plan, cause)?;
        host.fails(apply, cause)?;
    }

    write(month, json!({ "max.message.bytes": "2000000" }))?;
    has(
        plan,
        "Warning: spec.declaredTopics[history].configs: if the topic exists",
    )?;
    has(
        apply,
        "declaredTopics[history].configs.max.message.bytes unset -> 2000000",
    )?;
    wait_pending("topic history: retention.ms is omitted")?;
    has("quorate kafka configs history", "retention.ms -1")?;

    write(
        month,
        json!({ "max.message.bytes": "2000000", "retention.ms": "-1" }),
    )?;
    has(
        plan,
        "declaredTopics[history].configs.retention.ms unset -> -1",
    )?;
    host.sh(apply)?;
    host.up.wait("the configs are applied", DEADLINE, || {
        Ok(has("quorate kafka configs history", "max.message.bytes 2000000").is_ok())
    })?;
    has("quorate kafka configs history", "retention.ms -1")?;
    ensure!(host.sh(&format!("{kcat} -C -e -q | wc -l"))? == "100");
    Ok(())
}

#[test]
#[ignore = "takes a minute: make soak PART=processes/commit-log"]
fn a_replication_factor_rises_and_falls_and_keeps_the_records() -> Result<()> {
    quorate_requirements::require!(KCAT);
    let host = LocalHost::start("CommitLog")?;
    let write = |factor: i32, configs: Value| {
        let topic = json!({ "name": "t", "partitions": 3, "replicationFactor": factor, "configs": configs });
        // The copies are slow enough for the status to show them.
        let spec = json!({ "brokers": 3, "rebalance": { "bytesPerSecond": 200_000 }, "declaredTopics": [topic] });
        let manifest = json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": "CommitLog", "metadata": { "name": "demo" }, "spec": spec,
        });
        std::fs::write(host.folder.path().join("log.json"), manifest.to_string())
    };
    let (plan, apply) = ("quorate plan -f log.json", "quorate apply -f log.json");
    let wait_reported = |text: &str| {
        host.up.wait(text, DEADLINE, || {
            let conditions = host.resource()?["status"]["conditions"].to_string();
            Ok(conditions.contains(text))
        })
    };
    write(1, json!({}))?;
    host.sh(apply)?;
    host.up.wait_ready(host.kind, "demo", DEADLINE)?;
    let brokers = host.endpoints()?.join(",").replace("kafka://", "");
    let kcat = format!("kcat -t t -b {brokers}");
    let produce = || {
        host.sh(&format!(
            "seq -f %01000.0f 3000 | {kcat} -P -X enable.idempotence=true"
        ))
    };
    let check = |replicas: usize, records: &str| -> Result<()> {
        host.up.wait_ready(host.kind, "demo", DEADLINE)?;
        let metadata: Value = serde_json::from_str(&host.sh(&format!("{kcat} -L -J"))?)?;
        for index in 0..3 {
            let partition = &metadata["topics"][0]["partitions"][index];
            let counts = ["replicas", "isrs"].map(|it| partition[it].as_array().map(Vec::len));
            ensure!(counts == [Some(replicas); 2], "{metadata}");
        }
        ensure!(host.sh(&format!("{kcat} -C -e -q | wc -l"))? == records);
        Ok(())
    };
    produce()?;
    check(1, "3000")?;

    write(4, json!({}))?;
    host.fails(plan, "exceeds spec.brokers (3)")?;
    write(3, json!({}))?;
    let planned = host.sh(plan)?;
    ensure!(planned.contains("replicationFactor"), "{planned}");
    host.sh(apply)?;
    wait_reported("changing the replication factor of topic t")?;
    produce()?;
    check(3, "6000")?;

    write(1, json!({}))?;
    let planned = host.sh(&format!("{plan} 2>&1"))?;
    ensure!(planned.contains("keeps 1 of its replicas"), "{planned}");
    host.sh(apply)?;
    wait_reported("would fall below min.insync.replicas, which is 2")?;
    check(3, "6000")?;
    write(1, json!({ "min.insync.replicas": "1" }))?;
    host.sh(apply)?;
    check(1, "6000")?;
    let status = host.resource()?["status"]["declarations"].clone();
    ensure!(status["lastRepair"].is_null(), "{status}");
    Ok(())
}
