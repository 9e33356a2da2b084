//! One atomic batch or multi-key read, up to its decision.
//!
//! Each request to a range has its own timeout, so a transaction that makes progress is not ended
//! for its duration.

use bytes::Bytes;
use prost::Message;
use quorate_raft::Now;

use super::config::Config;
use super::fan_out::{Span, same_range};
use super::parallel_get::ParallelGet;
use super::parallel_latch::ParallelLatch;
use super::parallel_prepare::{ParallelPrepare, Vote};
use super::resolver::Resolution;
use crate::api::{Batch, Error, Item, LatchId, MAX_BATCH_BYTES, Operation, Response, Version};
use crate::context::Context;
use crate::planted::planted;
use crate::range::{Commit, Decide, Entry, Get, Op, Outcome, TransactionId, Unlatch};

/// An atomic read takes locks if writes have changed its keys between each of this many rounds.
const MAX_OPTIMISTIC_ROUNDS: u8 = 3;
/// A transaction may start again this often even after its deadline.
const MIN_RESTARTS: u32 = 2;

#[derive(Debug)]
pub(super) struct Transaction {
    goal: Goal,
    /// Sorted by key.
    batch: Batch,
    /// The keys of `batch`.
    keys: Vec<Bytes>,
    /// Each operation's position in the client's request.
    positions: Vec<usize>,
    /// What a read with locks has found.
    entries: Vec<Entry>,
    /// Limits restarts.
    deadline: Now,
    restarts: u32,
    phase: Phase,
    nonce: u64,
}

/// What the client has asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Goal {
    Write,
    Read {
        max_bytes: usize,
    },
    /// Only the latches, which the client keeps.
    Latch,
}

#[derive(Debug)]
enum Phase {
    /// One range probably holds all keys, and they fit one command, so no locks are needed.
    SingleRange {
        is_sent: bool,
    },
    /// A read without locks.
    Optimistic {
        /// Counts from 1.
        round: u8,
        /// Whether each key existed in the previous round, and its version.
        previous: Vec<(bool, Version)>,
        get: ParallelGet,
    },
    Latching(ParallelLatch),
    Preparing(ParallelPrepare),
    Reading(Commit, ParallelGet),
    /// A read commits too, which proves that it has not lost a lock to recovery.
    Committing {
        commit: Commit,
        is_sent: bool,
    },
}

/// What follows a response.
#[derive(Debug, Default)]
pub(super) struct Step {
    /// Without a result, the transaction has a further request.
    pub result: Option<Result<Response, Error>>,
    pub resolution: Option<Resolution>,
}

impl Transaction {
    pub fn new(goal: Goal, mut batch: Batch, deadline: Now, ctx: &mut Context) -> Self {
        let mut operations: Vec<_> = batch.operations.drain(..).enumerate().collect();
        operations.sort_unstable_by(|a, b| a.1.key.cmp(&b.1.key));
        let positions: Vec<_>;
        (positions, batch.operations) = operations.into_iter().unzip();
        let keys: Vec<_> = batch.operations.iter().map(|op| op.key.clone()).collect();
        let is_single_range =
            same_range(&keys, ctx) == keys.len() && batch.encoded_len() <= MAX_BATCH_BYTES;
        let mut transaction = Self {
            goal,
            batch,
            keys,
            positions,
            entries: Vec::new(),
            deadline,
            restarts: 0,
            phase: Phase::SingleRange { is_sent: false },
            nonce: ctx.rng.u64(..),
        };
        match goal {
            Goal::Write | Goal::Read { .. } if is_single_range => {}
            Goal::Read { .. } => transaction.begin_round(1, Vec::new()),
            Goal::Write | Goal::Latch => transaction.begin_locking(),
        }
        transaction
    }

    /// A batch that only names these keys.
    pub fn batch_of(keys: Vec<Bytes>, latch: Option<LatchId>) -> Batch {
        let operation = |key| Operation {
            key,
            ..Operation::default()
        };
        Batch {
            operations: keys.into_iter().map(operation).collect(),
            latch,
            context: None,
        }
    }

    /// The IDs under which it may hold intents and latches.
    pub fn owners(&self) -> impl Iterator<Item = u64> {
        self.batch.latch.into_iter().chain([self.nonce])
    }

