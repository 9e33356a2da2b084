//! One atomic batch or multi-key read, up to its decision.

use bytes::Bytes;
use prost::Message;
use quorate_raft::Now;

use super::resolver::{Resolution, same_range};
use crate::api::{Batch, Error, Item, MAX_BATCH_BYTES, Operation, Response};
use crate::node::Context;
use crate::planted::planted;
use crate::range::{Commit, Decide, Entry, Get, Op, Outcome, Prepare, TransactionId, Unlatch};

/// Leaves room in the first command for the list of all keys.
const MAX_PREPARE_BYTES: usize = 1 << 20;
/// An atomic read takes locks if writes have changed its keys between each of this many rounds.
const MAX_OPTIMISTIC_ROUNDS: u8 = 3;

#[derive(Debug)]
pub(super) struct Transaction {
    /// Sorted by key.
    batch: Batch,
    /// Each operation's position in the client's request.
    positions: Vec<usize>,
    /// The result of a multi-key read's latest round. `None` for a write.
    read: Option<Vec<Entry>>,
    deadline: Now,
    phase: Phase,
    nonce: u64,
    /// How many leading keys are locked.
    locked: usize,
    commit: Commit,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// One range probably holds all keys, and they fit one command, so no locks are needed.
    SingleRange,
    /// This round of a read without locks, counted from 1.
    Optimistic(u8),
    Preparing,
    Reading,
    /// A read commits too, which proves that it has not lost a lock to recovery.
    Committing,
}

/// What follows a response.
#[derive(Debug, Default)]
pub(super) struct Step {
    /// Without a result, the transaction has a further request.
    pub result: Option<Result<Response, Error>>,
    pub resolution: Option<Resolution>,
}

impl Transaction {
    pub fn write(mut batch: Batch, deadline: Now, ctx: &mut Context) -> Self {
        let mut operations: Vec<_> = batch.operations.drain(..).enumerate().collect();
        operations.sort_unstable_by(|a, b| a.1.key.cmp(&b.1.key));
        let positions: Vec<_>;
        (positions, batch.operations) = operations.into_iter().unzip();
        let is_single_range = same_range(&batch.operations, |op| &op.key, ctx) == positions.len()
            && batch.encoded_len() <= MAX_BATCH_BYTES;
        Self {
            batch,
            positions,
            read: None,
            deadline,
            phase: if is_single_range {
                Phase::SingleRange
            } else {
                Phase::Preparing
            },
            nonce: ctx.rng.u64(..),
            locked: 0,
            commit: Commit::default(),
        }
    }

    pub fn read(keys: Vec<Bytes>, deadline: Now, ctx: &mut Context) -> Self {
        let operations = keys
            .into_iter()
            .map(|key| Operation {
                key,
                ..Operation::default()
            })
            .collect();
        let batch = Batch {
            operations,
            ..Batch::default()
        };
        let mut transaction = Self::write(batch, deadline, ctx);
        transaction.read = Some(Vec::new());
        if transaction.spans_ranges() {
            transaction.phase = Phase::Optimistic(1);
        }
        transaction
    }

    pub fn spans_ranges(&self) -> bool {
        self.phase != Phase::SingleRange
    }

    pub fn request(&self, ctx: &Context) -> Op {
        match (self.phase, &self.read) {
            (Phase::Preparing, _) => Op::Prepare(self.prepare(ctx)),
            (Phase::Committing, _) => Op::Decide(Decide {
                transaction: self.id(),
                commit: Some(self.commit),
            }),
            (phase, Some(_)) => Op::Get(Get {
                keys: self.keys(0),
                holds_locks: phase == Phase::Reading,
                ..Get::default()
            }),
            (_, None) => Op::Write(self.batch.clone()),
        }
    }

    fn prepare(&self, ctx: &Context) -> Prepare {
        let (rest, mut bytes) = (&self.batch.operations[self.locked..], 0);
        let fitting = rest[..same_range(rest, |op| &op.key, ctx)]
            .iter()
            .take_while(|op| {
                bytes += op.encoded_len();
                bytes <= MAX_PREPARE_BYTES
            });
        Prepare {
            transaction: self.id(),
            batch: Batch {
                operations: rest[..fitting.count().max(1)].to_vec(),
                ..self.batch
            },
            extra_timeouts: if self.locked == 0 {
                self.batch.extra_timeouts()
            } else {
                0
            },
            all_keys: if self.locked == 0 {
                self.keys(0)
            } else {
                Vec::new()
            },
        }
    }

