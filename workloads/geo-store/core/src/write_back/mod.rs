//! A write-back cache of recently written rows. Rows that are only read are cached below it.
//!
//! A memtable insert costs as much as the rest of a write. So a batch's overwrites of cached rows
//! are *deferred*: together they become one record of a redo log, and the rows stay *dirty* in the
//! cache. A row is written back when the last record that has it is retired.
//!
//! - The log's records are rows of the same store, written in the same atomic batch as everything
//!   else. So any prefix of batches that a crash or a corrupt WAL leaves is consistent.
//! - After each batch, a replay of the log yields exactly the dirty rows.
//! - Inserts and deletes are never deferred. The store thus has the right keys, and a scan only
//!   replaces the values of dirty rows.

mod record;
mod redo_log;
mod row_cache;
mod slab;
#[cfg(test)]
mod tests;

use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use quorate_store::{Batch, Read, StateError, StateStore};

use crate::planted::planted;
use redo_log::RedoLog;
pub use redo_log::{Limits, LogStatus, POSITIONS};
use row_cache::RowCache;

type Visit<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> bool;

/// A store with a write-back cache. Clones share both. A thread that does not write must scan a view.
#[derive(Clone)]
pub struct WriteBackStore {
    store: Arc<dyn StateStore>,
    state: Arc<Mutex<State>>,
}

struct State {
    cache: RowCache,
    log: RedoLog,
    /// Whether a write has failed, which leaves the cache ahead of the store.
    has_failed: bool,
    /// Whether the store itself is known to have a format that releases without the log refuse.
    is_format_stored: bool,
}

impl WriteBackStore {
    /// Replays the log. It writes nothing, so it works on a full disk.
    pub fn open(store: impl StateStore + 'static, limits: Limits) -> Result<Self, StateError> {
        let mut cache = RowCache::new(limits.cache_bytes);
        let log = RedoLog::replay(&store, &mut cache, limits)?;
        Ok(Self {
            store: Arc::new(store),
            state: Arc::new(Mutex::new(State {
                cache,
                log,
                has_failed: false,
                is_format_stored: false,
            })),
        })
    }

    /// Like [`StateStore::write`], but may defer overwrites. Releases up to 0.4.0 ignore the log,
    /// so this batch or an earlier one must set a format that they refuse.
    pub(crate) fn write_deferred(&self, batch: Batch) -> Result<(), StateError> {
        self.commit(|state| {
            // The format is a row too. If it were deferred, they would still open the store.
            let may_defer = std::mem::replace(&mut state.is_format_stored, true);
            state.log.append(&mut state.cache, batch, may_defer)
        })
    }

    /// Shortens a log that is no longer in use. Without space, it only drops obsolete records.
    pub(crate) fn tick(&self, has_space: bool) -> Result<(), StateError> {
        if planted!(TruncatesBeforeWriteBack) {
            let state = &mut *self.state()?;
            let writes = state
                .log
                .tick(&mut state.cache, has_space)
                .writes
                .into_iter();
            let (records, rows) = writes
                .partition(|it| matches!(it, quorate_store::BatchWrite::Put(key, _) if key.starts_with(record::FIRST_KEY)));
            self.store.write(Batch { writes: records })?;
            return self.store.write(Batch { writes: rows });
        }
        self.commit(|state| state.log.tick(&mut state.cache, has_space))
    }

    /// The memory that the cached rows use.
    pub fn cache_bytes(&self) -> Result<usize, StateError> {
        Ok(self.state()?.cache.bytes())
    }

    /// The extent of the redo log, for checkers.
    pub fn log_status(&self) -> Result<LogStatus, StateError> {
        let state = self.state()?;
        Ok(state.log.status(&state.cache))
    }

    fn commit(&self, step: impl FnOnce(&mut State) -> Batch) -> Result<(), StateError> {
        let mut state = self.state()?;
        let batch = step(&mut state);
        if batch.writes.is_empty() {
            return Ok(());
        }
        self.store
            .write(batch)
            .inspect_err(|_| state.has_failed = true)
    }

    fn state(&self) -> Result<MutexGuard<'_, State>, StateError> {
        let state = self.state.lock().ok().filter(|it| !it.has_failed);
        state.ok_or_else(|| std::io::Error::other("an earlier write has failed").into())
    }
}

impl StateStore for WriteBackStore {
    fn write(&self, batch: Batch) -> Result<(), StateError> {
        self.commit(|state| state.log.append(&mut state.cache, batch, false))
    }

    fn flush(&self) -> Result<(), StateError> {
        if planted!(SkipsFsyncOfLog) {
            return match self.log_status()?.dirty_bytes {
                0 => self.store.flush(),
                _ => Ok(()),
            };
        }
        self.store.flush()
    }

    fn view(&self) -> Result<Box<dyn Read>, StateError> {
        // The snapshot has its own log, so the writer need not wait while dirty rows are copied.
        let limits = self.state()?.log.limits();
        let store = self.store.view()?;
        let mut cache = RowCache::new(0);
        RedoLog::replay(&store, &mut cache, limits)?;
        Ok(Box::new(View { store, cache }))
    }
}

impl Read for WriteBackStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateError> {
        let mut state = self.state()?;
        match state.cache.read(key) {
            Some(value) => Ok(Some(Bytes::copy_from_slice(value))),
            None => self.store.get(key),
        }
    }

    fn prefetch(&self, keys: &[&[u8]]) -> Result<(), StateError> {
        let state = self.state()?;
        let is_uncached = |key: &&[u8]| state.cache.find(key).is_none();
        let uncached: Vec<_> = keys.iter().copied().filter(is_uncached).collect();
        self.store.prefetch(&uncached)
    }

    fn scan(&self, start: &[u8], end: &[u8], visit: Visit<'_>) -> Result<(), StateError> {
        let end = end.min(record::FIRST_KEY);
        if self.state()?.cache.dirty_bytes() == 0 {
            return self.store.scan(start, end, visit);
        }
        let mut result = Ok(());
        self.store.scan(start, end, &mut |key, stored| {
            // The visitor may read too, so it runs without the lock.
            let dirty = self
                .state()
                .map(|it| it.cache.dirty_value(key).map(<[u8]>::to_vec));
            match dirty {
                Ok(dirty) => visit(key, dirty.as_deref().unwrap_or(stored)),
                Err(error) => {
                    result = Err(error);
                    false
                }
            }
        })?;
        result
    }
}

/// A snapshot of the store, with the rows that were dirty in it.
struct View {
    store: Box<dyn Read>,
    cache: RowCache,
}

impl Read for View {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateError> {
        match self.cache.dirty_value(key) {
            Some(value) => Ok(Some(Bytes::copy_from_slice(value))),
            None => self.store.get(key),
        }
    }

    fn scan(&self, start: &[u8], end: &[u8], visit: Visit<'_>) -> Result<(), StateError> {
        self.store
            .scan(start, end.min(record::FIRST_KEY), &mut |key, stored| {
                visit(key, self.cache.dirty_value(key).unwrap_or(stored))
            })
    }
}
