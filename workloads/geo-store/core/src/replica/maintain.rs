//! Background maintenance of a partition.
//!
//! Every replica prunes stable tombstones and dependencies by itself. Expiry, folding and the removal of unused markers are
//! updates: one replica makes them, and the others receive the deltas.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_store::{Read, StateError};

use super::entry::{Entry, Kind};
use super::fold::{COUNTERS, carrier, fold};
use super::table::{Record, has_only_expiry, malformed};
use super::transaction::Environment;
use super::{Delta, Maintenance, Replica, keys};
use crate::causal::{Partition, is_running};

/// The rows that a seek is charged as. Most leaves have only a few rows, so seeks dominate the time of a pass.
const SEEK_ROWS: usize = 32;
/// A row is charged as one more for each this many bytes, so that large values do not lengthen a pass.
const BYTES_PER_ROW: usize = 1024;
/// The rows that one step of deleting a large key is charged as.
const STEP_ROWS: usize = 4096;

/// One call of [`Replica::maintain`].
pub struct Pass<'a, S> {
    replica: &'a mut Replica<S>,
    partition: Partition,
    maintenance: Maintenance<'a>,
    now_ms: u64,
    deltas: Vec<Delta>,
}

impl<'a, S: Read> Pass<'a, S> {
    pub fn new(
        replica: &'a mut Replica<S>,
        partition: Partition,
        maintenance: Maintenance<'a>,
        now_ms: u64,
    ) -> Self {
        Self {
            replica,
            partition,
            maintenance,
            now_ms,
            deltas: Vec::new(),
        }
    }

    pub fn run(mut self, max_rows: usize) -> Result<Vec<Delta>, StateError> {
        let at = usize::from(self.partition);
        let index = &mut self.replica.table.indexes[at];
        index.schedule.refresh(self.maintenance);
        index.change_log.forget_stable(self.maintenance.frontier);
        let mut budget = max_rows;
        while budget > 0
            && let Some((leaf, resume_at)) = self.replica.table.indexes[at]
                .schedule
                .next(self.maintenance)
        {
            let range = self.replica.leaf_range(self.partition, leaf);
            let (records, next) = self.replica.table.records(
                &resume_at.unwrap_or(range.start),
                &range.end,
                budget,
            )?;
            let cost = |record: &Record| 1 + record.stored_bytes() / BYTES_PER_ROW;
            budget = budget.saturating_sub(records.iter().map(cost).sum::<usize>() + SEEK_ROWS);
            // The records below a deleted key are out of date.
            let mut deleted_until = Bytes::new();
            for record in records {
                if record.key < deleted_until {
                    continue;
                }
                if self.maintenance.deletes_expired && self.expire(&record, &Bytes::new())? {
                    deleted_until = keys::subtree_end(&record.key);
                } else {
                    self.maintain_row(leaf, record)?;
                }
            }
            if let Some(next) = next {
                self.replica.table.indexes[at].schedule.pause(next);
            }
        }
        if self.maintenance.deletes_expired {
            self.continue_deletions(max_rows.div_ceil(STEP_ROWS))?;
        }
        Ok(self.deltas)
    }

    fn continue_deletions(&mut self, max_steps: usize) -> Result<(), StateError> {
        for _ in 0..max_steps {
            let Some((head, from)) = self.deleting().pop_first() else {
                break;
            };
            let head = self.replica.table.get(head)?;
            self.expire(&head, &from)?;
        }
        Ok(())
    }

    fn deleting(&mut self) -> &mut BTreeMap<Bytes, Bytes> {
        &mut self.replica.table.indexes[usize::from(self.partition)].deleting
    }

