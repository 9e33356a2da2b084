//! The KvStore in the release fixtures: several ranges, both table modes, a tombstone, a TTL and
//! a DynamoDB table with an index.

use anyhow::{Context, Result};
use serde_json::{Value, json};

use crate::Up;
use crate::command::{curl, get_json};
use crate::fixture_case::{Case, DEADLINE};

pub(crate) fn cases() -> Vec<Case> {
    vec![Case {
        kind: "KvStore",
        name: "demo",
        binaries: &["quorate-kv-store"],
        spec: json!({
            "tables": [{ "name": "locks", "writes": "Strong" }],
            "ranges": { "splitBytes": 4096, "mergeBytes": 0 },
        }),
        write,
        read: |up, case| read(up, case, &["value", "expiresAtMs", "version", "context"]),
        // A restore changes the versions.
        read_restorable: Some(|up, case| read(up, case, &["value", "expiresAtMs"])),
        may_gain_fields: false,
        open_work: None,
    }]
}

fn write(up: &Up, case: &Case) -> Result<()> {
    let url = case.endpoints(up)?.remove(0);
    let put =
        |path: &str, value: &str| curl(&["-XPUT", "--data", value, &format!("{url}/kv/{path}")]);
    for number in 0..50 {
        put(&format!("key/{number:02}"), &format!("{number:0120}"))?;
    }
    up.wait("the range splits", DEADLINE, || {
        Ok(up.get(case.kind, case.name)?["status"]["ranges"].as_u64() > Some(1))
    })?;
    put("binary/%00%FF%23", "")?;
    put("leader?table=locks&ttl=3000000000", "one")?;
    put("theme?consistency=eventual&w=3", "dark")?;
    curl(&["-XDELETE", &format!("{url}/kv/key/07")])?;

    let schema = |name| json!([{ "AttributeName": name, "KeyType": "HASH" }]);
    let attributes = ["id", "city"].map(|it| json!({ "AttributeName": it, "AttributeType": "S" }));
    let table = json!({
        "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": attributes,
        "KeySchema": schema("id"),
        "GlobalSecondaryIndexes": [{
            "IndexName": "by-city",
            "KeySchema": schema("city"),
            "Projection": { "ProjectionType": "ALL" },
        }],
    });
    dynamodb(up, case, "CreateTable", table)?;
    let item = json!({ "id": { "S": "a" }, "city": { "S": "Oslo" }, "total": { "N": "1.5" } });
    dynamodb(up, case, "PutItem", json!({ "Item": item })).map(drop)
}

pub(super) fn dynamodb(up: &Up, case: &Case, operation: &str, mut body: Value) -> Result<Value> {
    let resource = up.get(case.kind, case.name)?;
    let url = resource["status"]["endpoints"]["dynamodb"][0].as_str();
    body["TableName"] = json!("orders");
    Ok(serde_json::from_str(&curl(&[
        "-Hcontent-type: application/x-amz-json-1.0",
        &format!("-Hx-amz-target: DynamoDB_20120810.{operation}"),
        &format!("-d{body}"),
        url.context("no DynamoDB endpoint")?,
    ])?)?)
}

fn read(up: &Up, case: &Case, fields: &[&str]) -> Result<Value> {
    let mut contents = json!({
        "item": dynamodb(up, case, "GetItem", json!({ "Key": { "id": { "S": "a" } } }))?["Item"],
        "index": dynamodb(up, case, "Scan", json!({ "IndexName": "by-city" }))?["Items"],
    });
    for table in ["default", "locks"] {
        let page = get_json(&format!("{}/kv?table={table}", case.endpoints(up)?[0]))?;
        for entry in page["entries"].as_array().context("no entry list")? {
            let key = entry["key"].as_str().context("the entry has no key")?;
            contents[table][key] = fields.iter().map(|field| entry[field].clone()).collect();
        }
    }
    Ok(contents)
}
