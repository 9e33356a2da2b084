//! Tracks the failing operations of one resource between reconciles. Every failure that lasts is
//! reported, whatever its error, and is retried with backoff while other operations go on.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use jiff::Timestamp;
use quorate_api::{ConditionType, condition};
use quorate_plan::Event;
use serde_json::Value;

use crate::failure_causes::stored_conditions;
use crate::host::HostError;

/// How long an operation must keep failing before it is reported, unless it was denied.
pub const REPORT_DELAY: Duration = Duration::from_secs(30);

/// How long a failure is remembered once no reconcile attempts its operation. A single reconcile
/// on stale caches attempts nothing, and must not clear the conditions.
const RETENTION: Duration = Duration::from_secs(5);

/// The bounds of the retry delay of a reported failure.
const MIN_RETRY_DELAY: Duration = Duration::from_secs(1);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(30);

/// The bounds of the requeue delay while anything fails. Members must still be polled.
const MIN_REQUEUE_DELAY: Duration = Duration::from_millis(500);
const MAX_REQUEUE_DELAY: Duration = Duration::from_secs(5);

/// Both delays are this fraction of the time that has passed.
const DELAY_DIVISOR: u32 = 4;

/// A failed call that took this long postpones all retries, so that some reconciles make none.
const SLOW_CALL: Duration = Duration::from_secs(1);

