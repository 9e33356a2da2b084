//! A local transaction on one key. It assigns dots, collects the changed entries into deltas, and rolls back on failure.
//!
//! A delta holds the entries that carry its dot, so a change must be saved before the delta is sealed.

use bytes::Bytes;
use quorate_replication::HybridClock;
use quorate_store::{Read, StateError};

use super::encoding::{encode_row, estimated_bytes, put_row, start_delta};
use super::entry::{Entry, EntryId, Kind};
use super::mask::Mask;
use super::reader::{Observed, Reader};
use super::row::Row;
use super::state::Undo;
use super::table::{Record, Savepoint, Table};
use super::{Delta, KeyHash, Replica, ReplicaConfig, ReplicaError};
use crate::api::Error;
use crate::causal::{Dependencies, Dot, Partition, VersionVector};

/// An update of many rows is split into deltas of about this size.
pub const DELTA_BYTES: usize = 256 << 10;
/// The most bytes of rows that one request may write, apart from deletions. Each row repeats its key and path.
const MAX_WRITTEN_BYTES: usize = 64 << 20;

/// What a transaction needs to know about its request.
#[derive(Clone, Copy)]
pub struct Environment<'a> {
    pub session: Option<&'a Dependencies>,
    pub is_stable: &'a dyn Fn(Partition, Dot) -> bool,
    pub now_ms: u64,
}

pub struct Transaction<'a, S> {
    pub config: ReplicaConfig,
    pub environment: Environment<'a>,
    pub clock: HybridClock,
    /// See [`Replica::set_uses_masks`].
    pub uses_masks: bool,
    /// See [`Replica::set_max_removed_bytes`].
    pub max_removed_bytes: usize,
    /// The dot of the delta that is being built.
    pub dot: Dot,
    pub table: &'a mut Table<S>,
    version: &'a VersionVector,
    /// The key's head row, as last saved. Most requests change it several times, so only `seal` and
    /// a change of its mask write it to the table.
    head: Record,
    is_head_dirty: bool,
    observed: Observed,
    savepoint: Savepoint,
    /// Whether the next writes may still be rolled back.
    may_undo: bool,
    /// The changed entries of the open delta, below the head row.
    /// A later element supersedes an earlier one with the same storage key.
    changes: Vec<(Bytes, Vec<Entry>)>,
    change_bytes: usize,
    written_bytes: usize,
    /// Like `written_bytes`, with the deletions.
    pub saved_bytes: usize,
    deltas: Vec<Delta>,
}

