//! A CommitLog in a stored-data fixture, with registered schemas and with committed and aborted transactions.

use std::process::Command;

use anyhow::Result;
use serde_json::{Value, json};

use super::fixture::http;
use super::{Kafka, addresses};
use crate::Up;
use crate::command::{curl, get_json, output};
use crate::fixture_case::Case;

const TOPIC: &str = "payments";
/// Subject, format and text. `user` and `same-user` differ only in spelling, and release 3 gave them different IDs.
const SCHEMAS: [(&str, &str, &str); 5] = [
    (
        "user",
        "AVRO",
        r#"{"type":"record","name":"a.User","fields":[{"name":"id","type":"long"}]}"#,
    ),
    (
        "same-user",
        "AVRO",
        r#"{"type":"record","name":"User","namespace":"a","fields":[{"name":"id","type":{"type":"long"}}]}"#,
    ),
    (
        "user",
        "AVRO",
        r#"{"type":"record","name":"a.User","fields":[{"name":"id","type":"long"},{"name":"age","type":"int","default":0}]}"#,
    ),
    (
        "order",
        "PROTOBUF",
        "syntax = \"proto3\";\nmessage Order { int64 id = 1; }\n",
    ),
    ("event", "JSON", r#"{"type":"object"}"#),
];

pub(crate) fn case() -> Case {
    Case {
        kind: "CommitLog",
        name: "ledger",
        binaries: &["quorate-commit-log"],
        spec: json!({ "brokers": 1 }),
        write,
        read,
        read_restorable: None,
        may_gain_fields: false,
        open_work: None,
    }
}

fn post(url: &str, format: &str, schema: &str) -> Result<Value> {
    let body = json!({ "schemaType": format, "schema": schema }).to_string();
    let response = curl(&["-HContent-Type: application/json", "--data", &body, url])?;
    Ok(serde_json::from_str(&response)?)
}

fn write(up: &Up, case: &Case) -> Result<()> {
    let endpoints = case.endpoints(up)?;
    let (url, brokers) = (http(&endpoints[0]), addresses(&endpoints)?);
    for (subject, format, schema) in SCHEMAS {
        post(
            &format!("{url}/subjects/{subject}/versions"),
            format,
            schema,
        )?;
    }
    let folder = tempfile::tempdir()?;
    let source = format!("{}/WriteTransactions.java", folder.path().display());
    std::fs::write(&source, include_str!("WriteTransactions.java"))?;
    let kafka = Kafka::get()?;
    // The fixture must not expire.
    let create = [
        "--bootstrap-server",
        &brokers,
        "--create",
        "--topic",
        TOPIC,
        "--partitions=1",
        "--config=retention.ms=-1",
    ];
    kafka.run("org.apache.kafka.tools.TopicCommand", &create)?;
    kafka.run(&source, &[&brokers, TOPIC]).map(drop)
}

fn read(up: &Up, case: &Case) -> Result<Value> {
    let endpoints = case.endpoints(up)?;
    let (url, brokers) = (http(&endpoints[0]), addresses(&endpoints)?);
    let mut contents = json!({});
    for (subject, format, schema) in SCHEMAS {
        let found = post(&format!("{url}/subjects/{subject}"), format, schema)?;
        let stored = get_json(&format!("{url}/schemas/ids/{}", found["id"]))?;
        contents["schemas"][format!("{subject} {}", found["version"])] =
            json!({ "id": found["id"], "schema": stored["schema"] });
    }
    for level in ["read_committed", "read_uncommitted"] {
        let mut kcat = Command::new("kcat");
        kcat.args(["-b", &brokers, "-Ceq", "-t", TOPIC, "-p0", "-f", "%o %s, "]);
        contents[level] = output(kcat.arg(format!("-Xisolation.level={level}")))?.into();
    }
    Ok(contents)
}
