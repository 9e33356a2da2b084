//! Checks the invariant that all others rest on: a version vector covers an update only if the
//! replica has its effect. An update's effects are taken from the disk that stores it first.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_geo_store_core::causal::{Dot, Partition, VersionVector};
use quorate_geo_store_core::replica::{Entry, EntryId, Layout};
use quorate_store::{Batch, BatchWrite, Read};

use super::machine::{Disk, NO_IO_ERRORS};

/// The updates of one entry of a row.
#[derive(Debug, Default)]
struct EntryHistory {
    /// The sequence numbers of its actor's writes.
    writes: BTreeSet<u64>,
    /// Each removal, and the last write that it observed.
    removals: BTreeMap<Dot, u64>,
}

/// The effects of all updates.
#[derive(Default)]
pub struct Entries {
    rows: BTreeMap<Bytes, BTreeMap<EntryId, EntryHistory>>,
    /// The rows that each update has changed.
    changed_by: BTreeMap<(Partition, Dot), BTreeSet<Bytes>>,
    /// The largest size that each row has had, with its key.
    max_bytes: BTreeMap<Bytes, u64>,
}

impl Entries {
    /// Notes the effects of the new updates in a batch. Returns the rows that the batch changes.
    pub fn record(
        &mut self,
        batch: &Batch,
        layout: Layout,
        is_new: impl Fn(Partition, Dot) -> bool,
    ) -> BTreeSet<Bytes> {
        let mut changed = BTreeSet::new();
        for write in &batch.writes {
            let (key, value) = match write {
                BatchWrite::Put(key, value) => (key, Some(value)),
                BatchWrite::Delete(key) => (key, None),
                BatchWrite::DeleteRange(..) => continue,
            };
            let Some((partition, entries)) = layout.inspect_row(key, value) else {
                continue;
            };
            changed.insert(key.clone());
            let max_bytes = self.max_bytes.entry(key.clone()).or_default();
            *max_bytes = (*max_bytes).max((key.len() + value.map_or(0, Bytes::len)) as u64);
            let row = self.rows.entry(key.clone()).or_default();
            for entry in entries {
                for dot in entry.dots().filter(|dot| is_new(partition, *dot)) {
                    self.changed_by
                        .entry((partition, dot))
                        .or_default()
                        .insert(key.clone());
                    let history = row.entry(entry.id).or_default();
                    history.writes.insert(entry.seq);
                    history.removals.extend(
                        entry
                            .removal
                            .filter(|it| it.by == dot)
                            .map(|it| (dot, it.seq)),
                    );
                }
            }
        }
        changed
    }

    /// The rows of the updates that a version vector has gained.
    pub fn gained(
        &self,
        partition: Partition,
        old: &VersionVector,
        new: &VersionVector,
    ) -> Vec<Bytes> {
        let advanced = new.dots().filter(|dot| !old.covers(*dot));
        let updates = advanced.flat_map(|last| {
            let first = Dot {
                seq: old.get(last.actor) + 1,
                ..last
            };
            self.changed_by
                .range((partition, first)..=(partition, last))
        });
        updates.flat_map(|(_, rows)| rows).cloned().collect()
    }

    /// The size of the rows that each update between two version vectors has written.
    pub fn bytes_between(
        &self,
        partition: Partition,
        old: &VersionVector,
        new: &VersionVector,
    ) -> u64 {
        let rows = self.gained(partition, old, new);
        rows.iter().map(|row| self.page_bytes(row)).sum()
    }

    /// The size of all rows that have ever been written.
    pub fn total_bytes(&self) -> u64 {
        self.max_bytes.keys().map(|row| self.page_bytes(row)).sum()
    }

    /// The most that a row adds to a page, which repeats the dependencies in its key's head row.
    fn page_bytes(&self, row: &Bytes) -> u64 {
        let head = (1..row.len()).find_map(|length| self.max_bytes.get(&row[..length]));
        self.max_bytes[row] + head.copied().unwrap_or(0)
    }

    /// A row has no entry that a covered update has replaced, and lacks none that is current.
    pub fn check_row(&self, at: usize, disk: &Disk, layout: Layout, key: &Bytes) {
        let value = disk.rows.get(key).expect(NO_IO_ERRORS);
        let (partition, stored) = layout
            .inspect_row(key, value.as_ref())
            .expect("the row decodes");
        let version = &disk.versions[usize::from(partition)];
        for (id, history) in &self.rows[key] {
            let live = stored.iter().find(|it| it.id == *id && it.is_live());
            assert!(
                history.allows(live, version.get(id.actor), version),
                "version vector: n-{at} has {live:?} for {id:?} of {key:?} at {version:?}, after {history:?}"
            );
        }
    }
}

impl EntryHistory {
    /// `covered` is the sequence number of the entry's actor in `version`.
    fn allows(&self, live: Option<&Entry>, covered: u64, version: &VersionVector) -> bool {
        let Some(entry) = live else {
            // A replica can be ahead of its version vector, so any removal explains an absence.
            let last = *self.writes.last().expect("the entry was written");
            return last > covered || self.removals.values().any(|seq| *seq >= last);
        };
        let is_overwritten = self.writes.range(..=covered).next_back() > Some(&entry.seq);
        let is_removed = self
            .removals
            .iter()
            .any(|(by, seq)| version.covers(*by) && *seq >= entry.seq);
        !is_overwritten && !is_removed
    }
}
