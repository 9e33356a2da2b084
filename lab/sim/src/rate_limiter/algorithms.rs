//! Checks short windows whose algorithm only approximates a sliding log.

use std::collections::BTreeMap;

use quorate_rate_limiter_core::ring::is_replicated_key;
use quorate_rate_limiter_core::{Algorithm, CounterOp, OpResult};

use crate::counters::Counters;
use crate::queue::Time;

/// How much shorter or longer a window can be on a member's clock.
pub const DRIFT_PERCENT: u64 = 3;

/// Whether more than the limit may pass in one window. A long window never refills within a run.
pub fn is_approximate(op: &CounterOp) -> bool {
    op.quota.algorithm != Algorithm::SlidingLog && !is_replicated_key(op.key)
}

/// The most hits that a counter may allow in any period of one window's length, after this many recent handovers.
pub fn max_hits(op: &CounterOp, limit: u32, handovers: u32) -> u32 {
    match op.quota.algorithm {
        _ if !is_approximate(op) => limit,
        // Each owner's clock puts the boundaries of the calendar's windows elsewhere.
        Algorithm::FixedWindow => (2 + handovers) * limit,
        _ => 2 * limit,
    }
}

/// Checks that a counter's retry and reset times never move closer, even if its owner changes.
#[derive(Debug, Default)]
pub struct RetryChecker {
    /// The latest result, by counter and cost.
    latest: BTreeMap<(u128, u32), Observation>,
}

#[derive(Debug)]
struct Observation {
    owner: u64,
    at: Time,
    retry_after: Time,
    reset_after: Time,
}

impl RetryChecker {
    /// Checks an owner's result that is not in doubt.
    pub fn decided(
        &mut self,
        owner: u64,
        op: &CounterOp,
        result: &OpResult,
        counters: &mut Counters,
        now: Time,
    ) {
        let refusal = result.retry_after.filter(|_| !result.is_within_limit);
        let new = Observation {
            owner,
            at: now,
            retry_after: refusal.unwrap_or(0),
            reset_after: result.reset_after,
        };
        let Some(old) = self.latest.insert((op.key, op.cost), new) else {
            return;
        };
        // The most that any member's clock can have advanced.
        let elapsed = (now - old.at) * (100 + DRIFT_PERCENT) / 100 + 1;
        assert!(
            !result.is_within_limit || elapsed >= old.retry_after,
            "retry: {:?} allows a request at {now}, after {old:?}",
            op.quota
        );
        assert!(
            elapsed + result.reset_after >= old.reset_after,
            "lost usage: {:?} has {result:?} at {now}, after {old:?}",
            op.quota
        );
        let counter = match op.quota.algorithm {
            Algorithm::FixedWindow | Algorithm::SlidingWindow => {
                "short window counters checked after a change of owner"
            }
            _ => "short buckets checked after a change of owner",
        };
        counters.add_if(counter, old.owner != owner && elapsed < old.reset_after);
    }
}
