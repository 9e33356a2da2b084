//! Takes the latches of many keys, in all ranges at once and without deadlock.
//!
//! It tries all keys without waiting. If some are taken, it releases every key above the lowest of
//! them, waits for that one, and tries the rest again. An owner therefore waits only while all its
//! latches are on lower keys, so waits form no cycle. It never releases those lower keys, so every
//! round makes progress.

use bytes::Bytes;

use super::fan_out::{FanOut, Span};
use crate::api::{Error, LatchId};
use crate::context::Context;
use crate::range::{Latch, LatchMode, Op, Outcome};

#[derive(Debug)]
pub(super) struct ParallelLatch {
    owner: LatchId,
    mode: LatchMode,
    fan_out: FanOut,
    /// The position of the lowest key that another owner holds, or the number of keys.
    conflict: usize,
    error: Option<Error>,
}

impl ParallelLatch {
    pub fn new(owner: LatchId, keys: &[Bytes]) -> Self {
        Self {
            owner,
            mode: LatchMode::Try,
            fan_out: FanOut::new(0..keys.len()),
            conflict: keys.len(),
            error: None,
        }
    }

    fn enter(&mut self, mode: LatchMode, span: Span) {
        self.mode = mode;
        self.fan_out = FanOut::new(span);
    }

    pub fn next_request(&mut self, keys: &[Bytes], ctx: &Context) -> Option<(Span, Op)> {
        if self.error.is_some() {
            return None;
        }
        let span = self.fan_out.next(keys, ctx)?;
        let op = Op::Latch(Latch {
            keys: keys[span.clone()].to_vec(),
            owner: self.owner,
            mode: self.mode.into(),
        });
        Some((span, op))
    }

    /// Returns whether all latches are held. An error comes after the last request in flight, so
    /// that no latch is taken after the caller has released them.
    pub fn on_result(
        &mut self,
        keys: &[Bytes],
        span: Span,
        result: Result<Outcome, Error>,
    ) -> Result<bool, Error> {
        self.fan_out.on_result();
        match result {
            Ok(Outcome::Count(count)) => {
                self.fan_out.requeue(span.start + count as usize..span.end)
            }
            Ok(Outcome::Locked(key)) => {
                self.conflict = self.conflict.min(keys.partition_point(|it| *it < key))
            }
            Ok(outcome) => self.error = Some(outcome.into_error()),
            Err(error) => self.error = Some(error),
        }
        if let Some(error) = self.error.take_if(|_| self.fan_out.in_flight() == 0) {
            return Err(error);
        }
        if !self.fan_out.is_done() {
            return Ok(false);
        }
        let above = self.conflict + 1..keys.len();
        match self.mode {
            LatchMode::Try if self.conflict == keys.len() => return Ok(true),
            LatchMode::Try if !above.is_empty() => self.enter(LatchMode::Release, above),
            LatchMode::Try | LatchMode::Release => {
                self.enter(LatchMode::Wait, self.conflict..above.start)
            }
            LatchMode::Wait if above.is_empty() => return Ok(true),
            LatchMode::Wait => {
                self.conflict = keys.len();
                self.enter(LatchMode::Try, above);
            }
        }
        Ok(false)
    }
}
