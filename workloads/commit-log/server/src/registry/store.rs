//! Keeps a broker's copy of the schema registry current, and appends to its topic. A write names the offset that it must get,
//! so two brokers never assign one id or version twice.

use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_commit_log_core::{SCHEMAS_TOPIC as TOPIC, Task};
use quorate_kafka::apis::*;
use quorate_kafka::{Batch, ErrorCode, NewRecord, ProducerStamp, Request, build_batch};
use quorate_parser_guard::guard;
use serde_json::Value;
use tokio::sync::{Mutex, RwLock, oneshot, watch};

use super::error::{Code, Result};
use super::formats::STACK_BYTES;
use super::skipped::Skipped;
use super::state::{Record, State};
use crate::data::{BrokerHandle, now};

/// How long a request is retried. It covers a failover.
const TIMEOUT: Duration = Duration::from_secs(15);
const RETRY_BACKOFF: Duration = Duration::from_millis(50);
/// An older copy is read again, because compaction may have removed tombstones.
const MAX_AGE: Duration = Duration::from_secs(12 * 3600);
const FETCH_BYTES: i32 = 1 << 20;
const MAX_DECOMPRESSED_BYTES: usize = 16 << 20;

/// How far the topic has been read.
#[derive(Default)]
struct Position {
    topic: u128,
    next: i64,
    read_at: Option<Instant>,
    skipped: Skipped,
}

/// A broker's access to the registry.
pub struct Store {
    broker: BrokerHandle,
    /// Held during a whole attempt.
    position: Mutex<Position>,
    state: Arc<RwLock<State>>,
    /// Describes the skipped records, for the member's status.
    skipped: watch::Sender<Option<String>>,
}

impl Store {
    pub fn new(broker: BrokerHandle, skipped: watch::Sender<Option<String>>) -> Self {
        Self {
            broker,
            position: Mutex::default(),
            state: Arc::default(),
            skipped,
        }
    }

    /// Runs an operation on the latest state, and responds once its records are committed.
    pub async fn update(
        &self,
        operation: impl Fn(&State) -> Result<(Value, Vec<Record>)> + Send + Sync + 'static,
    ) -> Result<Value> {
        let (operation, mut last_error) = (Arc::new(operation), ErrorCode::REQUEST_TIMED_OUT);
        let attempts = async {
            loop {
                let mut position = self.position.lock().await;
                last_error = match self.catch_up(&mut position).await {
                    Ok(leader) => {
                        let (operation, state) = (
                            Arc::clone(&operation),
                            Arc::clone(&self.state).read_owned().await,
                        );
                        let (response, records) = on_large_stack(move || operation(&state)).await?;
                        match self.append(leader, position.next, &records).await {
                            Ok(()) => return Ok(response),
                            Err(ErrorCode::MESSAGE_TOO_LARGE) => {
                                return Err(Code::NotPermitted
                                    .with("The change exceeds max.message.bytes of _schemas."));
                            }
                            Err(error) => error,
                        }
                    }
                    Err(ErrorCode::INVALID_CONFIG) => {
                        return Err(Code::Store.with("The topic _schemas is not compacted: set its cleanup.policy to compact."));
                    }
                    Err(error) => error,
                };
                drop(position);
                tokio::time::sleep(RETRY_BACKOFF).await;
            }
        };
        let result = tokio::time::timeout(TIMEOUT, attempts).await;
        result.unwrap_or_else(|_| {
            Err(Code::Store.with(format!("The topic {TOPIC} is not available: {last_error}.")))
        })
    }

    /// Reads to the high watermark. Returns the leader, or `None` if the topic does not exist.
    async fn catch_up(&self, position: &mut Position) -> Result<Option<i32>, ErrorCode> {
        let metadata = self
            .broker
            .run(|broker| Arc::clone(broker.cluster_metadata()))
            .await;
        let metadata = metadata
            .filter(|one| one.version > 0)
            .ok_or(ErrorCode::LEADER_NOT_AVAILABLE)?;
        let topic = metadata.topics.get(TOPIC);
        let id = topic.map_or(0, |topic| topic.id);
        if id != position.topic || position.read_at.is_some_and(|at| at.elapsed() > MAX_AGE) {
            *self.state.write().await = State::default();
            *position = Position {
                topic: id,
                ..Position::default()
            };
            self.skipped.send_replace(None);
        }
        let Some(topic) = topic else { return Ok(None) };
        // Retention would delete the schemas of a topic that a client has created by accident.
        if !topic.settings.contains(&compacted()) {
            return Err(ErrorCode::INVALID_CONFIG);
        }
        let leader = topic.partitions[0].leader;
        loop {
            let partitions = vec![FetchPartition {
                offset: position.next,
                max_bytes: FETCH_BYTES,
                ..Default::default()
            }];
            let request = FetchRequest {
                max_bytes: FETCH_BYTES,
                topics: vec![FetchTopic {
                    id,
                    partitions,
                    ..Default::default()
                }],
                ..Default::default()
            };
            let found = self
                .request(leader, 13, &request)
                .await?
                .topics
                .pop()
                .and_then(|mut topic| topic.partitions.pop());
            let found = found.ok_or(ErrorCode::INVALID_REQUEST)?;
            if found.error != ErrorCode::NONE {
                return Err(found.error);
            }
            self.apply(position, &found.records.unwrap_or_default())
                .await;
            if (0..=position.next).contains(&found.high_watermark) {
                position.read_at = Some(Instant::now());
                return Ok(Some(leader));
            }
        }
    }

