//! Finds the watchers of a key. Each range is filed under the prefix that all its keys share, so a
//! lookup costs one search per prefix length in use.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::{StreamId, WatchId};
use crate::layout::prefix_end;
use crate::{Change, Interval};

type Watchers = BTreeSet<(StreamId, WatchId)>;
type Ranges = Vec<(Interval, Watchers)>;

/// The watched ranges, by prefix length and prefix.
#[derive(Debug, Default)]
pub(super) struct RangeIndex(BTreeMap<usize, BTreeMap<Bytes, Ranges>>);

impl RangeIndex {
    pub fn insert(&mut self, range: &Interval, watcher: (StreamId, WatchId)) {
        let prefix = shared_prefix(range);
        let ranges = self
            .0
            .entry(prefix.len())
            .or_default()
            .entry(prefix)
            .or_default();
        match ranges.iter_mut().find(|(other, _)| other == range) {
            Some((_, watchers)) => _ = watchers.insert(watcher),
            None => ranges.push((range.clone(), [watcher].into())),
        }
    }

    pub fn remove(&mut self, range: &Interval, watcher: (StreamId, WatchId)) {
        let prefix = shared_prefix(range);
        let prefixes = self.0.get_mut(&prefix.len()).expect("the range is indexed");
        let ranges = prefixes.get_mut(&prefix).expect("the range is indexed");
        ranges.retain_mut(|(_, watchers)| !(watchers.remove(&watcher) && watchers.is_empty()));
        if ranges.is_empty() {
            prefixes.remove(&prefix);
        }
        if prefixes.is_empty() {
            self.0.remove(&prefix.len());
        }
    }

    /// The watchers of each changed range, with the first and the last revision that changed it.
    pub fn matches<'a>(
        &'a self,
        changes: &[Change],
    ) -> impl Iterator<Item = (&'a Watchers, u64, u64)> + use<'a> {
        let mut matched = BTreeMap::new();
        for Change { key, revision, .. } in changes {
            let candidates = self
                .0
                .range(..=key.len())
                .filter_map(|(length, prefixes)| prefixes.get(&key[..*length]));
            for (_, watchers) in candidates
                .flatten()
                .filter(|(range, _)| range.contains(key))
            {
                // A watcher has one range, so the first watcher identifies it.
                matched
                    .entry(watchers.first())
                    .or_insert((watchers, *revision, 0))
                    .2 = *revision;
            }
        }
        matched.into_values()
    }
}

fn shared_prefix(Interval { start, end }: &Interval) -> Bytes {
    if *end == prefix_end(start) {
        return start.clone();
    }
    let pairs = start.iter().zip(end.iter().flatten());
    start.slice(..pairs.take_while(|(a, b)| a == b).count())
}
