//! The second phase of two-phase commit, for the coordinator and for recovery.

use bytes::Bytes;

use super::fan_out::same_range;
use crate::context::Context;
use crate::range::{Commit, Decide, Decided, Op, Outcome, Resolve, TransactionId};

/// Learns a transaction's outcome, resolves intents in all ranges at once, and deletes the record.
/// It may be abandoned at any point, since recovery starts another.
#[derive(Debug)]
pub(super) struct Resolution {
    id: TransactionId,
    keys: Vec<Bytes>,
    start: Start,
    /// How many of `keys` may still be locked.
    unresolved: usize,
    /// The number of requests without a result.
    pub in_flight: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Start {
    Decided(Decided),
    Abort,
    Inquire,
}

impl Resolution {
    fn new(id: TransactionId, keys: Vec<Bytes>, start: Start) -> Self {
        Self {
            id,
            unresolved: keys.len(),
            keys,
            start,
            in_flight: 0,
        }
    }

    /// Finishes a decided transaction, given all its keys.
    pub fn decided(id: TransactionId, keys: Vec<Bytes>, decided: Decided) -> Self {
        Self::new(id, keys, Start::Decided(decided))
    }

    /// Aborts a transaction unless it has committed, given all keys that it may have locked.
    pub fn abort(id: TransactionId, keys: Vec<Bytes>) -> Self {
        Self::new(id, keys, Start::Abort)
    }

    /// Resolves some of a transaction's keys if it is decided. The record stays.
    pub fn inquire(id: TransactionId, keys: Vec<Bytes>) -> Self {
        Self::new(id, keys, Start::Inquire)
    }

    /// The transaction that this resolution finishes, so that it needs no recovery meanwhile. An
    /// inquiry finishes none: it would keep the record's leader from aborting the transaction.
    pub fn owner(&self) -> Option<u64> {
        (self.start != Start::Inquire).then_some(self.id.nonce)
    }

    pub fn begin(&mut self, ctx: &Context) -> Vec<Op> {
        match self.start.clone() {
            Start::Decided(decided) => self.on_decided(&decided, ctx),
            Start::Abort => vec![Op::Decide(Decide {
                transaction: self.id.clone(),
                commit: None,
            })],
            Start::Inquire => vec![Op::Status(self.id.clone())],
        }
    }

    pub fn on_outcome(&mut self, request: Op, outcome: Outcome, ctx: &Context) -> Vec<Op> {
        match (request, outcome) {
            (_, Outcome::Decided(decided)) => self.on_decided(&decided, ctx),
            (Op::Resolve(request), Outcome::Count(count)) => {
                self.unresolved -= count as usize;
                // An intent that outlived a committed record would count as aborted.
                if self.unresolved == 0 && request.commit.is_some() && self.start != Start::Inquire
                {
                    return vec![Op::Forget(self.id.clone())];
                }
                self.resolve(&request.keys[count as usize..], request.commit, ctx)
            }
            _ => Vec::new(),
        }
    }

    fn on_decided(&mut self, decided: &Decided, ctx: &Context) -> Vec<Op> {
        let resolved = self.keys.len().min(decided.resolved as usize);
        self.unresolved -= resolved;
        self.resolve(&self.keys[resolved..], decided.commit, ctx)
    }

    fn resolve(&self, mut keys: &[Bytes], commit: Option<Commit>, ctx: &Context) -> Vec<Op> {
        let mut requests = Vec::new();
        while !keys.is_empty() {
            let (first, rest) = keys.split_at(same_range(keys, ctx));
            requests.push(Op::Resolve(Resolve {
                transaction: self.id.clone(),
                commit,
                keys: first.to_vec(),
            }));
            keys = rest;
        }
        requests
    }
}
