//! The change feed: the recent changes of the key-value state, in revision order.
//!
//! The feed holds every change after its compacted revision. It is in memory, so it starts empty after a restart or a snapshot
//! install. A change is published once it is committed, just before it reaches the store.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use quorate_store::StateError;

use crate::record::Record;

/// The memory of a change besides its key and record.
const OVERHEAD_BYTES: usize = 160;
/// A read ends at the first revision beyond either limit, which bounds how long it delays the state machine.
const MAX_READ_CHANGES: usize = 1024;
const MAX_READ_BYTES: usize = 64 << 10;

/// A put or a delete of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The revision. The changes of a batch share one.
    pub revision: u64,
    /// The key.
    pub key: Bytes,
    /// The encoded record; `None` for a delete.
    pub(crate) stored: Option<Bytes>,
}

impl Change {
    /// The key's record after the change; `None` for a delete.
    pub fn record(&self) -> Result<Option<Record>, StateError> {
        self.stored.clone().map(Record::from_bytes).transpose()
    }

    fn size(&self) -> usize {
        OVERHEAD_BYTES + self.key.len() + self.stored.as_ref().map_or(0, Bytes::len)
    }
}

/// The feed no longer has the changes up to this revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Compacted(pub u64);

/// The feed of one member. The state machine writes it, and any thread reads it.
#[derive(Debug)]
pub struct ChangeFeed {
    max_bytes: usize,
    history: Mutex<History>,
}

#[derive(Debug, Default)]
struct History {
    compacted: u64,
    latest: u64,
    changes: VecDeque<Change>,
    bytes: usize,
}

impl History {
    fn skip_to(&mut self, revision: u64) {
        if revision > self.latest {
            *self = Self {
                compacted: revision,
                latest: revision,
                ..Self::default()
            };
        }
    }
}

impl ChangeFeed {
    /// A feed that keeps this much history, and always the latest revision.
    pub fn new(max_bytes: usize) -> Self {
        Self {
            max_bytes,
            history: Mutex::default(),
        }
    }

    /// Publishes the changes of the next revision.
    pub(crate) fn publish(&self, revision: u64, changes: Vec<Change>) {
        let history = &mut *self.history();
        history.skip_to(revision - 1);
        history.latest = revision;
        history.bytes += changes.iter().map(Change::size).sum::<usize>();
        history.changes.extend(changes);
        while history.bytes > self.max_bytes
            && let Some(oldest) = history
                .changes
                .pop_front_if(|change| change.revision < revision)
        {
            history.bytes -= oldest.size();
            history.compacted = oldest.revision;
        }
    }

    /// Reports a revision that was read from the store. If the feed has not reached it, the store got there by a snapshot.
    pub fn observe(&self, revision: u64) {
        self.history().skip_to(revision);
    }

    /// The next changes after a revision whose keys match, and the revision up to which they are complete.
    pub fn read(
        &self,
        after: u64,
        matches: impl Fn(&[u8]) -> bool,
    ) -> Result<(Vec<Change>, u64), Compacted> {
        let history = self.history();
        if after < history.compacted {
            return Err(Compacted(history.compacted));
        }
        let first = history
            .changes
            .partition_point(|change| change.revision <= after);
        let (mut found, mut bytes, mut reached) = (Vec::new(), 0, after);
        for (count, change) in history.changes.range(first..).enumerate() {
            if change.revision > reached && (count >= MAX_READ_CHANGES || bytes >= MAX_READ_BYTES) {
                break;
            }
            reached = change.revision;
            if matches(&change.key) {
                bytes += change.size();
                found.push(change.clone());
            }
        }
        Ok((found, reached))
    }

    fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn publish(feed: &ChangeFeed, revision: u64, count: usize) {
        feed.publish(
            revision,
            vec![
                Change {
                    revision,
                    key: Bytes::new(),
                    stored: None
                };
                count
            ],
        );
    }

    fn read(feed: &ChangeFeed, after: u64) -> Result<(usize, u64), Compacted> {
        feed.read(after, |_| true)
            .map(|(changes, reached)| (changes.len(), reached))
    }

    #[test]
    fn neither_a_read_nor_compaction_splits_a_revision() {
        let feed = ChangeFeed::new(3000 * OVERHEAD_BYTES);
        publish(&feed, 1, 2000);
        publish(&feed, 2, 1);
        assert_eq!(read(&feed, 0), Ok((2000, 1)));
        publish(&feed, 3, 1000);
        assert_eq!(read(&feed, 0), Err(Compacted(1)));
        assert_eq!(read(&feed, 1), Ok((1001, 3)));
        publish(&feed, 4, 5000);
        assert_eq!(read(&feed, 3), Ok((5000, 4)));
    }

    #[test]
    fn revisions_that_a_snapshot_skipped_are_compacted() {
        let feed = ChangeFeed::new(1 << 20);
        publish(&feed, 1, 1);
        publish(&feed, 5, 1);
        assert_eq!(read(&feed, 1), Err(Compacted(4)));
        feed.observe(5);
        assert_eq!(read(&feed, 4), Ok((1, 5)));
        feed.observe(9);
        assert_eq!(read(&feed, 5), Err(Compacted(9)));
        assert_eq!(read(&feed, 9), Ok((0, 9)));
    }
}
