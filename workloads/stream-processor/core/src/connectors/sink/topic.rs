//! Finds the partition count of a topic that the job writes, and creates the topic if needed.

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::{ConfigEntry, NewTopic};
use quorate_kafka_client::{Client, Result};
use quorate_stream_sql::KafkaSink;

/// What a topic holds, which decides how it is created.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::connectors) enum TopicKind {
    /// The spec names it, and the brokers create it if they do so automatically.
    Append,
    /// The latest row of each key. Retention would delete a row that has not changed for long.
    Upsert,
    /// Late rows. No spec names it, so it cannot depend on automatic creation.
    Late,
}

impl TopicKind {
    pub fn of(sink: &KafkaSink) -> Self {
        if sink.table.upsert {
            Self::Upsert
        } else {
            Self::Append
        }
    }
}

pub(super) async fn partition_count(client: Client, name: String, kind: TopicKind) -> Result<u32> {
    let mut topic = client.topic(&name, kind == TopicKind::Append).await;
    if kind != TopicKind::Append
        && topic
            .as_ref()
            .is_err_and(|it| it.has_code(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION))
    {
        let policy = (kind == TopicKind::Upsert).then(|| ConfigEntry {
            name: "cleanup.policy".into(),
            value: Some("compact".into()),
        });
        let new = NewTopic {
            name: name.clone(),
            partitions: -1,
            replicas: -1,
            assignments: Vec::new(),
            settings: Vec::from_iter(policy),
        };
        client.create_topic(new).await?;
        topic = client.topic(&name, false).await;
    }
    Ok(topic?.partitions.len() as u32)
}
