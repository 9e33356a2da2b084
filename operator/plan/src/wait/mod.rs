//! The deadline of every wait. A resource that is not Ready must make progress, or it becomes
//! `Degraded`. The check reads only why it is not Ready, so a phase needs no code to be covered.
//!
//! Progress is a state that this wait has not been in: another reason or phase, another amount of
//! [remaining work](Decision::remaining_work), or a pod, claim or member that got further.
//! The deadline changes only the status, and no decision depends on it.

mod causes;

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use quorate_api::{Status, WaitStatus};
use quorate_wire::MemberStatus;
use sha2::{Digest, Sha256};

use crate::digest::short;
use crate::pool::is_ready;
use crate::pool::stuck::has_elapsed_at;
use crate::{Decision, Event, KindStatus, Observed, Rank, Reason};

const SHORT_TIMEOUT: Duration = Duration::from_mins(1);
/// The default of a Deployment's `progressDeadlineSeconds`.
pub(crate) const LONG_TIMEOUT: Duration = Duration::from_mins(10);

/// The longest cycle of states that is recognized as one.
const MAX_STATES: usize = 16;

/// How long a wait may go without progress.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WaitLimit {
    /// A minute: for members, peers and Kubernetes' controllers.
    #[default]
    Short,
    /// Ten minutes: for work that shows no progress, such as an image pull or a new load balancer.
    Long,
    /// No limit: the user asked for the wait, or it ends at a time of its own.
    Intended,
}

impl WaitLimit {
    /// The default for a phase.
    pub(crate) fn of(reason: Reason) -> Self {
        match reason {
            Reason::PAUSED | Reason::ROLLOUT_PAUSED | Reason::ANALYSING => Self::Intended,
            Reason::GROWING | Reason::CHANGING_TLS => Self::Long,
            _ => Self::Short,
        }
    }
}

/// Updates `status.wait`, and adds a cause for `Degraded` once the deadline has passed.
pub(crate) fn enforce_deadline<S: KindStatus>(
    decision: &mut Decision<S>,
    observed: &Observed,
    now: Timestamp,
) {
    let status = decision.status.common();
    let health = &mut decision.health;
    let old = status.wait.take();
    let Some(not_ready) = health.not_ready().cloned() else {
        return;
    };
    // A problem that explains the wait, such as a lost quorum, is more specific than the deadline.
    if health.problem().is_some_and(|it| it.0 == not_ready.0) {
        return health.add_details(&causes::connection_errors(observed, now));
    }
    // Members measure their own recovery, and report it when it stalls.
    let is_recovering = statuses(observed, now).any(|(_, it)| it.is_recovering);
    if decision.wait_limit == WaitLimit::Intended || is_recovering {
        return;
    }
    let (phase, awaited) = health.work().cloned().unwrap_or(not_ready);
    // A stale observation waits for our last write, which may be one of many retries.
    let is_stale = !observed.unobserved_writes.is_empty();
    let state = (!is_stale).then(|| state(status, phase, decision.remaining_work, observed, now));
    let mut wait = advance(old, state, now);
    let was_exceeded = wait.deadline_exceeded;
    wait.deadline_exceeded |= is_overdue(&wait, decision.wait_limit, observed, now);
    let is_exceeded = wait.deadline_exceeded;
    let since = wait.last_progress_time.0;
    status.wait = Some(wait);
    if !is_exceeded {
        return;
    }

    let reason = Reason::PROGRESS_DEADLINE_EXCEEDED;
    let mut parts = vec![format!("no progress since {since:.0}: {awaited}")];
    parts.extend(causes::all(observed, now));
    let message = parts.join("; ");
    health.add(Rank::Deadline, [(reason, message.clone())]);
    if !was_exceeded {
        decision.events.push(Event {
            warning: true,
            reason,
            message,
        });
    }
}

