//! What the operator exports about a resource's state, and when that state counts as an outage.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use quorate_api::{ConditionType, RolloutPhase, condition};
use serde::Deserialize;
use serde_json::Value;

use crate::pool::{Audience, Member, Pool};
use crate::{Observed, Reason};

/// How long a pod may outlive its grace period before its node is taken to be dead.
const TERMINATION_TIMEOUT: SignedDuration = SignedDuration::from_secs(30);

/// The reasons of `Progressing` for changes that replace pods or start the first ones.
const CHANGES: [Reason; 4] = [
    Reason::UPGRADING,
    Reason::CHANGING_TLS,
    Reason::GROWING,
    Reason::SCALING,
];
/// The reasons of `Degraded` that the restart of a sole member causes.
const RESTART_SYMPTOMS: [Reason; 2] = [Reason::NO_LEADER, Reason::MEMBER_UNAVAILABLE];
/// The reasons of a rollout that goes on only after a command or an edit.
const DECISIONS: [Reason; 2] = [Reason::ROLLOUT_PAUSED, Reason::ROLLED_BACK];

/// Whether a resource serves clients, and if not, whether that is intended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::AsRefStr)]
pub enum Availability {
    /// A pod that serves clients is ready.
    Serving,
    /// None is, and no other state explains that.
    Down,
    /// The resource has not served yet.
    Starting,
    /// A change replaces its only pod, or all of them, and nothing has failed.
    Restarting,
    /// It is scaled to 0, being deleted, or paused without pods.
    Stopped,
}

/// The pods that a spec asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WantedPods {
    total: i32,
    /// How many of them serve clients.
    serving: i32,
    /// The StatefulSets of the others, such as workers.
    background_sets: Vec<String>,
}

impl WantedPods {
    /// Pods that all serve clients.
    pub(crate) fn serving(count: i32) -> Self {
        Self {
            total: count,
            serving: count,
            background_sets: Vec::new(),
        }
    }

    pub(crate) fn of(pools: &[Pool]) -> Self {
        let (serving, background): (Vec<_>, Vec<_>) = pools.iter().partition(|pool| {
            let mut ports = pool.program.ports.iter();
            ports.any(|port| port.audience == Audience::Clients)
        });
        Self {
            total: pools.iter().map(|pool| pool.members).sum(),
            serving: serving.iter().map(|pool| pool.members).sum(),
            background_sets: background.iter().map(|pool| pool.set.clone()).collect(),
        }
    }
}

/// A resource's pods, as one reconcile observed them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PodCounts {
    /// Ready pods of all pools.
    pub ready: i32,
    /// Wanted pods of all pools.
    pub wanted: i32,
    serving: ServingPods,
}

/// Counts of the pods that serve clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct ServingPods {
    wanted: i32,
    existing: i32,
    ready: i32,
    /// Those that were ready and are not being replaced, or that are stuck terminating.
    failed: i32,
}

impl PodCounts {
    /// `wanted` is `None` for an invalid spec, which leaves the existing pods as they are.
    pub fn of(observed: &Observed, wanted: Option<WantedPods>, now: Timestamp) -> Self {
        let existing = i32::try_from(observed.pods.len()).unwrap_or(i32::MAX);
        let wanted = wanted.unwrap_or_else(|| WantedPods::serving(existing));
        let mut ready = 0;
        let mut serving = ServingPods {
            wanted: wanted.serving,
            ..ServingPods::default()
        };
        for (name, pod) in &observed.pods {
            let member = Member {
                pod: Some(pod),
                ..Member::default()
            };
            let is_ready = member.is_ready() && !member.is_terminating();
            ready += i32::from(is_ready);
            let set = name.rsplit_once('-').map_or("", |(set, _)| set);
            if wanted.background_sets.iter().all(|it| it != set) {
                let was_ready = member.has_served() && !member.is_terminating();
                serving.existing += 1;
                serving.ready += i32::from(is_ready);
                serving.failed += i32::from(!is_ready && was_ready || is_stuck(pod, now));
            }
        }
        Self {
            ready,
            wanted: wanted.total,
            serving,
        }
    }
}