/// A part of a reconcile that fails on its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    /// What no reconcile can do without: observing the resource, and writing its status.
    Reconcile,
    /// Keeping the observation current, for example with a watch.
    Refresh,
    /// Keeping the applied objects as they are, against another client's changes.
    Drift,
    /// Reading the Secrets of a change of `spec.tls`.
    ReadCertificates,
    /// By the name of its Secret.
    Certificate(String),
    /// By the name of its Secret.
    Token(String),
    RevokeTokens,
    Overlap,
    Bindings,
    /// By the object's kind and name.
    Apply(&'static str, String),
    Rules,
    /// By the names of the action and of its target.
    Action(&'static str, String),
    /// The request for a backup, by pod name.
    Backup(String),
    AnalysisRun,
    /// Writing an event again, after a first attempt has failed.
    Event,
}

/// An operation whose last attempt failed.
#[derive(Clone, Debug)]
pub(crate) struct Failure {
    pub operation: Operation,
    pub error: HostError,
    /// Whether it belongs in the conditions.
    pub is_reported: bool,
    since: Timestamp,
    retry_at: Timestamp,
    /// A hash of what was attempted. Anything else is attempted without delay.
    input: Option<u64>,
    /// The number of the last reconcile that needed the operation.
    wanted_in: u64,
    unwanted_since: Option<Timestamp>,
    emitted: Option<Event>,
}

impl Failure {
    /// Whether a part of the spec may be unapplied because of it.
    pub fn blocks_spec(&self) -> bool {
        use Operation::{Backup, Drift, Event, Refresh};
        !matches!(self.operation, Refresh | Drift | Backup(_) | Event)
            && !matches!(self.error, HostError::DriftUnchecked(_))
    }

    pub fn event(&self) -> Event {
        let error = &self.error;
        let message = match &self.operation {
            Operation::Action(name, _) => format!("{name}: {error}"),
            Operation::Backup(_) => format!("cannot start a backup: {error}"),
            Operation::Event => format!("cannot write events: {error}"),
            _ => error.to_string(),
        };
        Event {
            warning: true,
            reason: error.reason(),
            message,
        }
    }
}

/// A call to the host that has begun.
pub(crate) struct Attempt {
    operation: Operation,
    input: Option<u64>,
    started: Timestamp,
}

/// The failures of one resource, oldest first.
#[derive(Clone, Debug, Default)]
pub(crate) struct Failures {
    all: Vec<Failure>,
    /// The number of the current reconcile.
    reconcile: u64,
    /// The time that the current reconcile has spent in failed calls.
    time_lost: Duration,
    retries_paused_until: Option<Timestamp>,
    /// When an action last succeeded, or an operation began to fail.
    last_change: Option<Timestamp>,
    /// The generation at the end of the last reconcile. `None` before the first.
    generation: Option<i64>,
    /// During the first reconcile: the reason of the stored `Degraded` condition.
    inherited_reason: Option<String>,
}

impl Failures {
    pub fn begin_reconcile(&mut self) {
        self.reconcile += 1;
        self.time_lost = Duration::ZERO;
    }

    /// Lets a restarted operator keep reporting what its predecessor did, without a new delay.
    pub fn inherit(&mut self, resource: &Value) {
        if self.generation.is_some() {
            return;
        }
        let conditions = stored_conditions(resource);
        let degraded =
            condition(&conditions, ConditionType::Degraded).filter(|it| it.status == "True");
        self.inherited_reason = degraded.map(|it| it.reason.clone());
    }

    /// Forgets the failures of operations that are no longer needed.
    pub fn end_reconcile(&mut self, resource: &Value, now: Timestamp) {
        let generation = resource["metadata"]["generation"].as_i64().unwrap_or(0);
        let is_edited = self.generation.replace(generation) != Some(generation);
        self.inherited_reason = None;
        let reconcile = self.reconcile;
        self.all.retain_mut(|failure| {
            if failure.wanted_in == reconcile || failure.operation == Operation::Reconcile {
                failure.unwanted_since = None;
                return true;
            }
            !is_edited && now < *failure.unwanted_since.get_or_insert(now) + RETENTION
        });
    }

    /// Begins an attempt, or returns the last error if no retry of the same `input` is due.
    pub fn begin(
        &mut self,
        operation: Operation,
        input: &dyn Debug,
        now: Timestamp,
    ) -> Result<Attempt, HostError> {
        let mut attempt = Attempt {
            operation,
            input: None,
            started: now,
        };
        let mut all = self.all.iter_mut();
        let Some(failure) = all.find(|it| it.operation == attempt.operation) else {
            return Ok(attempt);
        };
        let mut hasher = DefaultHasher::new();
        format!("{input:?}").hash(&mut hasher);
        attempt.input = Some(hasher.finish());
        let is_early = now < failure.retry_at || Some(now) < self.retries_paused_until;
        // Only a fresh observation can resolve a conflict, and this reconcile has one.
        let is_conflict = matches!(failure.error, HostError::Conflict(_));
        if failure.is_reported && is_early && !is_conflict && failure.input == attempt.input {
            failure.wanted_in = self.reconcile;
            return Err(failure.error.clone());
        }
        Ok(attempt)
    }

    /// Records the outcome of an attempt.
    pub fn end(&mut self, attempt: Attempt, error: Option<&HostError>, now: Timestamp) {
        if error.is_some() {
            let duration = elapsed(attempt.started, now);
            self.time_lost += duration;
            if duration >= SLOW_CALL {
                self.retries_paused_until = Some(now + 2 * duration);
            }
        } else if matches!(attempt.operation, Operation::Action(..)) {
            self.last_change = Some(now);
        }
        if let Some(failure) = self.record(attempt.operation, error, now) {
            failure.input = attempt.input;
        }
    }

    /// Records the outcome of an operation that every reconcile attempts.
    pub fn record(
        &mut self,
        operation: Operation,
        error: Option<&HostError>,
        now: Timestamp,
    ) -> Option<&mut Failure> {
        let Some(error) = error else {
            self.all.retain(|it| it.operation != operation);
            return None;
        };
        let known = self.all.iter().position(|it| it.operation == operation);
        let index = known.unwrap_or(self.all.len());
        if known.is_none() {
            self.last_change = Some(now);
            self.all.push(Failure {
                operation,
                error: error.clone(),
                is_reported: self.inherited_reason.as_deref() == Some(error.reason().name()),
                since: now,
                retry_at: now,
                input: None,
                wanted_in: self.reconcile,
                unwanted_since: None,
                emitted: None,
            });
        }
        let failure = &mut self.all[index];
        let age = elapsed(failure.since, now);
        failure.error.clone_from(error);
        failure.is_reported |= error.is_denial() || age >= REPORT_DELAY;
        failure.retry_at = now + (age / DELAY_DIVISOR).clamp(MIN_RETRY_DELAY, MAX_RETRY_DELAY);
        failure.wanted_in = self.reconcile;
        Some(failure)
    }

    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub fn is_reported(&self, operation: &Operation) -> bool {
        let mut all = self.all.iter();
        all.any(|it| it.operation == *operation && it.is_reported)
    }

    pub fn time_lost(&self) -> Duration {
        self.time_lost
    }

    /// The failures of the current reconcile.
    pub fn current(&self) -> impl Iterator<Item = &Failure> {
        self.all.iter().filter(|it| it.wanted_in == self.reconcile)
    }

    /// The failures for the conditions, those that block the spec first.
    pub fn reported(&self) -> Vec<&Failure> {
        // A reconcile that gets as far as its status has overcome an earlier abort.
        let is_over =
            |it: &Failure| it.operation == Operation::Reconcile && it.wanted_in != self.reconcile;
        let all = self.all.iter().filter(|it| it.is_reported && !is_over(it));
        let mut reported: Vec<_> = all.collect();
        reported.sort_by_key(|it| !it.blocks_spec());
        reported
    }

    /// The warning events that are yet to be emitted. A member's refusal has one at once.
    pub fn take_events(&mut self) -> Vec<Event> {
        let mut events = Vec::new();
        for failure in &mut self.all {
            let is_due = failure.is_reported || matches!(failure.error, HostError::Refused(_));
            let event = (is_due && failure.operation != Operation::Event).then(|| failure.event());
            if failure.emitted != event {
                events.extend(event.clone());
                failure.emitted = event;
            }
        }
        events
    }

    /// Why members did not get the request for a backup, by pod name.
    pub fn backup_errors(&self) -> BTreeMap<String, String> {
        let errors = self.all.iter().filter_map(|it| match &it.operation {
            Operation::Backup(pod) => Some((pod.clone(), it.error.to_string())),
            _ => None,
        });
        errors.collect()
    }

    /// The requeue delay while anything fails. It stays short while other work makes progress.
    pub fn requeue_delay(&self, now: Timestamp) -> Duration {
        let unchanged_for = elapsed(self.last_change.unwrap_or(now), now);
        (unchanged_for / DELAY_DIVISOR).clamp(MIN_REQUEUE_DELAY, MAX_REQUEUE_DELAY)
    }
}

/// Zero if the clock was set back.
fn elapsed(since: Timestamp, now: Timestamp) -> Duration {
    now.duration_since(since).try_into().unwrap_or_default()
}
