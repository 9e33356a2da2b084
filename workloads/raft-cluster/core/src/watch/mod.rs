//! Watches: which watcher still has to be sent which changes.
//!
//! - A watcher gets every change of its range after its start, once, in revision order, and all
//!   changes of a revision together.
//! - A watcher is a cursor and has no queue. It reads the shared feed of recent changes, or the
//!   stored history if it has fallen behind the feed.
//! - A watcher whose keys do not change costs nothing, and compaction never cancels it.

mod feed;
mod index;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};

use self::feed::ChangeFeed;
use self::index::RangeIndex;
use crate::{Change, Interval, Limits};

/// Identifies a client's stream of watchers on one member.
pub type StreamId = u64;
/// Identifies a watcher within its stream.
pub type WatchId = i64;

/// The next step of one watcher. It is offered again until the caller calls [`WatchHub::advance`],
/// so a caller that has no memory for the changes can drop them.
#[derive(Debug, PartialEq, Eq)]
pub enum Delivery {
    /// Changes to send, possibly none, and the revision up to which they are complete.
    Changes(Vec<Change>, u64),
    /// The caller must read [`crate::View::changes`].
    Backfill {
        /// The watched keys.
        range: Interval,
        /// The last revision that the watcher has.
        after: u64,
    },
}

/// The watchers of one member.
#[derive(Debug, Default)]
pub struct WatchHub {
    feed: ChangeFeed,
    index: RangeIndex,
    streams: BTreeMap<StreamId, Stream>,
    len: usize,
    limits: Limits,
}

#[derive(Debug, Default)]
struct Stream {
    watchers: BTreeMap<WatchId, Watcher>,
    /// The watchers with `after < through`.
    unsynced: BTreeSet<WatchId>,
    /// Watchers take turns, so that one with a long backlog does not starve the others.
    last_served: WatchId,
}

#[derive(Debug)]
struct Watcher {
    range: Interval,
    /// Every matching change up to this revision was delivered.
    after: u64,
    /// No published change above this revision matches.
    through: u64,
}

impl Stream {
    /// Notes that the revisions `first..=last` may concern a watcher. True if the stream was idle.
    fn mark(&mut self, id: WatchId, first: u64, last: u64) -> bool {
        let watcher = self.watchers.get_mut(&id).expect("the watcher exists");
        watcher.through = last;
        if last <= watcher.after || !self.unsynced.insert(id) {
            return false;
        }
        watcher.after = watcher.after.max(first - 1);
        self.unsynced.len() == 1
    }
}

impl WatchHub {
    /// A hub with other limits than the defaults.
    pub fn with_limits(limits: Limits) -> Self {
        Self {
            limits,
            ..Self::default()
        }
    }

    /// Publishes the changes of a batch after it was written to the store, which is now at
    /// `revision`. Keeps `feed_bytes` of recent changes. Returns the streams that stop being idle.
    pub fn publish(
        &mut self,
        changes: Vec<Change>,
        revision: u64,
        feed_bytes: usize,
    ) -> Vec<StreamId> {
        let (before, mut woken) = (self.revision(), Vec::new());
        let matched = self.index.matches(&changes);
        if self.feed.extend(changes, revision, feed_bytes) {
            for (watchers, first, last) in matched {
                for (stream, id) in watchers {
                    let found = self.streams.get_mut(stream).expect("the stream exists");
                    woken.extend(found.mark(*id, first, last).then_some(*stream));
                }
            }
            return woken;
        }
        // A snapshot or an import skipped revisions, and only the stored history has their changes.
        let latest = self.revision();
        for (stream, found) in &mut self.streams {
            for id in found.watchers.keys().copied().collect::<Vec<_>>() {
                woken.extend(found.mark(id, before + 1, latest).then_some(*stream));
            }
        }
        woken
    }

    /// The last published revision.
    pub fn revision(&self) -> u64 {
        self.feed.latest
    }

    /// The revision after which the feed has every change.
    pub fn feed_start(&self) -> u64 {
        self.feed.evicted
    }

    /// The number of watchers.
    pub fn watchers(&self) -> usize {
        self.len
    }

    /// Adds a watcher of the changes after a revision, which may be in the future.
    pub fn add(&mut self, stream: StreamId, id: WatchId, range: Interval, after: u64) {
        self.index.insert(&range, (stream, id));
        let (through, found) = (self.feed.latest, self.streams.entry(stream).or_default());
        let replaced = found.watchers.insert(
            id,
            Watcher {
                range,
                after,
                through,
            },
        );
        assert!(replaced.is_none(), "the watch ID is in use");
        found.unsynced.extend((after < through).then_some(id));
        self.len += 1;
    }

    /// Removes a watcher, if it exists.
    pub fn remove(&mut self, stream: StreamId, id: WatchId) {
        if let Some(found) = self.streams.get_mut(&stream)
            && let Some(watcher) = found.watchers.remove(&id)
        {
            found.unsynced.remove(&id);
            self.index.remove(&watcher.range, (stream, id));
            self.len -= 1;
        }
    }

    /// Removes a stream with its watchers.
    pub fn close(&mut self, stream: StreamId) {
        for (id, watcher) in self
            .streams
            .remove(&stream)
            .into_iter()
            .flat_map(|it| it.watchers)
        {
            self.index.remove(&watcher.range, (stream, id));
            self.len -= 1;
        }
    }

    /// The next step of a stream. `None` means that all its watchers have everything up to
    /// [`Self::revision`], which may then be reported as progress.
    pub fn next(&self, stream: StreamId) -> Option<(WatchId, Delivery)> {
        let found = self.streams.get(&stream)?;
        let mut later = found
            .unsynced
            .range((Excluded(found.last_served), Unbounded));
        let id = *later.next().or(found.unsynced.first())?;
        let Watcher {
            range,
            after,
            through,
        } = &found.watchers[&id];
        let max_changes = self.limits.max_feed_changes;
        let Some((changes, reached)) = self.feed.read(range, *after, *through, max_changes) else {
            return Some((
                id,
                Delivery::Backfill {
                    range: range.clone(),
                    after: *after,
                },
            ));
        };
        Some((id, Delivery::Changes(changes, reached)))
    }

    /// Records that a watcher has everything up to `reached`.
    pub fn advance(&mut self, stream: StreamId, id: WatchId, reached: u64) {
        let found = self.streams.get_mut(&stream).expect("the stream exists");
        let watcher = found.watchers.get_mut(&id).expect("the watcher exists");
        watcher.after = watcher.after.max(reached);
        found.last_served = id;
        if watcher.after >= watcher.through {
            found.unsynced.remove(&id);
        }
    }
}