/// Restarts the clock if `state` is new.
fn advance(old: Option<WaitStatus>, state: Option<String>, now: Timestamp) -> WaitStatus {
    let mut states = match old {
        Some(old) if state.as_ref().is_none_or(|it| old.states.contains(it)) => return old,
        Some(old) => old.states,
        None => Vec::new(),
    };
    states.extend(state);
    states.drain(..states.len().saturating_sub(MAX_STATES));
    WaitStatus {
        last_progress_time: Time(now),
        deadline_exceeded: false,
        states,
    }
}

/// A digest of how far the resource is. It omits UIDs and restart counts, which grow in a crash loop.
fn state(
    status: &Status,
    awaited: Reason,
    remaining_work: Option<u64>,
    observed: &Observed,
    now: Timestamp,
) -> String {
    let rollout = status.rollout.as_ref().and_then(|it| it.progress.as_ref());
    let phase = (
        status.observed_generation,
        awaited.name(),
        remaining_work,
        rollout.map(|it| (&it.phase, it.step)),
        status.tls.as_ref().map(|it| &it.phase),
    );
    let mut digest = Sha256::new_with_prefix(format!("{phase:?}"));
    for (name, claim) in &observed.claims {
        let capacity = claim.status.as_ref().map(|it| &it.capacity);
        digest.update(format!("{name}{capacity:?}"));
    }
    for (name, pod) in &observed.pods {
        let labels = pod.metadata.labels.as_ref();
        let revision = labels.and_then(|it| it.get("controller-revision-hash"));
        let stage = (is_ready(pod), is_starting(pod), is_terminating(pod));
        digest.update(format!("{name}{revision:?}{stage:?}"));
    }
    for (name, status) in statuses(observed, now) {
        digest.update(format!("{name}{:?}{}", status.state, status.ready));
        for member in status
            .groups
            .iter()
            .flat_map(|it| &it.configuration.members)
        {
            digest.update(format!("{}{:?}", member.name, member.suffrage));
        }
    }
    short(digest)
}

fn is_overdue(wait: &WaitStatus, limit: WaitLimit, observed: &Observed, now: Timestamp) -> bool {
    let pods = || observed.pods.values();
    let is_long =
        limit == WaitLimit::Long || pods().any(|it| is_starting(it) || is_terminating(it));
    let timeout = if is_long { LONG_TIMEOUT } else { SHORT_TIMEOUT };
    // On Kubernetes, the deletion timestamp is the end of the grace period that the user chose.
    let mut deadlines = pods().filter_map(|it| it.metadata.deletion_timestamp.as_ref());
    has_elapsed_at(now, Some(&wait.last_progress_time), timeout) && deadlines.all(|it| it.0 <= now)
}

/// Whether the pod waits for a node, a volume or an image, or a container for its first startup probe.
fn is_starting(pod: &Pod) -> bool {
    pod.status.as_ref().is_some_and(|status| {
        let mut containers = status.container_statuses.iter().flatten();
        match status.phase.as_deref() {
            Some("Pending") => true,
            Some("Running") => {
                containers.any(|it| it.started == Some(false) && it.restart_count == 0)
            }
            _ => false,
        }
    })
}

fn is_terminating(pod: &Pod) -> bool {
    pod.metadata.deletion_timestamp.is_some()
}

/// The recent statuses, by pod name.
fn statuses(observed: &Observed, now: Timestamp) -> impl Iterator<Item = (&String, &MemberStatus)> {
    let recent = observed
        .members
        .iter()
        .filter(move |(_, it)| !it.is_stale(now));
    recent.filter_map(|(name, it)| Some((name, it.status.as_ref().ok()?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remaining_work_is_progress() {
        let (status, observed) = (Status::default(), Observed::default());
        let now = Timestamp::UNIX_EPOCH;
        let of = |work| state(&status, Reason::SCALING, work, &observed, now);
        assert_eq!(of(Some(5)), of(Some(5)));
        assert_ne!(of(Some(5)), of(Some(4)));
    }
}