/// On Kubernetes, the deletion timestamp is the end of the grace period.
fn is_stuck(pod: &Pod, now: Timestamp) -> bool {
    let deadline = pod.metadata.deletion_timestamp.as_ref();
    deadline.is_some_and(|it| now.duration_since(it.0) > TERMINATION_TIMEOUT)
}

/// A resource's state, from its finished status.
#[derive(Clone, Debug, PartialEq)]
pub struct ResourceState {
    pub conditions: Vec<Condition>,
    pub pods: PodCounts,
    pub availability: Availability,
    /// Whether stored data was lost, and the user has yet to restore it or accept that. The
    /// condition `DataReset` also reports the loss of data that was only in memory.
    pub is_data_reset: bool,
    /// Whether a rollout is paused or was rolled back.
    pub awaits_decision: bool,
}

impl ResourceState {
    /// `status` is the one that is about to replace that of `resource`.
    pub fn of(resource: &Value, status: &Value, pods: PodCounts) -> Self {
        // A resource that does not match its schema has no status.
        let conditions = Vec::<Condition>::deserialize(&status["conditions"]).unwrap_or_default();
        let phase = RolloutPhase::deserialize(&status["rollout"]["progress"]["phase"]);
        let data = &status["data"];
        Self {
            availability: availability(resource, status, &conditions, pods.serving),
            is_data_reset: !data["reset"].is_null() || data["groupLost"] == true,
            awaits_decision: phase.is_ok_and(RolloutPhase::needs_user_action)
                || conditions.iter().any(|it| has_reason(it, &DECISIONS)),
            conditions,
            pods,
        }
    }

    /// The reason of `Ready`, which names the cause of an outage.
    pub fn cause(&self) -> &str {
        condition(&self.conditions, ConditionType::Ready).map_or("", |it| it.reason.as_str())
    }
}

fn availability(
    resource: &Value,
    status: &Value,
    conditions: &[Condition],
    pods: ServingPods,
) -> Availability {
    let holding = |type_| condition(conditions, type_).filter(|it| it.status == "True");
    let is_stopped = pods.wanted == 0
        || !resource["metadata"]["deletionTimestamp"].is_null()
        || resource["spec"]["paused"] == true && pods.existing == 0;
    let is_changing = !status["rollout"].is_null()
        || holding(ConditionType::Progressing).is_some_and(|it| has_reason(it, &CHANGES));
    let is_healthy = holding(ConditionType::Degraded)
        .is_none_or(|it| pods.wanted == 1 && has_reason(it, &RESTART_SYMPTOMS));
    if pods.ready > 0 {
        Availability::Serving
    } else if is_stopped {
        Availability::Stopped
    } else if pods.failed > 0 {
        Availability::Down
    } else if status["stable"].is_null() {
        Availability::Starting
    } else if is_changing && is_healthy {
        Availability::Restarting
    } else {
        Availability::Down
    }
}