    fn environment(&self) -> Environment<'a> {
        Environment {
            session: None,
            is_stable: self.maintenance.is_stable,
            now_ms: self.now_ms,
        }
    }

    /// Takes a step in deleting an expired key, or the contents that its masks hide. Returns whether the key is changing.
    fn expire(&mut self, head: &Record, from: &Bytes) -> Result<bool, StateError> {
        if self.deleting().contains_key(&head.key) {
            return Ok(true);
        }
        let frontier = self.maintenance.frontier;
        let is_expired = head.row.is_expired(self.maintenance.confirmed_ms);
        if !is_expired && !head.row.has_stable_masks(frontier) {
            return Ok(false);
        }
        let key = keys::user_key(&head.key).ok_or_else(|| malformed(&head.key))?;
        let environment = self.environment();
        let (next, deltas, _) = self.replica.transact(key, environment, |transaction| {
            if is_expired {
                transaction.delete_step(from, &|_| true)
            } else {
                transaction.purge_hidden(frontier, from)
            }
        })?;
        let has_changed = !deltas.is_empty();
        self.deltas.extend(deltas);
        if let Some(next) = next {
            self.deleting().insert(head.key.clone(), next);
        }
        Ok(has_changed)
    }

    /// Whether a row's key has masks. A fold could then mix hidden and visible totals.
    fn is_masked(&self, key: &Bytes) -> Result<bool, StateError> {
        let length = keys::head_length(key).ok_or_else(|| malformed(key))?;
        Ok(self.replica.table.get(key.slice(..length))?.row.has_masks())
    }

    fn maintain_row(&mut self, leaf: u16, mut record: Record) -> Result<(), StateError> {
        let Maintenance {
            frontier,
            running_actors,
            deletes_expired,
            ..
        } = self.maintenance;
        let (now_ms, own_actor) = (self.now_ms, self.replica.config.actor);
        self.prune(&mut record)?;
        let unused = self.unused_kinds(&record)?;
        let is_stable = |entry: &Entry| entry.dots().all(|dot| frontier.covers(dot));
        let is_obsolete = |entry: &Entry| {
            let is_forgotten = entry.id.kind == Kind::IdempotencyKey && entry.time <= now_ms;
            deletes_expired
                && (is_forgotten || (unused.contains(&entry.id.kind) && is_stable(entry)))
        };
        let is_foldable = |entry: &Entry| {
            let actor = entry.id.actor;
            running_actors.is_some_and(|running| !is_running(actor, running))
                && !is_running(actor, &[own_actor])
                && is_stable(entry)
        };
        let row = &record.row;
        let can_fold = COUNTERS
            .iter()
            .any(|kind| carrier(row, *kind, is_foldable).is_some())
            && !self.is_masked(&record.key)?;
        if can_fold || row.all_live().any(is_obsolete) {
            let key = record.key.clone();
            let environment = self.environment();
            let ((), deltas, _) = self.replica.transact(
                keys::user_key(&key).ok_or_else(|| malformed(&key))?,
                environment,
                |transaction| {
                    // The fold may remove the entry that cancels the expiry.
                    if can_fold && record.row.has_cancelled_expiry() {
                        record.row.remove_expiry(transaction.dot);
                    }
                    record.row.remove(transaction.dot, is_obsolete);
                    for kind in COUNTERS.into_iter().filter(|_| can_fold) {
                        fold(&mut record.row, kind, transaction.dot, is_foldable);
                    }
                    transaction.save(&mut record)?;
                    Ok::<_, StateError>(())
                },
            )?;
            self.deltas.extend(deltas);
        } else {
            let index = &mut self.replica.table.indexes[usize::from(self.partition)];
            index.schedule.note_scan(leaf, row, !unused.is_empty());
        }
        Ok(())
    }

    fn prune(&mut self, record: &mut Record) -> Result<(), StateError> {
        let Maintenance {
            frontier,
            is_stable,
            ..
        } = self.maintenance;
        let versions = &mut self.replica.versions[usize::from(self.partition)];
        let row = &mut record.row;
        let size = (row.entries.len(), row.dependencies.iter().count());
        row.entries.retain(|entry| {
            let is_settled = |dot| frontier.covers(dot) && versions.vector().covers(dot);
            let is_kept = entry.is_live() || !entry.dots().all(is_settled);
            if !is_kept {
                versions.note_pruned(entry.dots());
            }
            is_kept
        });
        row.dependencies
            .retain(|partition, dot| !is_stable(partition, dot));
        if size != (row.entries.len(), row.dependencies.iter().count()) {
            self.replica.table.put(record)?;
        }
        Ok(())
    }

    /// The kinds of live entries that no longer describe anything: markers without child rows, and the expiry of a deleted key.
    fn unused_kinds(&self, record: &Record) -> Result<Vec<Kind>, StateError> {
        if has_only_expiry(&record.row) {
            return Ok(vec![Kind::Expiry]);
        }
        let kinds = record.row.all_live().map(|entry| entry.id.kind);
        let mut markers: Vec<_> = kinds.filter(|kind| kind.is_marker()).collect();
        markers.dedup();
        let mut unused = Vec::new();
        for marker in markers {
            let range = keys::children_range(&record.key, marker);
            let (_, first_child) = self.replica.table.records(&range.start, &range.end, 0)?;
            unused.extend(first_child.is_none().then_some(marker));
        }
        Ok(unused)
    }
}
