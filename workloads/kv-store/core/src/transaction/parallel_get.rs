//! A read of keys in several ranges at once. It is linearizable for each key, but not atomic.

use bytes::Bytes;

use super::resolver::same_range;
use crate::api::{Error, MAX_BATCH_BYTES};
use crate::node::Context;
use crate::range::{Entries, Entry, Get, Outcome};

/// Bounds the memory of a read that turns out to be too large.
const MAX_IN_FLIGHT: usize = 16;

#[derive(Debug)]
pub(super) struct ParallelGet {
    holds_locks: bool,
    /// Sorted runs of keys that are neither read nor requested.
    unsent: Vec<Vec<Bytes>>,
    in_flight: usize,
    entries: Vec<Entry>,
    bytes: usize,
}

impl ParallelGet {
    pub fn new(get: Get) -> Self {
        Self {
            holds_locks: get.holds_locks,
            unsent: vec![get.keys],
            in_flight: 0,
            entries: Vec::new(),
            bytes: 0,
        }
    }

    pub fn next_request(&mut self, ctx: &Context) -> Option<Get> {
        if self.in_flight == MAX_IN_FLIGHT {
            return None;
        }
        let mut rest = self.unsent.pop()?;
        let keys = rest.drain(..same_range(&rest, |key| key, ctx)).collect();
        self.requeue(rest);
        self.in_flight += 1;
        Some(Get {
            keys,
            holds_locks: self.holds_locks,
            ..Get::default()
        })
    }

    /// Handles the result for `keys`. Returns all entries, in key order, after the last one.
    pub fn on_result(
        &mut self,
        mut keys: Vec<Bytes>,
        result: Result<Outcome, Error>,
    ) -> Result<Option<Outcome>, Error> {
        let found = match result? {
            Outcome::Entries(found) => found.entries,
            outcome => return Err(outcome.into_error()),
        };
        self.bytes += found.iter().map(Entry::bytes).sum::<usize>();
        if self.bytes > MAX_BATCH_BYTES {
            return Err(Outcome::TooLarge(self.bytes as u64).into_error());
        }
        // A range that has split returns only the leading keys.
        self.requeue(keys.split_off(found.len()));
        self.entries.extend(found);
        self.in_flight -= 1;
        if self.in_flight > 0 || !self.unsent.is_empty() {
            return Ok(None);
        }
        self.entries.sort_by(|a, b| a.key.cmp(&b.key));
        Ok(Some(Outcome::Entries(Entries {
            entries: std::mem::take(&mut self.entries),
            resume: None,
        })))
    }

    fn requeue(&mut self, keys: Vec<Bytes>) {
        if !keys.is_empty() {
            self.unsent.push(keys);
        }
    }
}