impl<S: Read> Replica<S> {
    /// Runs `body` as a transaction. Returns its result, its deltas and what it observed.
    pub(super) fn transact<T, E: From<StateError>>(
        &mut self,
        key: &[u8],
        environment: Environment<'_>,
        body: impl FnOnce(&mut Transaction<'_, S>) -> Result<T, E>,
    ) -> Result<(T, Vec<Delta>, Dependencies), E> {
        self.transact_hashed(key, KeyHash::of(key), environment, body)
    }

    /// Like [`Replica::transact`], for a caller that has hashed the key.
    pub(super) fn transact_hashed<T, E: From<StateError>>(
        &mut self,
        key: &[u8],
        hash: KeyHash,
        environment: Environment<'_>,
        body: impl FnOnce(&mut Transaction<'_, S>) -> Result<T, E>,
    ) -> Result<(T, Vec<Delta>, Dependencies), E> {
        let ReplicaConfig { actor, layout, .. } = self.config;
        let (head_key, hash) = (layout.head_key(key, hash, self.moved()), hash.key);
        let bucket = super::keys::bucket_of(&head_key);
        let (partition, _) = layout.split(bucket);
        let versions = &mut self.versions[usize::from(partition)];
        let first = versions.next_dot(actor);
        let mut head = self.table.get(head_key)?;
        head.row.mask = Mask::of(&head.row);
        let mut observed = Observed::new(partition, environment.session.is_some());
        observed.add(&head.row);
        let mut transaction = Transaction {
            config: self.config,
            environment,
            clock: self.clock,
            uses_masks: self.uses_masks,
            max_removed_bytes: self.max_removed_bytes,
            dot: first,
            savepoint: self.table.savepoint(bucket),
            may_undo: true,
            table: &mut self.table,
            version: versions.vector(),
            head,
            is_head_dirty: false,
            observed,
            changes: Vec::new(),
            change_bytes: 0,
            written_bytes: 0,
            saved_bytes: 0,
            deltas: Vec::new(),
        };
        transaction.table.buffer.begin_scope();
        let result = body(&mut transaction);
        transaction.table.buffer.end_scope(result.is_err());
        let result = match result {
            Ok(result) => result,
            Err(error) => {
                transaction.table.roll_back(transaction.savepoint);
                return Err(error);
            }
        };
        transaction.may_undo = self.journal.is_some();
        transaction.seal();
        let Transaction {
            clock,
            dot,
            deltas,
            observed,
            savepoint,
            ..
        } = transaction;
        self.clock = clock;
        (first.seq..dot.seq).for_each(|seq| versions.record(Dot { seq, ..first }));
        if !deltas.is_empty() {
            match &mut self.journal {
                Some(journal) => journal.push(Undo {
                    savepoint,
                    partition,
                    first,
                    hash,
                }),
                None => self.note_changed(hash),
            }
        }
        Ok((result, deltas, observed.dots.unwrap_or_default()))
    }
}

impl<S: Read> Transaction<'_, S> {
    pub fn head(&self) -> &Record {
        &self.head
    }

    /// The head row, for a change in place. The key must have no expiry entries.
    pub fn edit_head(&mut self) -> &mut Row {
        self.is_head_dirty = true;
        &mut self.head.row
    }

    /// The entries that the open delta has changed.
    fn changed<'r>(&self, row: &'r Row) -> impl Iterator<Item = &'r Entry> {
        row.entries
            .iter()
            .filter(|entry| entry.dots().any(|dot| dot == self.dot))
    }

    /// The size of the rows that deletions have saved.
    pub fn removed_bytes(&self) -> usize {
        self.saved_bytes - self.written_bytes
    }

    /// Whether an earlier step has changed a row.
    pub fn has_changes(&self) -> bool {
        self.is_head_dirty || !self.changes.is_empty() || !self.deltas.is_empty()
    }

    pub fn reader(&mut self) -> Reader<'_, S> {
        Reader {
            table: self.table,
            observed: &mut self.observed,
        }
    }

    /// A new entry of this actor.
    pub fn own_entry(&self, kind: Kind) -> Entry {
        let id = EntryId {
            kind,
            actor: self.dot.actor,
            index: 0,
        };
        let mut entry = Entry::new(id, self.dot.seq);
        if kind.has_update_time() {
            entry.time = self.environment.now_ms;
        }
        entry
    }

    /// Whether the replica has this update and all earlier ones of its actor.
    pub fn covers(&self, dot: Dot) -> bool {
        self.version.covers(dot) || dot.actor == self.dot.actor
    }

    pub fn is_stable(&self, dot: Dot) -> bool {
        (self.environment.is_stable)(self.observed.partition, dot)
    }

    /// Saves a row to which entries were added.
    pub fn write(&mut self, record: &mut Record) -> Result<(), ReplicaError> {
        if record.key == self.head.key {
            self.inherit_expiry(&mut record.row);
        }
        self.written_bytes += self.save(record)?;
        if self.written_bytes > MAX_WRITTEN_BYTES {
            let message = format!(
                "the request would write more than {MAX_WRITTEN_BYTES} bytes; split it into smaller ones"
            );
            return Err(Error::TooLarge(message).into());
        }
        Ok(())
    }

    /// Saves a changed row, and returns its approximate stored size.
    pub fn save(&mut self, record: &mut Record) -> Result<usize, StateError> {
        // The caller's copy of the head row may be older than the dependencies that `seal` stored.
        let bytes = if record.key == self.head.key {
            self.head.row.entries.clone_from(&record.row.entries);
            let mask = Mask::of(&self.head.row);
            if mask != self.head.row.mask {
                // The key's indexes follow the mask in the table, and later steps may read them.
                self.head.row.mask = mask;
                let replaced = self.table.put_with(&mut self.head, None)?;
                self.savepoint.replaced.push((record.key.clone(), replaced));
            }
            self.is_head_dirty = true;
            record.key.len() + estimated_bytes(&record.row.entries)
        } else {
            let changed = self.changed(&record.row).cloned().collect();
            self.changes.push((record.key.clone(), changed));
            let replaced = self.table.put_with(record, Some(&self.head.row.mask))?;
            self.savepoint.replaced.push((record.key.clone(), replaced));
            record.stored_bytes()
        };
        self.change_bytes += bytes;
        self.saved_bytes += bytes;
        Ok(bytes)
    }

    /// Starts a new delta if the open one has reached a size.
    pub fn seal_at(&mut self, bytes: usize) {
        if self.change_bytes >= bytes {
            self.seal();
        }
    }

    fn seal(&mut self) {
        let has_head_changes = self.is_head_dirty;
        if self.changes.is_empty() && !has_head_changes {
            return;
        }
        self.store_dependencies();
        if std::mem::take(&mut self.is_head_dirty) {
            let replaced = self.table.put_head(&mut self.head);
            if self.may_undo {
                self.savepoint
                    .replaced
                    .push((self.head.key.clone(), replaced));
            }
        }
        let none = Dependencies::default();

        self.changes.sort_by(|a, b| a.0.cmp(&b.0));
        let mut delta = start_delta(
            self.observed.partition,
            self.dot,
            self.change_bytes
                .max(self.head.stored_bytes())
                .min(DELTA_BYTES),
        );
        let (key, row) = (&self.head.key, &self.head.row);
        if has_head_changes || !row.dependencies.is_empty() {
            match self
                .head
                .stored()
                .filter(|_| self.changed(row).count() == row.entries.len())
            {
                Some(whole) => put_row(&mut delta, key, whole),
                None => {
                    let entries: Vec<_> = self.changed(row).cloned().collect();
                    put_row(&mut delta, key, &encode_row(&entries, &row.dependencies).0);
                }
            }
        }
        let mut changes = self.changes.drain(..).peekable();
        while let Some((key, entries)) = changes.next() {
            if changes.peek().is_none_or(|(next, _)| *next != key) {
                put_row(&mut delta, &key, &encode_row(&entries, &none).0);
            }
        }
        // Deltas wait in hint queues, which count their length.
        delta.shrink_to_fit();
        self.deltas.push(delta.into());
        if let Some(dots) = &mut self.observed.dots {
            dots.add(self.observed.partition, self.dot);
        }
        self.dot.seq += 1;
        self.change_bytes = 0;
    }

    /// Adds the session and what it has just observed to the head row's dependencies, and drops the stable ones.
    fn store_dependencies(&mut self) {
        if self.environment.session.is_none() && self.head.row.dependencies.is_empty() {
            return;
        }
        let mut dependencies = self.head.row.dependencies.clone();
        let own = (self.observed.partition, self.dot.actor);
        for source in self
            .environment
            .session
            .into_iter()
            .chain(&self.observed.dots)
        {
            // This update's dot implies the earlier ones of its actor.
            let others = source
                .iter()
                .filter(|(partition, dot)| (*partition, dot.actor) != own);
            others.for_each(|(partition, dot)| dependencies.add(partition, dot));
        }
        dependencies
            .retain(|partition, dot| dot.seq > 0 && !(self.environment.is_stable)(partition, dot));
        if dependencies != self.head.row.dependencies {
            self.head.row.dependencies = dependencies;
            self.is_head_dirty = true;
        }
    }
}
