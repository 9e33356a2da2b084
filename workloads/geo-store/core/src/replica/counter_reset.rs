//! Tombstones for the counters that a deletion has only hidden.
//!
//! A counter's entry is cumulative, so a concurrent increment moves its actor's whole total out of
//! the mask. Only a tombstone records the total to subtract. If the deleting request has no memory
//! left for those, its replica writes them in steps. An increment that arrives first would overwrite
//! the deleted total, so every replica that has the mask writes that tombstone during the merge.
//! Of several tombstones the latest total wins, which is the one that the deletion observed.

use bytes::Bytes;
use quorate_store::{Read, StateError};

use super::entry::Entry;
use super::mask::Mask;
use super::row::Row;
use super::table::{Record, malformed};
use super::transaction::{Environment, Transaction};
use super::{Delta, Replica, keys};
use crate::causal::Partition;

/// The most keys that one call of [`Replica::reset_hidden_counters`] visits.
const MAX_KEYS: usize = 64;

/// The live counter entries of `old` that `new` continues with further increments.
pub fn continued_counters(old: &Row, new: &Row) -> Vec<Entry> {
    let continued = old.entries.iter().filter(|old| {
        old.id.kind.is_counter()
            && old.is_live()
            && new.get(old.id).is_some_and(|new| {
                new.first_seq == old.first_seq
                    && new.seq > old.seq
                    && new.removal.is_none_or(|removal| removal.seq < old.seq)
            })
    });
    continued.cloned().collect()
}

impl<S: Read> Replica<S> {
    /// Sets whether the replica writes these tombstones (the default). A store that has lost writes
    /// must make no update until it is repaired, because its peers may have pruned what it lacks.
    pub fn set_writes_resets(&mut self, writes_resets: bool) {
        self.writes_resets = writes_resets;
    }

    /// Takes a step in writing the tombstones of hidden counters. Returns whether more steps are
    /// needed, in which case the partition must not be dropped.
    pub fn reset_hidden_counters(
        &mut self,
        partition: Partition,
        now_ms: u64,
    ) -> Result<bool, StateError> {
        if !self.writes_resets {
            return Ok(false);
        }
        let at = usize::from(partition);
        let mut budget = self.config.deletion_step_bytes();
        for _ in 0..MAX_KEYS {
            let Some((head, from)) = self.table.indexes[at].resetting.pop_first() else {
                break;
            };
            let next = self.reset(&head, now_ms, |transaction| {
                let head = transaction.head().clone();
                let deleted = Mask::of_deletions(&head.row);
                if deleted.is_empty() {
                    return Ok(None);
                }
                let matches = |entry: &Entry| entry.id.kind.is_counter() && deleted.hides(entry);
                let next = transaction.delete_descendants(&head, &from, &matches, budget)?;
                budget = budget.saturating_sub(transaction.saved_bytes);
                Ok(next)
            })?;
            if let Some(next) = next {
                self.table.indexes[at].resetting.insert(head, next);
            }
            if budget == 0 {
                break;
            }
        }
        Ok(!self.table.indexes[at].resetting.is_empty())
    }

    /// The deltas of the tombstones that merges and [`Replica::reset_hidden_counters`] have written
    /// since the last call. The caller replicates them.
    pub fn take_resets(&mut self) -> Vec<Delta> {
        std::mem::take(&mut self.resets)
    }

    /// After a merge has continued the entries `old` of a row: subtracts the deleted ones.
    pub(super) fn reset_continued(
        &mut self,
        mut record: Record,
        mut old: Vec<Entry>,
        now_ms: u64,
    ) -> Result<(), StateError> {
        // A deletion never hides a counter in the head row.
        if old.is_empty() || keys::is_head(&record.key) || !self.writes_resets {
            return Ok(());
        }
        let length = keys::head_length(&record.key).ok_or_else(|| malformed(&record.key))?;
        let head = self.table.get(record.key.slice(..length))?;
        let deleted = Mask::of_deletions(&head.row);
        old.retain(|old| {
            let new = record.row.get(old.id).expect("the entry was continued");
            deleted.hides(old) && !deleted.hides(new)
        });
        if old.is_empty() {
            return Ok(());
        }
        self.table.limit_counts.resets_in_merges += 1;
        self.reset(&head.key, now_ms, |transaction| {
            for mut tombstone in old {
                tombstone.remove(transaction.dot);
                record.row.join(&tombstone, |_| false);
            }
            transaction.save(&mut record)?;
            Ok(None)
        })?;
        Ok(())
    }

    /// Runs `body` on the key of a head row, unless the key has moved to its hash tag's partition.
    fn reset(
        &mut self,
        head: &Bytes,
        now_ms: u64,
        body: impl FnOnce(&mut Transaction<'_, S>) -> Result<Option<Bytes>, StateError>,
    ) -> Result<Option<Bytes>, StateError> {
        let key = keys::user_key(head).ok_or_else(|| malformed(head))?;
        if self.head_key(key) != *head {
            return Ok(None);
        }
        let environment = Environment {
            session: None,
            is_stable: &|_, _| false,
            now_ms,
        };
        let (next, deltas, _) = self.transact(key, environment, body)?;
        self.resets.extend(deltas);
        Ok(next)
    }
}