    /// The owner of the latches that the client keeps after a success.
    pub fn kept_latch(&self) -> Option<LatchId> {
        self.batch.latch.filter(|_| self.goal == Goal::Latch)
    }

    fn max_read_bytes(&self) -> usize {
        let Goal::Read { max_bytes } = self.goal else {
            unreachable!("only a read has a response with values");
        };
        max_bytes
    }

    fn begin_round(&mut self, round: u8, previous: Vec<(bool, Version)>) {
        self.phase = Phase::Optimistic {
            round,
            previous,
            get: ParallelGet::new(&self.keys, false, self.max_read_bytes()),
        };
    }

    fn begin_locking(&mut self) {
        let owner = *self.batch.latch.get_or_insert(self.nonce);
        self.phase = Phase::Latching(ParallelLatch::new(owner, &self.keys));
    }

    fn begin_commit(&mut self, commit: Commit) {
        self.phase = Phase::Committing {
            commit,
            is_sent: false,
        };
    }

    /// A request that can be sent now, with the keys that it is for.
    pub fn next_request(&mut self, config: &Config, ctx: &Context) -> Option<(Span, Op)> {
        let transaction = self.id();
        let op = match &mut self.phase {
            Phase::Optimistic { get, .. } | Phase::Reading(_, get) => {
                return get.next_request(&self.keys, ctx);
            }
            Phase::Latching(latch) => return latch.next_request(&self.keys, ctx),
            Phase::Preparing(prepare) => {
                return prepare.next_request(transaction, &self.batch, &self.keys, config, ctx);
            }
            Phase::SingleRange { is_sent: true } | Phase::Committing { is_sent: true, .. } => {
                return None;
            }
            Phase::SingleRange { is_sent } => {
                *is_sent = true;
                match self.goal {
                    Goal::Read { max_bytes } => Op::Get(Get {
                        keys: self.keys.clone(),
                        max_response_bytes: Some(max_bytes as u64),
                        ..Get::default()
                    }),
                    _ => Op::Write(self.batch.clone()),
                }
            }
            Phase::Committing { commit, is_sent } => {
                *is_sent = true;
                Op::Decide(Decide {
                    transaction,
                    commit: Some(*commit),
                })
            }
        };
        Some((0..self.keys.len(), op))
    }

    pub fn on_result(
        &mut self,
        span: Span,
        result: Result<Outcome, Error>,
        ctx: &mut Context,
    ) -> Step {
        self.advance(span, result, ctx)
            .unwrap_or_else(|error| self.fail(error))
    }

    fn advance(
        &mut self,
        span: Span,
        result: Result<Outcome, Error>,
        ctx: &mut Context,
    ) -> Result<Step, Error> {
        match &mut self.phase {
            Phase::SingleRange { .. } => match result? {
                Outcome::Committed(version) => return Ok(done(Response::Committed(version))),
                Outcome::Entries(found) if found.entries.len() == self.keys.len() => {
                    return Ok(done(self.items(found.entries)));
                }
                Outcome::Entries(_) => self.begin_round(1, Vec::new()),
                Outcome::SpansRanges(()) => self.begin_locking(),
                Outcome::ConditionFailed(failed) => {
                    return Err(Error::ConditionFailed {
                        index: failed.index as usize,
                        version: failed.version,
                    });
                }
                outcome => return Err(outcome.into_error()),
            },
            Phase::Optimistic {
                round,
                previous,
                get,
            } => {
                if let Some(entries) = get.on_result(span, result)? {
                    let state = |it: &Entry| (it.record.value.is_some(), it.record.version);
                    let current: Vec<_> = entries.iter().map(state).collect();
                    if *previous == current || planted!(AtomicReadNotValidated) {
                        return Ok(done(self.items(entries)));
                    }
                    match *round {
                        MAX_OPTIMISTIC_ROUNDS => self.begin_locking(),
                        round => self.begin_round(round + 1, current),
                    }
                }
            }
            Phase::Latching(latch) => {
                if latch.on_result(&self.keys, span, result)? {
                    if self.goal == Goal::Latch {
                        return Ok(done(Response::Done));
                    }
                    self.phase = Phase::Preparing(ParallelPrepare::new(&self.keys));
                }
            }
            Phase::Preparing(prepare) => match prepare.on_result(&self.batch, span, result) {
                None => {}
                Some(Vote::Commit(commit)) if self.goal == Goal::Write => self.begin_commit(commit),
                Some(Vote::Commit(commit)) => {
                    let get = ParallelGet::new(&self.keys, true, self.max_read_bytes());
                    self.phase = Phase::Reading(commit, get);
                }
                Some(Vote::Restart) => return Ok(self.restart(self.abort(), ctx)),
                Some(Vote::Abort(error)) => return Err(error),
            },
            Phase::Reading(commit, get) => {
                let commit = *commit;
                if let Some(entries) = get.on_result(span, result)? {
                    self.entries = entries;
                    self.begin_commit(commit);
                } else if get.must_restart() {
                    return Ok(self.restart(self.abort(), ctx));
                }
            }
            Phase::Committing { .. } => return self.on_decided(result?, ctx),
        }
        Ok(Step::default())
    }

