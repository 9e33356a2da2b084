//! Remembers runs of tombstones at the start of collections, so that requests skip them instead of scanning them again.
//!
//! Many requests look for a collection's first live child. Without this cache, draining a set in order would take quadratic time.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::keys;
use crate::causal::Dependencies;

/// The cache is emptied when it has this many runs.
const MAX_RUNS: usize = 256;
/// A run is shortened when the storage keys of its exceptions exceed this size.
const MAX_EXCEPTION_BYTES: usize = 16 << 10;

/// The leading children of a collection. None of them is live, apart from the exceptions.
#[derive(Debug, Default)]
pub struct Run {
    /// The first storage key after the run.
    pub end: Bytes,
    /// How many tombstones were found in it.
    pub tombstones: usize,
    /// Their dots, which a session that skips them has observed all the same.
    pub dots: Dependencies,
    /// The children in the run that were written after it was scanned.
    exceptions: BTreeSet<Bytes>,
    exception_bytes: usize,
}

impl Run {
    pub fn first_exception(&self) -> Option<Bytes> {
        self.exceptions.first().cloned()
    }

    pub fn remove_exception(&mut self, child: &[u8]) {
        if self.exceptions.remove(child) {
            self.exception_bytes -= child.len();
        }
    }

    fn add_exception(&mut self, child: &[u8]) {
        if *child < self.end[..] && self.exceptions.insert(Bytes::copy_from_slice(child)) {
            self.exception_bytes += child.len();
        }
        while self.exception_bytes > MAX_EXCEPTION_BYTES
            && let Some(last) = self.exceptions.pop_last()
        {
            self.exception_bytes -= last.len();
            self.end = last;
        }
    }
}

/// The known runs, by the common prefix of their collection's children.
#[derive(Debug, Default)]
pub struct TombstoneRuns(BTreeMap<Bytes, Run>);

impl TombstoneRuns {
    /// Takes a collection's run out of the cache, or returns an empty one.
    pub fn take(&mut self, prefix: &Bytes) -> Run {
        self.0.remove(prefix).unwrap_or_else(|| Run {
            end: prefix.clone(),
            ..Run::default()
        })
    }

    /// Keeps a run if it is long enough.
    pub fn put(&mut self, prefix: Bytes, run: Run, min_tombstones: usize) {
        if run.tombstones >= min_tombstones {
            if self.0.len() == MAX_RUNS {
                self.0.clear();
            }
            self.0.insert(prefix, run);
        }
    }

    /// The storage key before which a collection has no live child, and the dots of the tombstones there.
    pub fn skippable(&self, prefix: &[u8]) -> Option<(&Bytes, &Dependencies)> {
        let run = self.0.get(prefix)?;
        Some((run.exceptions.first().unwrap_or(&run.end), &run.dots))
    }

    /// Notes that a row may be live now, and with it each of its ancestors.
    pub fn note_write(&mut self, key: &[u8]) {
        for (prefix, child) in collections_above(key) {
            if let Some(run) = self.0.get_mut(prefix) {
                run.add_exception(child);
            }
        }
    }

    /// Forgets the runs that may include a row whose write was rolled back.
    pub fn forget(&mut self, key: &[u8]) {
        for (prefix, _) in collections_above(key) {
            self.0.remove(prefix);
        }
    }
}

/// The prefix of each collection above a row, with the storage key of its child on the path to that row.
fn collections_above(key: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    let mut parent = keys::head_length(key).unwrap_or(key.len());
    std::iter::from_fn(move || {
        let child = keys::child_length(key, parent)?;
        let prefix = &key[..=parent];
        parent = child;
        Some((prefix, &key[..child]))
    })
}
