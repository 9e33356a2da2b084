//! The writes of one revision. They are staged in memory, so a request that fails changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use bytes::Bytes;
use quorate_etcd_proto::EtcdError;
use quorate_store::StateError;

use crate::change::Change;
use crate::delete_budget::DeleteBudget;
use crate::error::KvError;
use crate::header::{Header, MVCC_LEVEL};
use crate::key_range::KeyRange;
use crate::layout::record_key;
use crate::record::{Record, RecordMeta};
use crate::store::Store;
use crate::table::{Rows, TryVisit};
use crate::versions::{self, Source};
use crate::{compaction, history, lease};

/// The store as a transaction sees it.
pub(crate) struct Staged<'a> {
    pub rows: &'a dyn Rows,
    pub header: &'a Header,
    pub changes: Vec<Change>,
    /// Each changed key's position in `changes`.
    positions: BTreeMap<Bytes, usize>,
    /// The last row read, by its storage key. A compare and a put of one key share that read.
    last_read: (Bytes, Option<Bytes>),
    budget: DeleteBudget,
}

impl<'a> Staged<'a> {
    /// For a request that only reads.
    pub(crate) fn new(rows: &'a dyn Rows, header: &'a Header) -> Self {
        Self::at_level(rows, header, 0)
    }

    /// For the command that is being applied.
    pub(crate) fn for_command(store: &'a Store<'_>) -> Self {
        Self::at_level(&*store.table, &store.header, store.entry.level)
    }

    fn at_level(rows: &'a dyn Rows, header: &'a Header, level: u32) -> Self {
        Self {
            rows,
            header,
            changes: Vec::new(),
            positions: BTreeMap::new(),
            last_read: Default::default(),
            budget: DeleteBudget::new(rows.limits(), level),
        }
    }

    /// The store's revision with the writes so far.
    pub(crate) fn revision(&self) -> u64 {
        self.header.revision + u64::from(!self.changes.is_empty())
    }

    /// A key's encoded record before the transaction.
    pub(crate) fn committed(&mut self, key: &[u8]) -> Result<Option<Bytes>, StateError> {
        if self.last_read.0.get(1..) != Some(key) {
            let row_key = record_key(key);
            let stored = self.rows.get(&row_key)?;
            self.last_read = (row_key, stored);
        }
        Ok(self.last_read.1.clone())
    }

    /// Visits a range as it was before the transaction.
    pub(crate) fn scan_committed(
        &mut self,
        range: &KeyRange<'_>,
        visit: TryVisit<'_>,
    ) -> Result<bool, StateError> {
        match range {
            KeyRange::Key(key) => self
                .committed(key)?
                .map_or(Ok(true), |stored| visit(key, &stored)),
            KeyRange::Span(..) => {
                versions::scan(self.rows, self.header, range, self.header.revision, visit)
            }
        }
    }

    /// Visits a range with the writes so far.
    pub(crate) fn scan(
        &mut self,
        range: &KeyRange<'_>,
        visit: TryVisit<'_>,
    ) -> Result<bool, StateError> {
        if self.changes.is_empty() {
            return self.scan_committed(range, visit);
        }
        let written = self
            .positions
            .range::<[u8], _>((Bound::Included(range.start()), Bound::Unbounded))
            .take_while(|(key, _)| range.contains(key))
            .map(|(key, at)| (&key[..], self.changes[*at].stored.as_deref()));
        versions::merge(
            |visit| versions::scan(self.rows, self.header, range, self.header.revision, visit),
            written,
            |key, source| match source {
                Source::Stored(stored) | Source::Override(Some(stored)) => visit(key, stored),
                Source::Override(None) => Ok(true),
            },
        )
    }

    /// Counts a key's committed record against the revision's limit, and returns it.
    pub(crate) fn charge_committed(&mut self, key: &[u8]) -> Result<Option<Bytes>, KvError> {
        let previous = self.committed(key)?;
        if let Some(stored) = &previous
            && self.budget.limits_single_keys()
            && !self.budget.charge(key, stored)
        {
            return Err(EtcdError::DeleteTooLarge.into());
        }
        Ok(previous)
    }

