//! The state of the transactional clients, and the fetches of the `read_committed` consumer.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_check::commit_log::TransactionChecker;
use quorate_kafka::apis::*;
use quorate_kafka::{AbortedFilter, Batch, ErrorCode, READ_COMMITTED};

use super::group_member::GroupMembers;
use super::model::TransactionModel;
use super::producer::{Producer, Step, TOPIC};
use crate::commit_log::client::keys::value_of;
use crate::commit_log::codec::encode;
use crate::commit_log::committed_log::{CommittedLog, LogSlice};

/// Connections are numbered from here, above those of the other clients.
pub const FIRST_CONNECTION: usize = 1000;
/// The producers come first, then the consumer.
pub const CLIENTS: usize = 3;

/// The transactional clients and their history.
pub struct Transactions {
    pub(super) producers: [Producer; CLIENTS - 1],
    /// The connection on which each client waits.
    pub(super) waiting: [usize; CLIENTS],
    pub(super) last_connection: usize,
    /// The consumer's positions.
    positions: BTreeMap<i32, i64>,
    /// The group of each transaction, by its number.
    pub(super) groups: Vec<String>,
    pub(super) checker: TransactionChecker,
    pub model: TransactionModel,
    pub members: GroupMembers,
    /// The requests of fenced producers, by connection.
    pub(super) zombies: BTreeMap<usize, (Step, Producer)>,
}

impl Default for Transactions {
    fn default() -> Self {
        Self {
            producers: [false, true].map(|bumps| Producer::new(bumps.to_string(), bumps)),
            waiting: [0; CLIENTS],
            last_connection: FIRST_CONNECTION,
            positions: BTreeMap::new(),
            groups: Vec::new(),
            model: TransactionModel::default(),
            members: GroupMembers::default(),
            zombies: BTreeMap::new(),
            checker: TransactionChecker::default(),
        }
    }
}

impl Transactions {
    pub(super) fn fetch(&self, index: i32) -> Bytes {
        let offset = self.positions.get(&index).copied().unwrap_or(0);
        let partitions = vec![FetchPartition {
            index,
            offset,
            max_bytes: 500,
            ..Default::default()
        }];
        let topics = vec![FetchTopic {
            name: TOPIC.into(),
            id: 0,
            partitions,
        }];
        encode(
            0,
            12,
            &FetchRequest {
                max_wait_ms: 20,
                min_bytes: 1,
                max_bytes: 500,
                isolation: READ_COMMITTED,
                topics,
                ..Default::default()
            },
        )
    }

    pub(super) fn on_fetch(&mut self, found: FetchedPartition, log: Option<&CommittedLog>) {
        if found.error == ErrorCode::OFFSET_OUT_OF_RANGE {
            *self.positions.entry(found.index).or_default() = found.log_start.max(0);
        }
        let batches = found.records.unwrap_or_default();
        let aborted = found.aborted.unwrap_or_default();
        let Some(last) = Batch::all(&batches).last() else {
            return;
        };
        let end = last.header.last_offset() + 1;
        let offsets = self.positions.insert(found.index, end).unwrap_or(0)..end;
        if let Some(log) = log {
            assert!(
                end <= log.last_stable(),
                "read_committed: {offsets:?} passes the LSO"
            );
            let slice = LogSlice {
                offsets,
                batches: batches.clone(),
                aborted: aborted.clone(),
            };
            // The keys are unique, so compaction removes no visible record.
            log.compare(slice, log.end(), None)
                .unwrap_or_else(|why| panic!("read_committed: {why}"));
        }
        let mut aborted = AbortedFilter::new(aborted);
        for batch in Batch::all(&batches) {
            let is_visible = aborted.is_visible(&batch);
            for record in batch.records().flatten().filter(|_| is_visible) {
                self.checker
                    .read(value_of(&record))
                    .unwrap_or_else(|anomaly| panic!("{anomaly}"));
            }
        }
    }
}
