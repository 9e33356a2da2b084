//! What must be true of a log: what the checker demands of real ones, and of a table that the latest value of each key is there.

use std::collections::BTreeMap;

use quorate_check::commit_log::{Anomaly, Records, Spot};

use super::client::key_of;

/// See the module.
#[derive(Debug)]
pub struct Oracle {
    records: Records,
    /// The latest offset of the group that was acknowledged.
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

    /// A producer hears where its records are.
    pub fn acknowledged(&mut self, client: usize, (partition, first): Spot, values: &[u64]) {
        for (offset, value) in (first..).zip(values) {
            hold(
                self.records
                    .acknowledged(client, (partition, offset), *value),
            );
        }
    }

    /// Somebody who has come to `next` reads a record.
    pub fn read(&mut self, next: i64, spot: Spot, value: u64) {
        hold(self.records.read(next, spot, value));
        // All deletions of a key look the same.
        if key_of(value) != value {
            hold(self.records.once(spot, value));
        }
    }

    /// Everything was read again that is left of keys; where each was last. A deletion may be gone, with all before it.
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
                "latest: {key} of partition {partition} was set at {offset}, and is read at {found:?}"
            );
        }
    }

    /// Everything was read again, up to this offset.
    pub fn is_all(&self, partition: i32, end: i64) {
        hold(self.records.ends_at((partition, end)));
    }
}
