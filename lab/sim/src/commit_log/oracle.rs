//! The safety invariants: the checker's rules for logs, and that compaction keeps the latest value of each key.

use std::collections::BTreeMap;

use quorate_check::commit_log::{Anomaly, Records, Spot};

use super::client::key_of;

/// Checks what the clients observe.
#[derive(Debug)]
pub struct Oracle {
    records: Records,
    /// The group's last acknowledged offset commit.
    pub committed: i64,
}

fn hold(verdict: Result<(), Anomaly>) {
    verdict.unwrap_or_else(|anomaly| panic!("{anomaly}"));
}

impl Oracle {
    pub fn new(compacts: bool) -> Self {
        Self {
            records: Records::new(compacts),
            committed: 0,
        }
    }

    /// Records the offsets that a producer got for a batch.
    pub fn acknowledged(&mut self, client: usize, (partition, first): Spot, values: &[u64]) {
        for (offset, value) in (first..).zip(values) {
            hold(
                self.records
                    .acknowledged(client, (partition, offset), *value),
            );
        }
    }

    /// Records a read by a consumer at position `next`.
    pub fn read(&mut self, next: i64, spot: Spot, value: u64) {
        hold(self.records.read(next, spot, value));
        // All tombstones of a key have the same value, so they are not checked for duplicates.
        if key_of(value) != value {
            hold(self.records.once(spot, value));
        }
    }

    /// Checks the last offset read for each key after a full scan. A deleted key may be absent.
    pub fn is_latest(&self, partition: i32, read: &BTreeMap<(i32, u64), i64>) {
        let values = self.records.of(partition);
        let known: BTreeMap<_, _> = values
            .map(|(offset, value)| (key_of(value), (offset, value)))
            .collect();
        for (key, (offset, value)) in known {
            let found = read.get(&(partition, key)).copied();
            let is_deleted = found.is_none() && key == value;
            assert!(
                is_deleted || found >= Some(offset),
                "latest: key {key} of partition {partition} was written at {offset} but last read at {found:?}"
            );
        }
    }

    /// Checks that a full scan, which ended at this offset, covered all acknowledged records.
    pub fn is_all(&self, partition: i32, end: i64) {
        hold(self.records.ends_at((partition, end)));
    }
}
