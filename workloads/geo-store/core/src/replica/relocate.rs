//! Moves the tagged keys of a source partition to the partitions of their hash tags.
//!
//! Dots count per partition, so the move renames every actor in the rows, by a function of the
//! actor and the source. The destination's version vector gets the renamed entries of the source's.
//! That commutes with merging: each replica moves its own rows at a time of its own, and
//! anti-entropy then merges them to what it would have made of them in the source.
//!
//! # Invariant
//! Once a source has moved, its version vector says nothing about the keys that have left it. So a
//! replica must move a source before it takes any data or version of it from one that has.

use std::collections::BTreeSet;

use bytes::Bytes;
use quorate_store::{Read, StateError};

use super::entry::{Entry, Kind};
use super::row::Row;
use super::transaction::Transaction;
use super::{Replica, ReplicaError, keys};
use crate::api::{Context, Error};
use crate::causal::{Actor, Dot, Partition, VersionVector};
use crate::partition_set::PartitionSet;

/// Stands for the move of a source, in a session or a context that has seen the moved keys.
pub(crate) const MOVE: Dot = Dot {
    actor: Actor::MAX,
    seq: 1,
};

/// An actor's name in the rows that have left a source. It belongs to no running process. Actors
/// keep their order, which decides between writes with equal timestamps.
fn renamed(dot: Dot, source: Partition) -> Dot {
    let actor = dot.actor.wrapping_add((u64::from(source) + 1) << 40);
    Dot { actor, ..dot }
}

fn rename_entry(entry: &mut Entry, source: Partition) {
    entry.id.actor = renamed(entry.dot(), source).actor;
    if let Some(removal) = &mut entry.removal {
        removal.by = renamed(removal.by, source);
    }
    if let Some(absorbed) = &mut entry.absorbed {
        absorbed.by = renamed(absorbed.by, source);
    }
    if entry.id.kind == Kind::Expiry {
        entry.map_listed_dots(|dot| renamed(dot, source));
    }
}

/// What other replicas are known to have of a source.
#[derive(Default)]
pub(crate) struct Elsewhere {
    /// Updates that every replica had.
    pub stable: VersionVector,
    /// The destinations that have a replica on another member.
    pub destinations: PartitionSet,
}

impl<S: Read> Replica<S> {
    /// An upper bound of the bytes that the move of a source reads and writes.
    pub(crate) fn bytes_to_move(&self, source: Partition) -> u64 {
        let index = &self.table.indexes[usize::from(source)];
        u64::from(index.has_hash_tags) * index.stats.stored_bytes
    }

    /// Moves the tagged keys of a source. Returns the partitions that received rows.
    pub(crate) fn move_keys(
        &mut self,
        source: Partition,
        elsewhere: &Elsewhere,
        now_ms: u64,
    ) -> Result<PartitionSet, StateError> {
        assert!(!self.moved().contains(source), "a source moves once");
        let (layout, version) = (self.config.layout, self.version(source).clone());
        // A disk that has gone back in time may hold entries whose tombstones the others pruned
        // before they moved, and the destination's version vector would not show that. So it
        // leaves out the actors of which it has nothing new.
        let is_stale = !version.dominates(&elsewhere.stable);
        let is_obsolete = |destination, dot: Dot| {
            is_stale
                && elsewhere.destinations.contains(destination)
                && elsewhere.stable.get(dot.actor) >= version.get(dot.actor).max(dot.seq)
        };
        // Only the actors that occur in the rows enter a version vector, which keeps it small.
        let mut actors = BTreeSet::new();
        let (mut destinations, mut has_uncovered) = <(PartitionSet, PartitionSet)>::default();
        let range = layout.partition_range(source);
        let mut next = (self.bytes_to_move(source) > 0).then_some(range.start);
        while let Some(start) = next {
            let records;
            (records, next) = self
                .table
                .records(&start, &range.end, self.config.chunk_rows)?;
            for mut record in records {
                let Some(bucket) = layout.destination_of_row(&record.key) else {
                    continue;
                };
                let (destination, _) = layout.split(bucket);
                let mut row = std::mem::take(&mut record.row);
                self.table.put(&mut record)?;
                row.entries
                    .retain(|entry| !entry.dots().all(|dot| is_obsolete(destination, dot)));
                let dots = row.entries.iter().flat_map(Entry::dots);
                for dot in dots.filter(|dot| !is_obsolete(destination, *dot)) {
                    actors.insert((destination, dot.actor));
                    if !version.covers(dot) {
                        has_uncovered.insert(destination);
                    }
                }
                destinations.insert(destination);
                let key = [&bucket.to_be_bytes(), &record.key[2..]].concat();
                self.insert_renamed(source, key.into(), row, now_ms)?;
            }
        }
        for (destination, actor) in actors {
            let seq = version.get(actor);
            self.versions[usize::from(destination)].advance(renamed(Dot { actor, seq }, source));
        }
        // Updates that arrived beyond a gap are in no version vector. An update without a delta
        // makes the other replicas pull them nonetheless.
        for destination in has_uncovered.iter() {
            let versions = &mut self.versions[usize::from(destination)];
            versions.record(versions.next_dot(self.config.actor));
        }
        // The removal of the moved rows has no dot, and pruned tombstones were not renamed.
        for partition in destinations.iter().chain([source]) {
            self.assume_all_pruned(partition);
        }
        self.table.mark_moved(source);
        Ok(destinations)
    }

    fn insert_renamed(
        &mut self,
        source: Partition,
        key: Bytes,
        mut row: Row,
        now_ms: u64,
    ) -> Result<(), StateError> {
        for entry in &mut row.entries {
            rename_entry(entry, source);
        }
        row.entries.sort_by_key(|entry| entry.id);
        let (destination, _) = self.config.layout.split(keys::bucket_of(&key));
        // A restore may have merged the same key from a part that had moved it already.
        let end = [&key[..], &[0]].concat();
        let rows = [(key.clone(), row)];
        let conflicts = self.conflicts.len();
        self.merge_range(
            destination,
            (&key, &end),
            &rows,
            &Default::default(),
            now_ms,
        )?;
        self.conflicts.truncate(conflicts);
        Ok(())
    }
}

impl<S: Read> Transaction<'_, S> {
    /// A client's context in terms of the partition in which the register is now.
    pub fn current_context(&self, row: &Row, context: &Context) -> Result<Context, ReplicaError> {
        let source = self.table.layout.source_of_moved_row(&self.head().key);
        match (source, context.0.strip_suffix(&[(MOVE, 0)])) {
            (None, None) => Ok(context.clone()),
            (Some(_), Some(siblings)) => Ok(Context(siblings.to_vec())),
            (None, Some(_)) => Err(Error::Unavailable(
                "this key is moving to the partition of its hash tag; retry".into(),
            )
            .into()),
            (Some(source), None) => {
                // A sibling that was pruned before the move must get no tombstone, because no
                // version vector would ever cover that.
                let may_exist = |&&(dot, _): &&(Dot, u16)| {
                    let actor = renamed(dot, source).actor;
                    !(self.environment.is_stable)(source, dot)
                        || row.entries.iter().any(|entry| entry.id.actor == actor)
                };
                let siblings = context.0.iter().filter(may_exist);
                let siblings = siblings.map(|&(dot, index)| (renamed(dot, source), index));
                Ok(Context(siblings.collect()))
            }
        }
    }
}