    fn on_decided(&mut self, outcome: Outcome, ctx: &mut Context) -> Result<Step, Error> {
        let Outcome::Decided(decided) = outcome else {
            return Err(outcome.into_error());
        };
        let commit = decided.commit;
        let resolution = Some(Resolution::decided(self.id(), self.keys.clone(), decided));
        let entries = std::mem::take(&mut self.entries);
        let response = match commit {
            // Recovery took this coordinator for dead.
            None => return Ok(self.restart(resolution, ctx)),
            Some(commit) if self.goal == Goal::Write => Response::Committed(commit.version),
            Some(_) => self.items(entries),
        };
        Ok(Step {
            result: Some(Ok(response)),
            resolution,
        })
    }

    /// The next attempt is a new transaction. `resolution` removes the intents of this one.
    fn restart(&mut self, resolution: Option<Resolution>, ctx: &mut Context) -> Step {
        if self.restarts >= MIN_RESTARTS && ctx.now >= self.deadline {
            return Step {
                result: Some(Err(timed_out())),
                resolution,
            };
        }
        self.restarts += 1;
        ctx.stats.transaction_restarts += 1;
        self.nonce = ctx.rng.u64(..);
        self.begin_locking();
        Step {
            result: None,
            resolution,
        }
    }

    /// Releases the latches that a failed transaction may still hold.
    pub fn unlatch_requests(&self) -> Vec<Op> {
        let (Phase::Latching(_) | Phase::Preparing(_), Some(latch)) =
            (&self.phase, self.batch.latch)
        else {
            return Vec::new();
        };
        let unlatch = |key| Op::Unlatch(Unlatch { key, latch });
        self.keys.iter().cloned().map(unlatch).collect()
    }

    fn items(&self, entries: Vec<Entry>) -> Response {
        let mut items: Vec<Option<Item>> = vec![None; entries.len()];
        for (position, entry) in self.positions.iter().zip(entries) {
            items[*position] = entry.into_item();
        }
        Response::Items(items)
    }

    /// Removes this attempt's intents, if it may have any.
    fn abort(&self) -> Option<Resolution> {
        let locked = match &self.phase {
            Phase::SingleRange { .. } | Phase::Optimistic { .. } | Phase::Latching(_) => 0,
            Phase::Preparing(prepare) => prepare.reached,
            Phase::Reading(..) | Phase::Committing { .. } => self.keys.len(),
        };
        (locked > 0).then(|| Resolution::abort(self.id(), self.keys[..locked].to_vec()))
    }

    fn fail(&self, error: Error) -> Step {
        let may_commit = self.goal == Goal::Write
            && matches!(
                self.phase,
                Phase::SingleRange { .. } | Phase::Committing { .. }
            );
        let error = match error {
            Error::Unknown(why) if !may_commit => Error::Unavailable(why),
            Error::ConditionFailed { index, version } => Error::ConditionFailed {
                index: self.positions[index],
                version,
            },
            error => error,
        };
        Step {
            result: Some(Err(error)),
            resolution: self.abort(),
        }
    }

    fn id(&self) -> TransactionId {
        TransactionId {
            primary: self.keys[0].clone(),
            nonce: self.nonce,
        }
    }
}

fn done(response: Response) -> Step {
    Step {
        result: Some(Ok(response)),
        resolution: None,
    }
}

fn timed_out() -> Error {
    Error::Unavailable("the transaction did not get its locks in time and was aborted".into())
}