    pub fn on_result(&mut self, result: Result<Outcome, Error>, ctx: &mut Context) -> Step {
        let total = self.positions.len();
        let outcome = match result {
            Ok(outcome) => outcome,
            Err(error) => return self.fail(error),
        };
        match (self.phase, outcome) {
            (Phase::SingleRange, Outcome::Committed(version)) => {
                self.commit.version = version;
                return self.succeed(None);
            }
            (Phase::SingleRange, Outcome::Entries(found)) if found.entries.len() == total => {
                self.read = Some(found.entries);
                return self.succeed(None);
            }
            (Phase::SingleRange, Outcome::SpansRanges(())) => self.phase = Phase::Preparing,
            (Phase::SingleRange, Outcome::Entries(_)) => self.phase = Phase::Optimistic(1),
            (Phase::Optimistic(round), Outcome::Entries(found)) => {
                let previous = self.read.replace(found.entries);
                if previous == self.read || planted!(AtomicReadNotValidated) {
                    return self.succeed(None);
                }
                if ctx.now >= self.deadline {
                    return self.fail(timed_out());
                }
                self.phase = if round < MAX_OPTIMISTIC_ROUNDS {
                    Phase::Optimistic(round + 1)
                } else {
                    Phase::Preparing
                };
            }
            (_, Outcome::ConditionFailed(failed)) => {
                let index = self.positions[self.locked + failed.index as usize];
                return self.fail(Error::ConditionFailed {
                    index,
                    version: failed.version,
                });
            }
            (Phase::Preparing, Outcome::Prepared(prepared)) => {
                self.locked += prepared.count as usize;
                self.commit.version = self.commit.version.max(prepared.commit.version);
                self.commit.backup_epoch =
                    self.commit.backup_epoch.max(prepared.commit.backup_epoch);
                if self.locked == total {
                    self.phase = if self.read.is_some() {
                        Phase::Reading
                    } else {
                        Phase::Committing
                    };
                } else if ctx.now >= self.deadline {
                    return self.fail(timed_out());
                }
            }
            (Phase::Reading, Outcome::Entries(found)) => {
                self.read = Some(found.entries);
                self.phase = Phase::Committing;
            }
            (Phase::Committing, Outcome::Decided(decided)) => {
                let is_committed = decided.commit.is_some();
                let resolution = Some(Resolution::decided(self.id(), self.keys(0), decided));
                if is_committed {
                    return self.succeed(resolution);
                }
                // Recovery took this coordinator for dead. The next attempt is a new transaction.
                (self.phase, self.locked, self.nonce) = (Phase::Preparing, 0, ctx.rng.u64(..));
                return Step {
                    result: (ctx.now >= self.deadline).then(|| Err(timed_out())),
                    resolution,
                };
            }
            (_, outcome) => return self.fail(outcome.into_error()),
        }
        Step::default()
    }

    /// Releases the latches in the ranges that a failed transaction has not reached.
    pub fn unlatch_requests(&self) -> Vec<Op> {
        let (Phase::Preparing, Some(latch)) = (self.phase, self.batch.latch) else {
            return Vec::new();
        };
        let unlatch = |key| Op::Unlatch(Unlatch { key, latch });
        self.keys(self.locked).into_iter().map(unlatch).collect()
    }

    fn succeed(&mut self, resolution: Option<Resolution>) -> Step {
        let response = match self.read.take() {
            None => Response::Committed(self.commit.version),
            Some(found) => {
                let mut items: Vec<Option<Item>> = vec![None; found.len()];
                for (position, entry) in self.positions.iter().zip(found) {
                    items[*position] = entry.into_item();
                }
                Response::Items(items)
            }
        };
        Step {
            result: Some(Ok(response)),
            resolution,
        }
    }

    fn fail(&self, error: Error) -> Step {
        let is_unknown = matches!(error, Error::Unknown(_));
        let may_hold_locks = self.locked > 0 || (self.phase == Phase::Preparing && is_unknown);
        let resolution = may_hold_locks.then(|| {
            let mut keys = self.keys(0);
            if !is_unknown {
                keys.truncate(self.locked);
            }
            Resolution::abort(self.id(), keys)
        });
        let may_commit = self.read.is_none() && self.phase != Phase::Preparing;
        let error = match error {
            Error::Unknown(why) if !may_commit => Error::Unavailable(why),
            error => error,
        };
        Step {
            result: Some(Err(error)),
            resolution,
        }
    }

    fn id(&self) -> TransactionId {
        TransactionId {
            primary: self.batch.operations[0].key.clone(),
            nonce: self.nonce,
        }
    }

    fn keys(&self, from: usize) -> Vec<Bytes> {
        self.batch.operations[from..]
            .iter()
            .map(|op| op.key.clone())
            .collect()
    }
}

fn timed_out() -> Error {
    Error::Unavailable("the transaction did not get its locks in time and was aborted".into())
}