    /// Applies fetched batches, and reports the records that it skips.
    async fn apply(&self, position: &mut Position, batches: &[u8]) {
        let mut state = self.state.write().await;
        let mut errors = Vec::new();
        for batch in Batch::all(batches) {
            let next = batch.header.last_offset() + 1;
            let skipped = &mut position.skipped;
            // A transaction's marker has no schema.
            let is_read = batch.header.is_control()
                || batch.for_each_record(MAX_DECOMPRESSED_BYTES, |record, _| {
                    let key = record.key.unwrap_or_default();
                    errors.extend(
                        skipped
                            .apply(&mut state, record.offset, key, record.value)
                            .err(),
                    );
                });
            if !is_read {
                errors.push(skipped.skip_batch(next - 1));
            }
            position.next = next;
        }
        drop(state);
        self.skipped.send_replace(position.skipped.summary());
        if !errors.is_empty() {
            self.broker
                .run(move |broker| {
                    for error in errors {
                        broker.record_error(Task::SchemaRegistry, &error);
                    }
                })
                .await;
        }
    }

    async fn append(
        &self,
        leader: Option<i32>,
        offset: i64,
        records: &[Record],
    ) -> Result<(), ErrorCode> {
        if records.is_empty() {
            return Ok(());
        }
        let Some(leader) = leader else {
            return self
                .create_topic()
                .await
                .and(Err(ErrorCode::LEADER_NOT_AVAILABLE));
        };
        let texts: Vec<_> = records
            .iter()
            .map(|(key, value)| (key.encode(), (!value.is_null()).then(|| value.to_string())))
            .collect();
        let records: Vec<_> = texts
            .iter()
            .map(|(key, value)| NewRecord {
                timestamp: now(),
                key: Some(key.as_bytes()),
                value: value.as_ref().map(String::as_bytes),
            })
            .collect();
        let mut batch = build_batch(&records, ProducerStamp::NONE);
        batch[..8].copy_from_slice(&offset.to_be_bytes());
        self.request(leader, 9, &ProduceRequest::single(TOPIC, 0, batch, 5000))
            .await?
            .base_offset()
            .map(drop)
    }

    async fn create_topic(&self) -> Result<(), ErrorCode> {
        let topics = vec![NewTopic {
            name: TOPIC.into(),
            partitions: 1,
            replicas: -1,
            assignments: Vec::new(),
            settings: vec![compacted()],
        }];
        let own = self.broker.run(|broker| broker.id()).await.unwrap_or(-1);
        let created = self
            .request(
                own,
                5,
                &CreateTopicsRequest {
                    topics,
                    ..Default::default()
                },
            )
            .await?;
        created
            .topics
            .iter()
            .map(|topic| topic.error)
            .find(|error| *error != ErrorCode::NONE)
            .map_or(Ok(()), Err)
    }

    async fn request<R: Request>(
        &self,
        to: i32,
        version: i16,
        request: &R,
    ) -> Result<R::Response, ErrorCode> {
        self.broker
            .internal_request(to, version, request)
            .await
            .ok_or(ErrorCode::LEADER_NOT_AVAILABLE)
    }
}

fn compacted() -> ConfigEntry {
    ConfigEntry {
        name: "cleanup.policy".into(),
        value: Some("compact".into()),
    }
}

/// The schema parsers are recursive, and panic on some faulty schemas. `work` only reads the state.
async fn on_large_stack<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let (sender, receiver) = oneshot::channel();
    std::thread::Builder::new()
        .stack_size(STACK_BYTES)
        .spawn(move || drop(sender.send(guard(work))))
        .map_err(|error| Code::Store.with(error))?;
    let result = receiver.await.expect("the guard catches every panic");
    result.map_err(|_| Code::InvalidSchema.with("The schema cannot be processed."))?
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    const IN_CHILD: &str = "QUORATE_TEST_PANIC_HOOK";

    /// The panic hook belongs to the whole process, so the test runs in one of its own.
    #[tokio::test]
    async fn a_panic_of_a_parser_fails_only_its_request() {
        if std::env::var_os(IN_CHILD).is_none() {
            let child = Command::new(std::env::current_exe().unwrap())
                .arg("a_panic_of_a_parser_fails_only_its_request")
                .env(IN_CHILD, "1")
                .output()
                .unwrap();
            let printed = String::from_utf8_lossy(&child.stdout);
            assert!(printed.contains("ok. 1 passed"), "{child:?}");
            return;
        }
        quorate_server_base::trace::exit_on_panic("test");
        let failed = on_large_stack::<()>(|| panic!("a faulty schema")).await;
        assert!(failed.is_err());
        assert!(matches!(on_large_stack(|| Ok(7)).await, Ok(7)));
    }
}