fn has_reason(condition: &Condition, reasons: &[Reason]) -> bool {
    reasons.iter().any(|it| it.name() == condition.reason)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::Availability::{Down, Restarting, Serving, Starting, Stopped};
    use super::*;

    const START: &str = "2027-01-01T00:00:00Z";
    const LATER: &str = "2027-01-01T00:10:00Z";

    fn pod(ready: &str, since: &str, deleted: Option<&str>) -> Pod {
        let ready = json!({ "type": "Ready", "status": ready, "lastTransitionTime": since });
        let status = json!({ "startTime": START, "conditions": [ready] });
        let metadata = json!({ "deletionTimestamp": deleted });
        serde_json::from_value(json!({ "metadata": metadata, "status": status })).unwrap()
    }

    fn counts(wanted: WantedPods, pods: &[(&str, &Pod)]) -> PodCounts {
        let pods = pods.iter();
        let pods = pods.map(|(name, pod)| ((*name).to_owned(), (*pod).clone()));
        let observed = Observed {
            pods: pods.collect(),
            ..Observed::default()
        };
        PodCounts::of(&observed, Some(wanted), LATER.parse().unwrap())
    }

    /// The status of a resource that has been Ready, with these conditions true.
    fn status(conditions: &[(&str, &str)]) -> Value {
        let conditions = conditions.iter().map(|(type_, reason)| {
            json!({ "type": type_, "status": "True", "reason": reason, "message": "", "lastTransitionTime": START })
        });
        json!({ "stable": { "image": "a" }, "conditions": conditions.collect::<Vec<_>>() })
    }

    #[test]
    fn only_an_unintended_lack_of_ready_pods_is_an_outage() {
        let ready = pod("True", LATER, None);
        let failed = pod("False", LATER, None);
        let new = pod("False", START, None);
        let leaving = pod("False", LATER, Some(LATER));
        let stuck = pod("False", LATER, Some(START));
        let upgrading = ("Progressing", "Upgrading");
        let steady = status(&[]);
        let upgrade = status(&[upgrading]);
        let no_leader = status(&[upgrading, ("Degraded", "NoLeader")]);
        let stopped = status(&[upgrading, ("Degraded", "UpgradeStopped")]);
        let scaling = status(&[("Progressing", "Scaling")]);
        for (case, wanted, pod, status, expected) in [
            ("one is left", 3, Some(&ready), &no_leader, Serving),
            ("failing probe", 3, Some(&failed), &steady, Down),
            ("deleted pods", 3, None, &steady, Down),
            ("new", 3, Some(&new), &Value::Null, Starting),
            ("never Ready", 3, Some(&failed), &Value::Null, Down),
            ("scaled to 0", 0, Some(&leaving), &scaling, Stopped),
            ("scaled from 0", 2, Some(&new), &scaling, Restarting),
            ("old pod ends", 1, Some(&leaving), &no_leader, Restarting),
            ("between pods", 1, None, &no_leader, Restarting),
            ("new pod starts", 1, Some(&new), &no_leader, Restarting),
            ("bad revision", 1, Some(&new), &stopped, Down),
            ("dead node", 1, Some(&stuck), &no_leader, Down),
            ("lost quorum", 3, Some(&new), &no_leader, Down),
            ("old pod fails", 3, Some(&failed), &upgrade, Down),
        ] {
            let pods = Vec::from_iter(pod.map(|pod| ("a-0", pod)));
            let pods = counts(WantedPods::serving(wanted), &pods);
            let state = ResourceState::of(&Value::Null, status, pods);
            assert_eq!(state.availability, expected, "{case}");
        }
    }

    #[test]
    fn a_paused_resource_is_down_only_if_it_has_pods() {
        let paused = json!({ "spec": { "paused": true } });
        let of = |pods: &[(&str, &Pod)]| {
            let pods = counts(WantedPods::serving(1), pods);
            ResourceState::of(&paused, &status(&[]), pods).availability
        };
        assert_eq!(of(&[]), Stopped);
        assert_eq!(of(&[("a-0", &pod("False", LATER, None))]), Down);
    }

    #[test]
    fn a_ready_worker_does_not_hide_an_outage() {
        let wanted = WantedPods {
            total: 2,
            serving: 1,
            background_sets: vec!["a-workers".into()],
        };
        let pods = counts(wanted, &[("a-workers-0", &pod("True", LATER, None))]);
        assert_eq!((pods.ready, pods.wanted), (1, 2));
        let state = ResourceState::of(&Value::Null, &status(&[]), pods);
        assert_eq!(state.availability, Down);
    }

    #[test]
    fn decisions_and_lasting_losses_are_read_from_the_status() {
        let of = |status: Value| {
            let pods = counts(WantedPods::serving(1), &[]);
            let state = ResourceState::of(&Value::Null, &status, pods);
            (state.awaits_decision, state.is_data_reset)
        };
        let phase = |phase: RolloutPhase| json!({ "rollout": { "progress": { "phase": phase } } });
        assert_eq!(of(phase(RolloutPhase::Paused)), (true, false));
        assert_eq!(
            of(status(&[("Progressing", "RolloutPaused")])),
            (true, false)
        );
        assert_eq!(of(status(&[("Degraded", "RolledBack")])), (true, false));
        assert_eq!(of(status(&[("DataReset", "DataReset")])), (false, false));
        assert_eq!(of(json!({ "data": { "reset": {} } })), (false, true));
        assert_eq!(of(json!({ "data": { "groupLost": true } })), (false, true));
    }
}
