//! An idempotent producer, which writes each batch once even if brokers fail.

use std::collections::BTreeMap;

use anyhow::{Result, bail, ensure};
use jiff::Timestamp;
use quorate_kafka::apis::*;
use quorate_kafka::{ErrorCode, NewRecord, ProducerStamp, build_batch};

use super::client::{Client, RETRY_BACKOFF};
use super::error::FatalError;

const TIMEOUT_MS: i32 = 10_000;

/// Retriable errors: the partition has a new leader, or soon will.
pub const RETRIABLE_ERRORS: [ErrorCode; 7] = [
    ErrorCode::LEADER_NOT_AVAILABLE,
    ErrorCode::NOT_LEADER_OR_FOLLOWER,
    ErrorCode::REQUEST_TIMED_OUT,
    ErrorCode::NOT_ENOUGH_REPLICAS,
    ErrorCode::COORDINATOR_NOT_AVAILABLE,
    ErrorCode::KAFKA_STORAGE_ERROR,
    ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
];

/// Key and value. A record without a value is a tombstone.
pub type Entry<'a> = (Option<&'a [u8]>, Option<&'a [u8]>);

/// A producer of one topic.
pub struct Producer<'a> {
    client: &'a mut Client,
    topic: String,
    /// The leader of each partition.
    leaders: Vec<i32>,
    producer: i64,
    epoch: i16,
    /// The next sequence number of each partition.
    sequences: BTreeMap<usize, i32>,
}

impl<'a> Producer<'a> {
    /// Finds the partition leaders and obtains a producer ID.
    pub fn open(client: &'a mut Client, topic: &str) -> Result<Self> {
        let mut writer = Self {
            client,
            topic: topic.to_owned(),
            leaders: Vec::new(),
            producer: 0,
            epoch: 0,
            sequences: BTreeMap::new(),
        };
        writer.retry(Self::init_producer_id)?;
        Ok(writer)
    }

    /// The number of partitions of the topic.
    pub fn partitions(&self) -> usize {
        self.leaders.len()
    }

    fn init_producer_id(&mut self) -> Result<()> {
        self.refresh_leaders()?;
        let request = InitProducerIdRequest::default();
        let given = self.client.request_any(4, &request)?;
        ensure!(given.error == ErrorCode::NONE, "{}", given.error);
        (self.producer, self.epoch) = (given.producer, given.epoch);
        Ok(())
    }

    /// Refreshes the partition leaders.
    fn refresh_leaders(&mut self) -> Result<()> {
        let topics = self
            .client
            .topics(Some(std::slice::from_ref(&self.topic)), true)?;
        let partitions = topics.first().map(|topic| &topic.partitions[..]);
        let mut leaders: Vec<_> = partitions.unwrap_or_default().iter().collect();
        leaders.sort_by_key(|partition| partition.index);
        ensure!(
            !leaders.is_empty(),
            "topic {} has no partitions",
            self.topic
        );
        self.leaders = leaders.iter().map(|partition| partition.leader).collect();
        Ok(())
    }

    /// Produces one batch, and returns its base offset.
    pub fn write(&mut self, partition: usize, records: &[Entry<'_>]) -> Result<i64> {
        let timestamp = Timestamp::now().as_millisecond();
        let records = records.iter().map(|(key, value)| NewRecord {
            timestamp,
            key: *key,
            value: *value,
        });
        let records: Vec<_> = records.collect();
        let sequence = self.sequences.get(&partition).copied().unwrap_or(0);
        let stamp = ProducerStamp {
            producer: self.producer,
            epoch: self.epoch,
            sequence,
        };
        let batch = build_batch(&records, stamp);
        let request = ProduceRequest::single(&self.topic, partition as i32, batch, TIMEOUT_MS);
        let first = self.retry(|writer| writer.send(partition, &request))?;
        // Sequence numbers wrap to 0.
        let next = (i64::from(sequence) + records.len() as i64) & i64::from(i32::MAX);
        self.sequences.insert(partition, next as i32);
        Ok(first)
    }

    fn send(&mut self, partition: usize, request: &ProduceRequest) -> Result<i64> {
        let leader = self.leaders.get(partition).copied().unwrap_or(-1);
        let response = self.client.request(leader, 9, request)?;
        response
            .base_offset()
            .or_else(|error| match RETRIABLE_ERRORS.contains(&error) {
                true => bail!("{error}"),
                false => Err(FatalError(error.to_string()).into()),
            })
    }

    /// Retries `step` until it succeeds, fails permanently or times out.
    fn retry<T>(&mut self, mut step: impl FnMut(&mut Self) -> Result<T>) -> Result<T> {
        let mut timer = self.client.retry_timer();
        loop {
            let error = match step(self) {
                Ok(done) => return Ok(done),
                Err(error) => error,
            };
            if error.is::<FatalError>() || !timer.allows_retry(&error) {
                return Err(error.context(format!("cannot produce to topic {}", self.topic)));
            }
            std::thread::sleep(RETRY_BACKOFF);
            // If this fails, the next attempt reports why.
            let _ = self.refresh_leaders();
        }
    }
}
