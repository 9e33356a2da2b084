//! Reads the topics of a StreamProcessor's job.

use anyhow::{Context, Result};
use serde_json::Value;

use crate::commit_log::client::Client;
use crate::commit_log::fetch::{fetch_once, for_each_record, start_cursors};

/// The committed JSON values of a topic, in the order of each partition. A tombstone is `null`.
pub fn read_committed(client: &mut Client, topic: &str) -> Result<Vec<Value>> {
    let topics = client.topics(Some(&[topic.to_owned()]), false)?;
    let (mut cursors, mut values) = (start_cursors(client, &topics)?, Vec::new());
    while cursors.iter().any(|cursor| cursor.next < cursor.end) {
        fetch_once(client, &mut cursors, 50, |_, batch| {
            for_each_record(batch, |record| {
                let value = serde_json::from_slice(record.value.unwrap_or(b"null"));
                values.push(value.with_context(|| format!("a record of {topic} is not JSON"))?);
                Ok(())
            })
        })?;
    }
    Ok(values)
}
