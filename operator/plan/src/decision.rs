//! What the operator decides in one reconcile: objects to apply, actions to execute, actions postponed by a safety check
//! (refusals), events and status.

use std::time::Duration;

use serde::Serialize;
use sha2::{Digest, Sha256};

use crate::digest::short;
use crate::reason::Reason;
use crate::{Action, AnalysisRun, Health, Refusal, Stage, WaitLimit};

/// The requeue delay when idle. Members must be polled, because no watch reports a lost disk or a new leader.
pub(crate) const IDLE_REQUEUE_DELAY: Duration = Duration::from_secs(5);

/// What one reconcile does and reports.
#[derive(Clone, Debug)]
pub struct Decision<S> {
    /// The input of `build`. `None` leaves all objects unchanged (paused, terminating, or a stale observation).
    pub stage: Option<Stage>,
    /// Executed in order after the objects are applied. The first failure ends the reconcile.
    pub actions: Vec<Action>,
    /// A run to create after the actions, unless it exists. Set only if the host observed Argo Rollouts.
    pub analysis: Option<AnalysisRun>,
    /// What was not done and why.
    pub refusals: Vec<Refused>,
    /// Events to emit.
    pub events: Vec<Event>,
    /// The status derived from the observation. Fields that depend on applied objects are added later.
    pub status: S,
    /// What the conditions are written from. A kind's own decision has not written them yet.
    pub health: Health,
    /// The requeue delay.
    pub requeue_after: Duration,
    /// How long a resource that is not Ready may go without progress.
    pub wait_limit: WaitLimit,
    /// How much of the awaited work is left, if a phase counts it.
    pub remaining_work: Option<u64>,
    /// `None` without a Raft group, and while the observation proves neither state.
    pub leadership: Option<Leadership>,
}

/// Whether a resource's Raft group has a leader. The engine reports each change as an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Leadership {
    /// A quorum follows this pod.
    Elected { pod: String, term: u64 },
    /// No leader can be elected, for this cause.
    QuorumLost(String),
}

impl Leadership {
    /// The event that reports the change from `previous`, if there is one.
    #[must_use]
    pub fn event_after(&self, previous: &Self) -> Option<Event> {
        let (reason, message) = match (previous, self) {
            (Self::QuorumLost(_), Self::QuorumLost(_)) => return None,
            (_, Self::QuorumLost(cause)) => (Reason::QUORUM_LOST, cause.clone()),
            (Self::QuorumLost(_), Self::Elected { pod, term }) => (
                Reason::LEADER_ELECTED,
                format!("{pod} is the leader in term {term}, so the group has a quorum again"),
            ),
            _ if self == previous => return None,
            (_, Self::Elected { pod, term }) => (
                Reason::LEADER_ELECTED,
                format!("{pod} is the leader in term {term}"),
            ),
        };
        Some(Event {
            warning: reason == Reason::QUORUM_LOST,
            reason,
            message,
        })
    }
}

/// An action that a safety check refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Refused {
    /// Why: the reason of a condition and an event, and the label of a metric.
    pub refusal: Refusal,
    /// What was refused, on which member, and what it waits for.
    pub message: String,
}

impl Refused {
    /// The event that reports this refusal.
    #[must_use]
    pub fn event(&self) -> Event {
        Event {
            warning: self.refusal.needs_attention(),
            reason: self.refusal.into(),
            message: self.message.clone(),
        }
    }
}

/// A Kubernetes event about the resource.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Event {
    /// Whether the type is `Warning` instead of `Normal`.
    pub warning: bool,
    pub reason: Reason,
    /// The human-readable message.
    pub message: String,
}

impl Event {
    /// The Event object's name for the resource `about`. Repeats of the same reason and message share one object.
    #[must_use]
    pub fn name(&self, about: &str, uid: &str) -> String {
        let mut digest = Sha256::new();
        for part in [uid, self.reason.name(), &self.message] {
            digest.update(part);
            digest.update([0]);
        }
        format!("{about}.{}", short(digest))
    }
}

impl<S> Decision<S> {
    /// Whether the members serve, and the operator neither does nor waits for anything.
    pub fn is_idle(&self) -> bool {
        self.requeue_after >= IDLE_REQUEUE_DELAY
            && self.actions.is_empty()
            && self.analysis.is_none()
            && self.refusals.is_empty()
            && self.events.is_empty()
    }

    /// Converts the status.
    pub fn map<T>(self, status: impl FnOnce(S) -> T) -> Decision<T> {
        Decision {
            stage: self.stage,
            actions: self.actions,
            analysis: self.analysis,
            refusals: self.refusals,
            events: self.events,
            status: status(self.status),
            health: self.health,
            requeue_after: self.requeue_after,
            wait_limit: self.wait_limit,
            remaining_work: self.remaining_work,
            leadership: self.leadership,
        }
    }
}
