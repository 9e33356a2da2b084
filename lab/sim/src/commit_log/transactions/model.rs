//! Follows the committed records of `__transaction_state`, and checks every committed batch and
//! marker against them. These are the invariants of the core's `transaction_coordinator` module.

use std::collections::{BTreeMap, BTreeSet};

use quorate_commit_log_core::{Offset, PartitionId};
use quorate_kafka::{Batch, Marker};

use crate::commit_log::codec::decode_value;
use crate::commit_log::committed_log::CommittedLogs;
use crate::queue::Time;

const EMPTY: i8 = 0;
const ONGOING: i8 = 1;
const PREPARE_COMMIT: i8 = 2;
const PREPARE_ABORT: i8 = 3;
const COMPLETE_COMMIT: i8 = 4;
const COMPLETE_ABORT: i8 = 5;

quorate_kafka::message! {
    /// The stored format of a transactional id's state.
    struct StateRecord {
        version: i16,
        producer: i64 = -1,
        epoch: i16 = -1,
        previous_producer: i64,
        previous_epoch: i16,
        marker_producer: i64,
        marker_epoch: i16,
        timeout_ms: i32,
        state: i8,
        started_at: i64,
        partitions: BTreeMap<String, BTreeSet<i32>>,
    }
}

impl StateRecord {
    pub fn has_partition(&self, topic: &str, index: i32) -> bool {
        self.partitions
            .get(topic)
            .is_some_and(|it| it.contains(&index))
    }

    pub fn is_idle(&self) -> bool {
        matches!(self.state, EMPTY | COMPLETE_COMMIT | COMPLETE_ABORT)
    }
}

#[derive(Debug, Default)]
pub struct TransactionalId {
    pub record: StateRecord,
    /// When its last decision to commit became durable.
    pub committed_at: Time,
    /// The producer epoch of its last transaction.
    writer_epoch: i16,
    /// The number of its completed transactions.
    completed: u64,
}

#[derive(Default)]
pub struct TransactionModel {
    pub ids: BTreeMap<String, TransactionalId>,
    /// The batches of each transaction, by producer id and number.
    pub writes: BTreeMap<(i64, u64), Vec<(PartitionId, Offset)>>,
    /// The producer ids and epochs for which an administrator has requested an abort marker.
    pub admin_aborts: BTreeSet<(i64, i16)>,
}

impl TransactionModel {
    /// Whether the decision to abort a producer's transaction is committed, and not completed yet.
    pub fn is_aborting(&self, producer: i64) -> bool {
        let mut records = self.ids.values().map(|it| &it.record);
        records.any(|it| it.producer == producer && it.state == PREPARE_ABORT)
    }

    /// Checks a batch that is about to be appended to a committed log.
    pub fn on_commit(
        &mut self,
        logs: &CommittedLogs,
        id: PartitionId,
        batch: &Batch<'_>,
        now: Time,
    ) {
        let log = &logs[&id];
        if log.topic == "__transaction_state" {
            for record in batch.records().flatten() {
                let name = String::from_utf8_lossy(record.key.expect("the key is the id"));
                self.on_record(logs, &name, record.value.map(decode_value), now);
            }
        }
        let header = &batch.header;
        // A repeated marker finds no open transaction, and has no effect.
        if !header.is_transactional()
            || header.is_control() && !log.open.contains_key(&header.producer_id)
        {
            return;
        }
        let known = self
            .ids
            .values()
            .find(|it| it.record.producer == header.producer_id);
        let known = known.expect("transactions: a producer writes before its id is committed");
        if let Some(marker) = Marker::of(batch) {
            let decision = if marker.commits {
                PREPARE_COMMIT
            } else {
                PREPARE_ABORT
            };
            let is_from_admin =
                !marker.commits && self.admin_aborts.contains(&(marker.producer, marker.epoch));
            assert!(
                known.record.state == decision
                    && (known.record.epoch == marker.epoch || is_from_admin),
                "transactions: {marker:?} is not the committed decision of {known:?}"
            );
        } else {
            assert!(
                known.record.has_partition(&log.topic, id.index)
                    && known.writer_epoch == header.producer_epoch,
                "transactions: {}-{} commits {header:?} outside the transaction of {known:?}",
                log.topic,
                id.index
            );
            let writes = self
                .writes
                .entry((header.producer_id, known.completed))
                .or_default();
            writes.push((id, header.base_offset));
        }
    }

    fn on_record(&mut self, logs: &CommittedLogs, name: &str, new: Option<StateRecord>, now: Time) {
        let known = self.ids.entry(name.into()).or_default();
        let old = std::mem::take(&mut known.record);
        let Some(new) = new else {
            assert!(old.is_idle(), "transactions: {old:?} expires");
            return;
        };
        let keeps_partitions = old
            .partitions
            .iter()
            .all(|(topic, indexes)| indexes.iter().all(|it| new.has_partition(topic, *it)));
        let is_valid = match (old.state, new.state) {
            (ONGOING, ONGOING) => keeps_partitions && new.epoch == old.epoch,
            (ONGOING, PREPARE_COMMIT | PREPARE_ABORT) => keeps_partitions && new.epoch >= old.epoch,
            (PREPARE_COMMIT, COMPLETE_COMMIT) | (PREPARE_ABORT, COMPLETE_ABORT) => {
                known.completed += 1;
                new.partitions.is_empty()
                    && logs.values().all(|it| !it.open.contains_key(&old.producer))
            }
            (_, ONGOING) => old.is_idle() && new.epoch == old.epoch,
            (_, EMPTY | PREPARE_ABORT) => old.is_idle() && new.epoch > old.epoch,
            _ => false,
        };
        assert!(
            is_valid,
            "transactions: {name} may not go from {old:?} to {new:?} now"
        );
        match new.state {
            ONGOING => known.writer_epoch = new.epoch,
            PREPARE_COMMIT => known.committed_at = now,
            _ => {}
        }
        known.record = new;
    }
}
