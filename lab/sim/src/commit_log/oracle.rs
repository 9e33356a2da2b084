//! The test oracle of the CommitLog simulation: no acknowledged record is lost, duplicated or
//! reordered.

use std::collections::BTreeSet;

use quorate_check::commit_log::{Anomaly, LogChecker, RecordPosition};

use super::client::keys::key_of;
use crate::queue::Time;

/// Checks what the clients observe.
#[derive(Debug)]
pub struct Oracle {
    records: LogChecker,
    /// The group's last acknowledged offset commit.
    pub committed: OffsetCommit,
    /// The producer ids and epochs that were handed out.
    producers: BTreeSet<(i64, i16)>,
}

/// An offset, and when its commit was sent.
#[derive(Clone, Copy, Debug, Default)]
pub struct OffsetCommit {
    pub offset: i64,
    pub sent_at: Time,
}

fn assert_ok(verdict: Result<(), Anomaly>) {
    verdict.unwrap_or_else(|anomaly| panic!("{anomaly}"));
}

impl Oracle {
    pub fn new(compacts: bool) -> Self {
        Self {
            records: LogChecker::new(compacts),
            committed: OffsetCommit::default(),
            producers: BTreeSet::new(),
        }
    }

    /// Records the result of an InitProducerId.
    pub fn new_producer(&mut self, identity: (i64, i16)) {
        assert!(
            self.producers.insert(identity),
            "producers: two have the id and epoch {identity:?}"
        );
    }

    /// The highest producer id that was handed out.
    pub fn highest_producer(&self) -> Option<i64> {
        self.producers.last().map(|(id, _)| *id)
    }

    /// Records the offsets that a producer got for a batch.
    pub fn acknowledged(
        &mut self,
        client: usize,
        (partition, first): RecordPosition,
        values: &[u64],
    ) {
        for (offset, value) in (first..).zip(values) {
            assert_ok(
                self.records
                    .acknowledged(client, (partition, offset), *value),
            );
        }
    }

    /// Records a read by a consumer at position `next`.
    pub fn read(&mut self, next: i64, position: RecordPosition, value: u64) {
        assert_ok(self.records.read(next, position, value));
        // All tombstones of a key have the same value, so they are not checked for duplicates.
        if key_of(value) != value {
            assert_ok(self.records.check_unique(position, value));
        }
    }

    /// Checks that a log which ends at this offset has all acknowledged records.
    pub fn check_log_end(&self, partition: i32, end: i64) {
        assert_ok(self.records.check_end((partition, end)));
    }
}
