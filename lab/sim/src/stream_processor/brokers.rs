//! The brokers of a run, behind one interface. Times are Unix milliseconds.

use fastrand::Rng;
use quorate_commit_log_core::RecordPage;
use quorate_kafka::{NewRecord, ProducerStamp, build_batch};
use quorate_kafka_client::fake::FakeCluster;
use quorate_kafka_client::{Call, Reply};
use quorate_store::MemFs;

use super::commit_log::{self, CommitLog};

pub const MODEL_BROKERS: i32 = 3;
/// The wall clock at the start of a run, as on the nodes.
pub const START_MS: i64 = 20_000 * 86_400_000;

pub enum Brokers {
    /// Several brokers with Kafka's rules, for failovers and stale leaders.
    Model(Box<FakeCluster>),
    CommitLog(Box<CommitLog>),
}

impl Brokers {
    pub fn new(is_commit_log: bool, rng: &mut Rng) -> Self {
        if is_commit_log {
            Self::CommitLog(Box::new(CommitLog::open(MemFs::default(), START_MS, rng)))
        } else {
            Self::Model(Box::new(FakeCluster::new(MODEL_BROKERS)))
        }
    }

    pub fn bootstrap_servers(&self) -> String {
        match self {
            Self::Model(model) => model.bootstrap_servers(),
            Self::CommitLog(_) => commit_log::ADDRESS.into(),
        }
    }

    /// Creates a topic, or adds partitions to it.
    pub fn create_topic(&mut self, topic: &str, partitions: i32, now: i64) {
        match self {
            Self::Model(model) => model.create_topic(topic, partitions as usize),
            Self::CommitLog(log) => log.create_topic(topic, partitions, now),
        }
    }

    /// Appends a batch durably.
    pub fn append(&mut self, topic: &str, index: i32, records: &[NewRecord<'_>], now: i64) {
        let batch = build_batch(records, ProducerStamp::NONE);
        match self {
            Self::Model(model) => {
                model.append_batch(topic, index, batch);
            }
            Self::CommitLog(log) => log.append(topic, index, batch, now),
        }
    }

    /// What a `read_committed` consumer gets from an offset on, if the partition exists.
    pub fn read(&mut self, topic: &str, index: i32, from: i64) -> Option<RecordPage> {
        match self {
            Self::Model(model) => Some(RecordPage::fetched(from, model.fetch(topic, index, from)?)),
            Self::CommitLog(log) => log
                .broker
                .browse(topic, index, Some(from), i64::MAX, 1 << 20)
                .ok(),
        }
    }

    pub fn group_offset(&self, group: &str, topic: &str, index: i32) -> Option<i64> {
        match self {
            Self::Model(model) => model
                .group_offsets(group)?
                .get(&(topic.to_owned(), index))
                .copied(),
            Self::CommitLog(log) => {
                let mut offsets = log.broker.committed_offsets();
                offsets
                    .find(|it| (it.0, it.1, it.2) == (group, topic, index))
                    .map(|it| it.3)
            }
        }
    }

    /// Starts a call, whose ID must be unique and positive. [`Self::poll`] returns the reply.
    pub fn handle(&mut self, call: Call, now: i64) {
        match self {
            Self::Model(model) => model.handle(call, now),
            Self::CommitLog(log) => log.handle(call.id, &call.frame, now),
        }
    }

    pub fn poll(&mut self, now: i64) -> Vec<Reply> {
        match self {
            Self::Model(model) => model.poll(now),
            Self::CommitLog(log) => log.poll(now),
        }
    }

    /// Whether writes wait for [`Self::flush`].
    pub fn is_dirty(&self) -> bool {
        matches!(self, Self::CommitLog(log) if log.broker.is_dirty())
    }

    pub fn flush(&mut self, now: i64) {
        if let Self::CommitLog(log) = self {
            log.flush(now);
        }
    }
}
