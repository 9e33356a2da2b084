//! CommitLog, through the Kafka protocol. A key is a record, and a tombstone deletes it.

use anyhow::Result;
use quorate_kind_clients::commit_log::fetch::topic_cursors;
use quorate_kind_clients::commit_log::producer::Producer;
use quorate_kind_clients::commit_log::replay;
use serde_json::json;

use super::{Client, Data, Kind};

const TOPIC: &str = "entries";

pub const KIND: Kind = Kind {
    name: "CommitLog",
    spec: |_, size| json!({ "brokers": size.members(), "topics": { "partitions": 1 } }),
    dependency: None,
    http_port: "http",
    auth: Some(|secret, password| {
        let auth = json!({
            "usersSecretName": secret, "superUsers": ["User:admin"],
            "allowEveryoneIfNoAclFound": true,
        });
        (json!({ "admin": "admin-password", "app": password }), auth)
    }),
    data: Some(Data {
        write: |client, key, value| produce(client, key, Some(value)),
        read,
        delete: Some(|client, key| produce(client, key, None)),
    }),
};

pub(super) fn produce(client: &Client<'_>, key: &str, value: Option<&str>) -> Result<()> {
    let record = (Some(key.as_bytes()), value.map(str::as_bytes));
    Producer::open(&mut client.kafka()?, TOPIC)?.write(0, &[record])?;
    Ok(())
}

fn read(client: &Client<'_>, key: &str) -> Result<Option<String>> {
    let mut kafka = client.kafka()?;
    if kafka.topics(None, false)?.iter().all(|it| it.name != TOPIC) {
        return Ok(None);
    }
    let mut cursors = topic_cursors(&mut kafka, TOPIC)?;
    let mut table = replay::Table::new();
    replay::apply(&mut kafka, &mut cursors, i64::MAX, &mut table)?;
    Ok(table
        .remove(key.as_bytes())
        .map(String::from_utf8)
        .transpose()?)
}
