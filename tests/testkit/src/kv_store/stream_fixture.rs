//! A KvStore in the release fixtures with a DynamoDB stream.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::fixture::dynamodb;
use crate::Up;
use crate::command::curl;
use crate::fixture_case::{Case, DEADLINE, OpenWork};

pub(crate) fn case() -> Case {
    Case {
        kind: "KvStore",
        name: "stream",
        binaries: &["quorate-kv-store"],
        spec: json!({ "replicas": 1, "replicationFactor": 1 }),
        write,
        read,
        read_restorable: Some(read),
        may_gain_fields: true,
        open_work: Some(OpenWork {
            interrupt: None,
            finish: append,
            finish_restored: append,
        }),
    }
}

/// Records expire after a day, so the member writes them with its clock a century ahead.
fn write(up: &Up, case: &Case) -> Result<()> {
    let library = format!(
        "/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1",
        std::env::consts::ARCH
    );
    ensure!(
        std::fs::exists(&library)?,
        "{library} is missing: install the package libfaketime"
    );
    let env = [
        ("LD_PRELOAD", &*library),
        ("FAKETIME", "+100y"),
        ("DONT_FAKE_MONOTONIC", "1"),
    ];
    let env = env.map(|(name, value)| json!({ "name": name, "value": value }));
    let mut ahead = case.manifest();
    ahead["spec"]["podOverrides"] =
        json!({ "spec": { "containers": [{ "name": "member", "env": env }] } });
    restart_with(up, case, &ahead)?;

    let table = json!({
        "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": [{ "AttributeName": "id", "AttributeType": "S" }],
        "KeySchema": [{ "AttributeName": "id", "KeyType": "HASH" }],
        "StreamSpecification": { "StreamEnabled": true, "StreamViewType": "NEW_AND_OLD_IMAGES" },
    });
    dynamodb(up, case, "CreateTable", table)?;
    for (id, state) in [("a", "new"), ("b", "new"), ("a", "paid")] {
        put(up, case, id, state)?;
    }
    dynamodb(
        up,
        case,
        "DeleteItem",
        json!({ "Key": { "id": { "S": "b" } } }),
    )?;
    restart_with(up, case, &case.manifest())?;
    let records = records(up, case)?;
    ensure!(records.len() == 4, "{records:?}");
    Ok(())
}

fn restart_with(up: &Up, case: &Case, manifest: &Value) -> Result<()> {
    let old = case.first_member(up)?;
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, manifest.to_string())?;
    up.run(&["apply", "-f", &file.path().to_string_lossy()])?;
    up.wait_restarted(&[old], DEADLINE)?;
    case.wait_ready(up)
}

fn put(up: &Up, case: &Case, id: &str, state: &str) -> Result<()> {
    let item = json!({ "id": { "S": id }, "state": { "S": state } });
    dynamodb(up, case, "PutItem", json!({ "Item": item })).map(drop)
}

fn records(up: &Up, case: &Case) -> Result<Vec<Value>> {
    let resource = up.get(case.kind, case.name)?;
    let url = resource["status"]["endpoints"]["dynamodb"][0].as_str();
    let url = url.context("no DynamoDB endpoint")?;
    let streams = |operation: &str, body: Value| -> Result<Value> {
        Ok(serde_json::from_str(&curl(&[
            "-Hcontent-type: application/x-amz-json-1.0",
            &format!("-Hx-amz-target: DynamoDBStreams_20120810.{operation}"),
            &format!("-d{body}"),
            url,
        ])?)?)
    };
    let arn = streams("ListStreams", json!({}))?["Streams"][0]["StreamArn"].take();
    let stream = streams("DescribeStream", json!({ "StreamArn": arn }))?;
    let mut records = Vec::new();
    for shard in stream["StreamDescription"]["Shards"]
        .as_array()
        .context("no shards")?
    {
        let start = json!({ "StreamArn": arn, "ShardId": shard["ShardId"], "ShardIteratorType": "TRIM_HORIZON" });
        let mut page = streams("GetRecords", streams("GetShardIterator", start)?)?;
        records.append(page["Records"].as_array_mut().context("no records")?);
    }
    Ok(records)
}

fn read(up: &Up, case: &Case) -> Result<Value> {
    let items = dynamodb(up, case, "Scan", json!({ "ConsistentRead": true }))?["Items"].take();
    Ok(json!({ "items": items, "records": records(up, case)? }))
}

/// A new change must follow the stored ones.
fn append(up: &Up, case: &Case) -> Result<()> {
    let before = records(up, case)?;
    put(up, case, "a", "shipped")?;
    let mut after = records(up, case)?;
    let last = after.pop().context("no records")?;
    let states = ["OldImage", "NewImage"].map(|it| &last["dynamodb"][it]["state"]["S"]);
    ensure!(
        after == before && states == ["paid", "shipped"],
        "{after:?}, then {last}"
    );
    Ok(())
}
