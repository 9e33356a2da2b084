//! The first phase of two-phase commit: one attempt to lock all keys.
//!
//! The first request goes alone, because it creates the transaction record, and an intent without
//! a record counts as aborted. The others go at once, since the transaction holds its latches.

use bytes::Bytes;
use prost::Message;

use super::config::Config;
use super::fan_out::{FanOut, Span};
use crate::api::{Batch, Error};
use crate::context::Context;
use crate::range::{Commit, Op, Outcome, Prepare, TransactionId};

#[derive(Debug)]
pub(super) struct ParallelPrepare {
    /// How many leading keys cover all that may be locked.
    pub reached: usize,
    fan_out: FanOut,
    bytes_in_flight: usize,
    commit: Commit,
    /// The failure at the lowest key, with the position of its request.
    failure: Option<(usize, Vote)>,
}

/// The result of the phase.
#[derive(Debug)]
pub(super) enum Vote {
    Commit(Commit),
    /// A latch was lost or a range is frozen, so waiting could deadlock.
    Restart,
    /// The index of a failed condition is a position in the sorted keys.
    Abort(Error),
}

fn encoded_len(batch: &Batch, span: Span) -> usize {
    batch.operations[span]
        .iter()
        .map(Message::encoded_len)
        .sum()
}

impl ParallelPrepare {
    pub fn new(keys: &[Bytes]) -> Self {
        Self {
            reached: 0,
            fan_out: FanOut::new(0..keys.len()),
            bytes_in_flight: 0,
            commit: Commit::default(),
            failure: None,
        }
    }

    pub fn next_request(
        &mut self,
        transaction: TransactionId,
        batch: &Batch,
        keys: &[Bytes],
        config: &Config,
        ctx: &Context,
    ) -> Option<(Span, Op)> {
        let may_overlap = self.reached > 0 && self.bytes_in_flight < config.max_bytes_in_flight;
        if self.failure.is_some() || (self.fan_out.in_flight() > 0 && !may_overlap) {
            return None;
        }
        let in_range = self.fan_out.next(keys, ctx)?;
        let mut bytes = 0;
        let fitting = batch.operations[in_range.clone()].iter().take_while(|op| {
            bytes += op.encoded_len();
            bytes <= config.max_prepare_bytes
        });
        let span = in_range.start..in_range.start + fitting.count().max(1);
        self.fan_out.requeue(span.end..in_range.end);
        self.bytes_in_flight += encoded_len(batch, span.clone());
        let mut prepare = Prepare {
            transaction,
            batch: Batch {
                operations: batch.operations[span.clone()].to_vec(),
                ..*batch
            },
            ..Prepare::default()
        };
        if span.start == 0 {
            prepare.all_keys = keys.to_vec();
            prepare.extra_timeouts = batch.extra_timeouts();
        }
        Some((span, Op::Prepare(prepare)))
    }

    /// The vote comes after the last request in flight. An abort could otherwise overtake that
    /// request, whose intents would then stay until recovery.
    pub fn on_result(
        &mut self,
        batch: &Batch,
        span: Span,
        result: Result<Outcome, Error>,
    ) -> Option<Vote> {
        self.fan_out.on_result();
        self.bytes_in_flight -= encoded_len(batch, span.clone());
        match result {
            Ok(Outcome::Prepared(prepared)) => {
                let end = span.start + prepared.count as usize;
                self.reached = self.reached.max(end);
                self.fan_out.requeue(end..span.end);
                self.commit.version = self.commit.version.max(prepared.commit.version);
                self.commit.backup_epoch =
                    self.commit.backup_epoch.max(prepared.commit.backup_epoch);
            }
            Ok(Outcome::ConditionFailed(failed)) => {
                let error = Error::ConditionFailed {
                    index: span.start + failed.index as usize,
                    version: failed.version,
                };
                self.fail(span, Vote::Abort(error));
            }
            Ok(Outcome::Locked(_) | Outcome::Frozen(())) => self.fail(span, Vote::Restart),
            Ok(outcome) => self.fail(span, Vote::Abort(outcome.into_error())),
            Err(error) => self.fail(span, Vote::Abort(error)),
        }
        if let Some((_, vote)) = self.failure.take_if(|_| self.fan_out.in_flight() == 0) {
            return Some(vote);
        }
        self.fan_out.is_done().then_some(Vote::Commit(self.commit))
    }

    fn fail(&mut self, span: Span, vote: Vote) {
        // An attempt of this request may have locked its keys, or may still do so.
        if matches!(vote, Vote::Restart | Vote::Abort(Error::Unknown(_))) {
            self.reached = self.reached.max(span.end);
        }
        if self.failure.as_ref().is_none_or(|it| span.start < it.0) {
            self.failure = Some((span.start, vote));
        }
    }
}
