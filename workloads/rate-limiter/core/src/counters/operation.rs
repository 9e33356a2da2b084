//! Operations on counters, and their results.

use serde::Serialize;

use crate::{Micros, Quota};

/// An operation of one request on one counter: it consumes or refunds a number of hits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CounterOp {
    /// The index of the descriptor. A request's operations are sorted by it.
    pub descriptor: usize,
    /// The index of the rule. `None` for a limit override.
    pub rule: Option<usize>,
    /// The counter's key: a keyed hash, so clients cannot construct collisions.
    pub key: u128,
    /// The hash that selects the counter's owner. Counters with the same shard key have one owner, which decides them atomically.
    pub shard_key: u64,
    /// The counter's limit.
    pub quota: Quota,
    /// The number of hits.
    pub cost: u32,
    /// Whether the hits are consumed or refunded.
    pub action: Action,
    /// Shadow mode: the operation is counted but never refuses the request.
    pub is_shadow: bool,
    /// How the members enforce the limit together.
    pub sharing: Sharing,
    /// Hits held back for members that are unreachable.
    pub reserved: u32,
    /// The behaviour while the owner is unreachable.
    pub on_partition: OnPartition,
}

/// A number of hits on one counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Usage {
    /// The counter's key.
    pub key: u128,
    /// Selects the counter's owner.
    pub shard_key: u64,
    /// The counter's limit.
    pub quota: Quota,
    /// The number of hits.
    pub count: u32,
}

/// How the members enforce a limit together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum Sharing {
    /// Each counter has one owner, which decides every request.
    #[default]
    Owner,
    /// The owner lends part of the quota (a quota lease) to busy members, which decide locally until it is spent.
    Lease,
    /// Each member decides locally and reports its usage to the others afterwards.
    Gossip,
}

/// The behaviour while a counter's owner is unreachable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub enum OnPartition {
    /// Local fallback: each of N members allows 1/N of the limit.
    #[default]
    Local,
    /// Refuses every request.
    Deny,
    /// Allows every request.
    Allow,
}

/// What an operation does to its counter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Action {
    /// Consumes the hits. A cost of 0 checks whether one hit would be allowed, and consumes nothing.
    #[default]
    Consume,
    /// Returns hits that were consumed earlier (Envoy's negative hits).
    Refund,
    /// Consumes unconditionally, even beyond the limit. See [`crate::Overdraft`].
    ForceConsume,
}

/// Whether a decision consumes quota, reserves it or only reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecisionMode {
    /// Consumes the hits if the request is allowed.
    Decide,
    /// A dry run: consumes nothing.
    Explain,
    /// Phase one of a two-phase reservation: reserves the hits under this number.
    Reserve(u64),
    /// Phase two: consumes the hits reserved under this number.
    Commit(u64),
}

impl DecisionMode {
    /// Whether an allowed request consumes quota.
    #[must_use]
    pub fn consumes(self) -> bool {
        matches!(self, Self::Decide | Self::Commit(_))
    }
}

/// The result of one operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpResult {
    /// Whether the counter allows the operation.
    pub is_within_limit: bool,
    /// The hits left after this request.
    pub remaining: u32,
    /// Time until the full quota is available again.
    pub reset_after: Micros,
    /// Time until the counter allows the operation. `None` if the cost exceeds the counter's capacity.
    pub retry_after: Option<Micros>,
    /// Leaky bucket: how long the caller should delay the request.
    pub delay: Micros,
    /// Whether the operation was refused because the counter table was full.
    pub is_out_of_capacity: bool,
    /// The state that the result is based on.
    pub source: Source,
}

/// The state that an operation was decided on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Source {
    /// The authoritative counter at its owner.
    #[default]
    Counter,
    /// A quota lease of this age.
    Lease(Micros),
    /// Gossip that includes all peers' usage up to this long ago.
    Gossip(Micros),
    /// The rule's `onPartition`, because other members are unreachable.
    LocalFallback,
    /// The rule's `onPartition`, because the counter may have lost usage that still counts for this long.
    InDoubt(Micros),
}

impl OpResult {
    /// A local fallback result that no counter decided.
    #[must_use]
    pub fn without_counter(fits: bool, remaining: u32, wait: Micros) -> Self {
        Self {
            is_within_limit: fits,
            remaining,
            reset_after: 0,
            retry_after: Some(wait),
            delay: 0,
            is_out_of_capacity: false,
            source: Source::LocalFallback,
        }
    }
}

/// The verdict on a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// Whether every enforcing operation is within its limit. If not, nothing was consumed.
    pub is_allowed: bool,
    /// The result of each operation, in order.
    pub results: Vec<OpResult>,
}
