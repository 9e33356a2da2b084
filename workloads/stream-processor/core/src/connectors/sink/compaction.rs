//! Reports an upsert sink's topic that is not compacted. The job never alters an existing topic.

use quorate_kafka_client::{Client, Result, Task};

const INTERVAL_MS: i64 = 30_000;

pub(super) struct CompactionCheck {
    client: Client,
    topic: String,
    /// The topic's `cleanup.policy`, if the latest request has found it.
    policy: Option<String>,
    started_ms: Option<i64>,
    request: Task<'static, Result<Option<String>>>,
}

impl CompactionCheck {
    pub fn new(client: Client, topic: &str) -> Self {
        Self {
            client,
            topic: topic.into(),
            policy: None,
            started_ms: None,
            request: Task::default(),
        }
    }

    /// `is_responsible` is whether this worker checks the topic for the whole job.
    pub fn poll(&mut self, is_responsible: bool, now: i64) {
        if !is_responsible {
            (self.policy, self.started_ms) = (None, None);
        } else if !self.request.is_running()
            && self
                .started_ms
                .is_none_or(|it| (now - it).abs() >= INTERVAL_MS)
        {
            let (client, topic) = (self.client.clone(), self.topic.clone());
            self.request =
                Task::new(async move { client.topic_config(&topic, "cleanup.policy").await });
            self.started_ms = Some(now);
        }
        // The topic may not exist yet, and a login need not have the right to read its configs.
        // The writer reports brokers that fail.
        if let Some(result) = self.request.poll() {
            self.policy = result.ok().flatten();
        }
    }

    /// The message for the job's status.
    pub fn problem(&self) -> Option<String> {
        let policy = self.policy.as_ref().filter(|it| !it.contains("compact"))?;
        Some(format!(
            "topic {} of an upsert-kafka sink has cleanup.policy={policy}, so retention deletes a \
             row that does not change; set its cleanup.policy to compact",
            self.topic
        ))
    }
}
