//! A read of keys in several ranges at once. It is linearizable for each key, but not atomic.
//!
//! Each range may return its keys' share of the size limit. A range with more returns only the
//! size, and is asked again if the total fits. So at most twice the limit is ever in memory.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::fan_out::{FanOut, Span};
use crate::api::Error;
use crate::context::Context;
use crate::range::{Entry, Get, Op, Outcome};

#[derive(Debug)]
pub(super) struct ParallelGet {
    holds_locks: bool,
    max_bytes: usize,
    fan_out: FanOut,
    /// The sizes that exceeded their share, by the position of the first key.
    oversized: BTreeMap<usize, usize>,
    entries: Vec<Entry>,
    /// The size of `entries`.
    bytes: usize,
    /// Whether a range has refused a read with locks, because it is frozen.
    met_frozen_range: bool,
}

impl ParallelGet {
    pub fn new(keys: &[Bytes], holds_locks: bool, max_bytes: usize) -> Self {
        Self {
            holds_locks,
            max_bytes,
            fan_out: FanOut::new(0..keys.len()),
            oversized: BTreeMap::new(),
            entries: Vec::new(),
            bytes: 0,
            met_frozen_range: false,
        }
    }

    /// Whether the transaction must give up its locks. This waits for the last request in flight,
    /// whose result would otherwise reach the next attempt.
    pub fn must_restart(&self) -> bool {
        self.met_frozen_range && self.fan_out.in_flight() == 0
    }

    pub fn next_request(&mut self, keys: &[Bytes], ctx: &Context) -> Option<(Span, Op)> {
        if self.met_frozen_range {
            return None;
        }
        let span = self.fan_out.next(keys, ctx)?;
        let share = self.max_bytes * span.len() / keys.len();
        let allowance = self.oversized.get(&span.start).copied().unwrap_or(share);
        let get = Get {
            keys: keys[span.clone()].to_vec(),
            holds_locks: self.holds_locks,
            max_response_bytes: Some(allowance as u64),
            ..Get::default()
        };
        Some((span, Op::Get(get)))
    }

    /// Returns all entries, in key order, after the last result.
    pub fn on_result(
        &mut self,
        span: Span,
        result: Result<Outcome, Error>,
    ) -> Result<Option<Vec<Entry>>, Error> {
        self.fan_out.on_result();
        self.oversized.remove(&span.start);
        match result? {
            Outcome::Entries(found) => {
                // A range that has split returns only the leading keys.
                self.fan_out
                    .requeue(span.start + found.entries.len()..span.end);
                self.bytes += found.entries.iter().map(Entry::bytes).sum::<usize>();
                self.entries.extend(found.entries);
            }
            Outcome::TooLarge(bytes) => {
                self.oversized.insert(span.start, bytes as usize);
                self.fan_out.requeue(span);
            }
            Outcome::Frozen(()) if self.holds_locks => {
                self.met_frozen_range = true;
                self.fan_out.requeue(span);
            }
            outcome => return Err(outcome.into_error()),
        }
        let total = self.bytes + self.oversized.values().sum::<usize>();
        if total > self.max_bytes {
            return Err(Outcome::TooLarge(total as u64).into_error());
        }
        if !self.fan_out.is_done() {
            return Ok(None);
        }
        self.entries.sort_by(|a, b| a.key.cmp(&b.key));
        Ok(Some(std::mem::take(&mut self.entries)))
    }
}
