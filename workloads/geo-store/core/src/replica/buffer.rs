//! A write buffer over the state store. Reads see the writes that have not been handed out as a batch yet.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use quorate_store::{Batch, BatchWrite, Read, StateError};

pub use super::write_map::Write;
use super::write_map::WriteMap;

/// Called with each key and value of a scan; returns whether to go on.
type VisitPair<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> Result<bool, StateError>;

pub struct WriteBuffer<S> {
    store: S,
    /// Ranges that were deleted before any of `writes`.
    deleted: Vec<(Bytes, Bytes)>,
    writes: WriteMap,
    scopes: Vec<Scope>,
}

/// What undoes the writes of an open scope.
struct Scope {
    /// What its first write of a key replaced.
    replaced: BTreeMap<Bytes, Option<Write>>,
    /// The number of deleted ranges when it began.
    deleted: usize,
}

impl<S: Read> WriteBuffer<S> {
    pub fn new(store: S) -> Self {
        Self {
            store,
            deleted: Vec::new(),
            writes: WriteMap::default(),
            scopes: Vec::new(),
        }
    }

    pub fn store(&self) -> &S {
        &self.store
    }

    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateError> {
        match self.writes.get(key) {
            Some(write) => Ok(write.clone()),
            None if self.is_deleted(key) => Ok(None),
            None => self.store.get(key),
        }
    }

    /// Visits the pairs of `start..end` in order, until `visit` returns false or fails.
    pub fn scan(&self, start: &[u8], end: &[u8], visit: VisitPair<'_>) -> Result<(), StateError> {
        if start >= end {
            return Ok(());
        }
        let bounds = (Bound::Included(start), Bound::Excluded(end));
        let sorted = self.writes.sorted();
        let mut writes = sorted
            .range::<[u8], _>(bounds)
            .filter_map(|(key, position)| Some((key, self.writes.at(*position)?)))
            .peekable();
        let mut state = Ok(true);
        let mut emit = |key: &[u8], value: Option<&[u8]>| {
            if let Some(value) = value {
                state = visit(key, value);
            }
            matches!(state, Ok(true))
        };
        let mut goes_on = true;
        self.store.scan(start, end, &mut |key, value| {
            let mut is_hidden = self.is_deleted(key);
            while goes_on
                && let Some((written, write)) = writes.next_if(|(written, _)| written[..] <= *key)
            {
                is_hidden |= written[..] == *key;
                goes_on = emit(written, write.as_deref());
            }
            goes_on = goes_on && (is_hidden || emit(key, Some(value)));
            goes_on
        })?;
        while goes_on && let Some((key, write)) = writes.next() {
            goes_on = emit(key, write.as_deref());
        }
        state.map(drop)
    }

    /// Buffers a write, and returns the one that it replaces.
    pub fn write(&mut self, key: Bytes, write: Write) -> Option<Write> {
        self.writes.replace(key, Some(write))
    }

    /// Takes back a write, given what [`WriteBuffer::write`] returned.
    pub fn undo(&mut self, key: Bytes, replaced: Option<Write>) {
        self.writes.replace(key, replaced);
    }

    /// Opens a scope. Scopes nest, and end before the next batch.
    pub fn begin_scope(&mut self) {
        self.scopes.push(Scope {
            replaced: BTreeMap::new(),
            deleted: self.deleted.len(),
        });
    }

    /// Buffers a write that the open scopes can undo. They keep one old value per key, because a
    /// request may rewrite the same page of an index for each of a million elements.
    pub fn write_in_scope(&mut self, key: Bytes, write: Write) {
        let replaced = self.write(key.clone(), write);
        if let Some(scope) = self.scopes.last_mut() {
            scope.replaced.entry(key).or_insert(replaced);
        }
    }

    /// Deletes a range in a way that the open scopes can undo.
    pub fn delete_range_in_scope(&mut self, start: Bytes, end: Bytes) {
        let written: Vec<_> = {
            let sorted = self.writes.sorted();
            let range = sorted.range(start.clone()..end.clone());
            range.map(|(key, _)| key.clone()).collect()
        };
        for key in written {
            self.write_in_scope(key, None);
        }
        self.deleted.push((start, end));
    }

    /// Closes the innermost scope.
    pub fn end_scope(&mut self, undoes: bool) {
        let scope = self.scopes.pop().expect("a scope is open");
        if undoes {
            self.deleted.truncate(scope.deleted);
        }
        for (key, replaced) in scope.replaced {
            if undoes {
                self.undo(key, replaced);
            } else if let Some(outer) = self.scopes.last_mut() {
                outer.replaced.entry(key).or_insert(replaced);
            }
        }
    }

    pub fn delete_range(&mut self, start: Bytes, end: Bytes) {
        self.writes.remove_range(&start, &end);
        self.deleted.push((start, end));
    }

    pub fn take_batch(&mut self) -> Batch {
        let ranges = self.deleted.drain(..);
        let ranges = ranges.map(|(start, end)| BatchWrite::DeleteRange(start, end));
        let points = self.writes.take().map(|(key, write)| match write {
            Some(value) => BatchWrite::Put(key, value),
            None => BatchWrite::Delete(key),
        });
        Batch {
            writes: ranges.chain(points).collect(),
        }
    }

    fn is_deleted(&self, key: &[u8]) -> bool {
        let mut ranges = self.deleted.iter();
        ranges.any(|(start, end)| start[..] <= *key && *key < end[..])
    }
}
