//! The change feed: the most recent changes in revision order, in memory.

use std::collections::VecDeque;

use crate::{Change, Interval};

/// A read ends at the first revision beyond this size, which bounds how long it delays the state
/// machine.
const MAX_READ_BYTES: usize = 64 << 10;

/// Holds every change after `evicted`, up to `latest`.
#[derive(Debug, Default)]
pub(super) struct ChangeFeed {
    pub evicted: u64,
    pub latest: u64,
    changes: VecDeque<Change>,
    bytes: usize,
}

impl ChangeFeed {
    /// Appends changes, and moves on to `revision`. False if a revision was skipped.
    pub fn extend(&mut self, changes: Vec<Change>, revision: u64, max_bytes: usize) -> bool {
        let mut has_skipped = false;
        for change in changes {
            has_skipped |= self.skip_to(change.revision - 1);
            self.latest = change.revision;
            self.bytes += change.size();
            self.changes.push_back(change);
        }
        has_skipped |= self.skip_to(revision);
        // The latest revision always stays, because feature level 1 stores no history.
        while self.bytes > max_bytes
            && let Some(oldest) = self
                .changes
                .pop_front_if(|change| change.revision < revision)
        {
            self.bytes -= oldest.size();
            self.evicted = oldest.revision;
        }
        !has_skipped
    }

    fn skip_to(&mut self, revision: u64) -> bool {
        let is_ahead = revision > self.latest;
        if is_ahead {
            *self = Self {
                evicted: revision,
                latest: revision,
                ..Self::default()
            };
        }
        is_ahead
    }

    /// The next changes of a range, and the revision up to which they are complete. `None` if they
    /// were evicted.
    pub fn read(
        &self,
        range: &Interval,
        after: u64,
        through: u64,
        max_changes: usize,
    ) -> Option<(Vec<Change>, u64)> {
        if after < self.evicted {
            return None;
        }
        let first = self
            .changes
            .partition_point(|change| change.revision <= after);
        let (mut found, mut bytes, mut reached) = (Vec::new(), 0, after);
        for (count, change) in self.changes.range(first..).enumerate() {
            let is_done = reached >= through || count >= max_changes || bytes >= MAX_READ_BYTES;
            if is_done && change.revision > reached {
                break;
            }
            reached = change.revision;
            if range.contains(&change.key) {
                bytes += change.size();
                found.push(change.clone());
            }
        }
        Some((found, reached))
    }
}
