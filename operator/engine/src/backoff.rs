//! Requeue backoff: the operator reconciles a resource less often while the outcome stays the same.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use jiff::Timestamp;
use quorate_plan::{AnyDesired, AnyStatus, Decision, Observed};

use crate::volatile::without_volatile;

/// The longest time between two full reconciles of an unchanged resource.
pub(crate) const RESYNC_INTERVAL: Duration = Duration::from_mins(5);

/// The longest requeue delay. No watch reports a new leader or a failed disk, so members are polled at least this often.
const MAX_DELAY: Duration = Duration::from_secs(5);

/// The delay is at most a quarter of the time since the last change, so a short wait is not prolonged.
const DELAY_DIVISOR: u32 = 4;

/// Tracks how long a resource's outcome has been the same.
#[derive(Clone, Debug, Default)]
pub(crate) struct Backoff {
    /// The fingerprint of the last outcome, and when it was first seen.
    last: Option<(u64, Timestamp)>,
}

/// What to do after a reconcile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Schedule {
    pub requeue_after: Duration,
    /// Whether the same observation leads to the same decision, without actions, for [`RESYNC_INTERVAL`].
    pub is_settled: bool,
}

impl Backoff {
    /// Records a decision and schedules the next reconcile. It leaves `observed` as it was.
    pub fn schedule(
        &mut self,
        desired: &dyn AnyDesired,
        observed: &mut Observed,
        decision: &Decision<Box<dyn AnyStatus>>,
        volatile: &[&str],
        now: Timestamp,
    ) -> Schedule {
        let outcome = fingerprint(observed, decision, volatile);
        let since = self.last.filter(|(last, _)| *last == outcome);
        let since = since.map(|(_, since)| since);
        self.last = Some((outcome, since.unwrap_or(now)));
        let unchanged_for = since.and_then(|since| now.duration_since(since).try_into().ok());
        // An analysis reads counters that are not part of the fingerprint.
        let unchanged_for: Option<Duration> = unchanged_for.filter(|_| {
            observed.metrics.is_empty() && !has_timer(desired, observed, outcome, volatile, now)
        });
        match unchanged_for {
            Some(time) => Schedule {
                requeue_after: delay(time).max(decision.requeue_after),
                is_settled: decision.actions.is_empty() && observed.unobserved_writes.is_empty(),
            },
            None => Schedule {
                requeue_after: decision.requeue_after,
                is_settled: false,
            },
        }
    }

    /// Whether this decision repeats the one that was last scheduled.
    pub fn is_last_outcome(
        &self,
        observed: &Observed,
        decision: &Decision<Box<dyn AnyStatus>>,
        volatile: &[&str],
    ) -> bool {
        self.last
            .is_some_and(|(last, _)| last == fingerprint(observed, decision, volatile))
    }

    /// The requeue delay when a reconcile is skipped; never less than `previous`.
    pub fn next_delay(&self, previous: Duration, now: Timestamp) -> Duration {
        let unchanged_for = self
            .last
            .and_then(|(_, since)| now.duration_since(since).try_into().ok());
        unchanged_for.map_or(previous, delay).max(previous)
    }
}

fn delay(unchanged_for: Duration) -> Duration {
    (unchanged_for / DELAY_DIVISOR).min(MAX_DELAY)
}

/// Whether time alone changes the decision before the next resync, for example because a timeout expires.
/// Decisions are pure, so this decides again with the clock advanced.
fn has_timer(
    desired: &dyn AnyDesired,
    observed: &mut Observed,
    outcome: u64,
    volatile: &[&str],
    now: Timestamp,
) -> bool {
    // The resync happens at the first poll after its interval.
    let horizon = RESYNC_INTERVAL + 2 * MAX_DELAY;
    // In place, because a copy of the observation costs more than the decision.
    for response in observed.members.values_mut() {
        response.at += horizon;
    }
    let decision = desired.decide(observed, now + horizon);
    for response in observed.members.values_mut() {
        response.at -= horizon;
    }
    fingerprint(observed, &decision, volatile) != outcome
}

/// A hash of the decision and of the versions of the StatefulSets, pods and claims. It omits volatile status fields.
fn fingerprint(
    observed: &Observed,
    decision: &Decision<Box<dyn AnyStatus>>,
    volatile: &[&str],
) -> u64 {
    let mut hasher = DefaultHasher::new();
    let sets = observed.stateful_sets.values().map(|set| &set.metadata);
    let pods = observed.pods.values().map(|pod| &pod.metadata);
    let claims = observed.claims.values().map(|claim| &claim.metadata);
    for metadata in sets.chain(pods).chain(claims) {
        metadata.resource_version.hash(&mut hasher);
    }
    let Decision {
        stage,
        actions,
        refusals,
        events,
        ..
    } = decision;
    format!("{stage:?}{actions:?}{refusals:?}{events:?}").hash(&mut hasher);
    without_volatile(&decision.status.json(), volatile)
        .to_string()
        .hash(&mut hasher);
    hasher.finish()
}