    pub(crate) fn put(&mut self, key: &[u8], value: Bytes, lease: i64) -> Result<&Change, KvError> {
        let previous = self.charge_committed(key)?;
        let revision = self.header.revision + 1;
        let meta = previous.as_deref().map(RecordMeta::of).transpose()?;
        let record = Record {
            create_revision: meta.map_or(revision, |meta| meta.create_revision),
            mod_revision: revision,
            version: meta.map_or(0, |meta| meta.version) + 1,
            value,
            lease,
        };
        // The command's own key would keep the whole peer message in memory.
        self.push(
            self.last_read.0.slice(1..),
            Some(record.to_bytes()),
            previous,
        )?;
        Ok(self.changes.last().expect("a change was pushed"))
    }

    /// Deletes the keys of a range, and returns their changes.
    pub(crate) fn delete(&mut self, range: &KeyRange<'_>) -> Result<&[Change], KvError> {
        // The range is measured first, so that a refusal copies nothing.
        let mut budget = self.budget;
        let fits = self.scan(range, &mut |key, stored| Ok(budget.charge(key, stored)))?;
        if !fits && (budget.limits_single_keys() || matches!(range, KeyRange::Span(..))) {
            return Err(EtcdError::DeleteTooLarge.into());
        }
        self.budget = budget;
        let mut found = Vec::new();
        self.scan(range, &mut |key, stored| {
            found.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(stored)));
            Ok(true)
        })?;
        let first = self.changes.len();
        for (key, previous) in found {
            self.push(key, None, Some(previous))?;
        }
        Ok(&self.changes[first..])
    }

    fn push(
        &mut self,
        key: Bytes,
        stored: Option<Bytes>,
        previous: Option<Bytes>,
    ) -> Result<(), EtcdError> {
        // The history has one row for a key and a revision.
        if self
            .positions
            .insert(key.clone(), self.changes.len())
            .is_some()
        {
            return Err(EtcdError::DuplicateKey);
        }
        let revision = self.header.revision + 1;
        self.changes.push(Change {
            revision,
            key,
            stored,
            previous,
        });
        Ok(())
    }
}

/// Writes the changes as the next revision, if there are any.
pub(crate) fn commit(store: &mut Store<'_>, mut changes: Vec<Change>) -> Result<(), StateError> {
    store.header.revision += u64::from(!changes.is_empty());
    let deleted = changes.iter().filter(|change| change.stored.is_none());
    // Copying the deleted values into the history would take the space that is left.
    if store.header.has_full_disk
        && deleted.map(Change::size).sum::<usize>() > store.table.limits().max_full_disk_undo_bytes
    {
        compaction::advance(&mut store.header, u64::MAX);
    }
    for (position, change) in (0..).zip(&mut changes) {
        assert_eq!(change.revision, store.header.revision);
        if store.entry.level >= MVCC_LEVEL {
            history::append(store, position, change)?;
        }
    }
    write_records(store, &changes)?;
    if store.changes.is_empty() {
        store.changes = changes;
    } else {
        store.changes.extend(changes);
    }
    Ok(())
}

/// Updates the current records of distinct keys, and the keys of their leases.
pub(crate) fn write_records(store: &mut Store<'_>, changes: &[Change]) -> Result<(), StateError> {
    let lease_of =
        |stored: Option<&[u8]>| stored.map_or(Ok(0), |it| RecordMeta::of(it).map(|it| it.lease));
    let mut detached = BTreeSet::new();
    for Change {
        key,
        stored,
        previous,
        ..
    } in changes
    {
        match stored {
            Some(stored) => store.table.put(&record_key(key), stored.clone()),
            None => store.table.delete(&record_key(key)),
        }
        let (old, new) = (lease_of(previous.as_deref())?, lease_of(stored.as_deref())?);
        if new != old && new != 0 {
            lease::attach(store, new, key);
        }
        if new != old && old != 0 {
            lease::detach(store, old, key)?;
            detached.insert(old);
        }
    }
    // An implicit lease ends with its last key, but a later change may have attached another.
    detached
        .into_iter()
        .try_for_each(|id| lease::end_if_unused(store, id))
}
