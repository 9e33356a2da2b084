//! Expectations, as in Kubernetes controllers: the operator's recent writes to a resource, remembered between reconciles to
//! detect a stale cache. Losing them is safe, because every write carries a precondition.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use quorate_plan::slo::{PodCounts, ResourceState};
use quorate_plan::{
    Action, AnyDesired, AnyStatus, Decision, Dependencies, Event, Leadership, Object, Observed,
    StatusResponse,
};
use serde_json::Value;

use crate::Snapshot;
use crate::backoff::{Backoff, RESYNC_INTERVAL, Schedule};
use crate::failures::Failures;
use crate::steady_state::{IdleState, SteadyState};
use crate::volatile::is_equivalent;

/// The minimum interval between status writes that change only volatile fields.
pub(crate) const STATUS_INTERVAL: Duration = Duration::from_secs(30);

/// How often Prometheus rules are checked for drift. They are large and depend only on the spec.
const RULES_INTERVAL: Duration = Duration::from_mins(5);

/// The operator's recent writes, used to detect a stale observation.
#[derive(Clone, Debug, Default)]
pub struct Expectations {
    /// The generation that a StatefulSet had after we applied it, by its UID.
    generations: BTreeMap<String, i64>,
    /// UIDs of pods that we deleted.
    deleted_pods: BTreeSet<String>,
    /// UIDs of pods that the resource owns no longer.
    released_pods: BTreeSet<String>,
    /// Annotations that we set on claims, by the claim's UID.
    marks: BTreeMap<String, BTreeMap<String, String>>,
    /// When each member last got a request, by pod UID. An earlier status is stale.
    requested_at: BTreeMap<String, Timestamp>,
    /// The resourceVersion of the resource after we wrote its status.
    status_version: Option<String>,
    status_written: Option<Timestamp>,
    /// The generation whose rules were applied last, and when.
    rules_applied: Option<(Option<i64>, Timestamp)>,
    emitted: Vec<Event>,
    /// The first event that could not be written. It is retried, and later ones are only logged.
    pub(crate) unwritten_event: Option<Event>,
    /// `None` keeps the requeue delay of each decision.
    backoff: Option<Backoff>,
    /// Present if the last reconcile stays valid while its inputs do not change.
    pub(crate) steady: Option<SteadyState>,
    /// When the issued certificate changes next.
    pub(crate) certificate_due: Option<Timestamp>,
    pub(crate) failures: Failures,
    /// The last known one. `None` until a leader was seen, so that a start reports nothing.
    pub(crate) leadership: Option<Leadership>,
    /// The pods of the last observation.
    pub(crate) pods: Option<PodCounts>,
    pub(crate) state: Option<ResourceState>,
}

impl Expectations {
    /// Expectations that lengthen the requeue delay while reconciles keep reaching the same outcome.
    pub fn with_backoff() -> Self {
        Self {
            backoff: Some(Backoff::default()),
            ..Self::default()
        }
    }

    /// The resource's state as of the last status, also if that could not be written.
    pub fn state(&self) -> Option<&ResourceState> {
        self.state.as_ref()
    }

    /// Whether a reconcile would do nothing now, provided that it observed the same as the last one.
    pub fn is_settled(&self, now: Timestamp) -> bool {
        self.steady
            .as_ref()
            .is_some_and(|steady| now < steady.until)
            && self.certificate_due.is_none_or(|due| now < due)
    }

    /// Whether the resource is in steady state, and its decision [is idle](Decision::is_idle).
    pub fn is_idle(&self) -> bool {
        self.steady.as_ref().is_some_and(|it| it.idle.is_some())
    }

    /// The requeue delay after a skipped reconcile. `previous` is the delay that led to it.
    pub fn next_delay(&self, previous: Duration, now: Timestamp) -> Duration {
        let backoff = self.backoff.as_ref();
        backoff.map_or(previous, |backoff| backoff.next_delay(previous, now))
    }

    pub(crate) fn schedule(
        &mut self,
        desired: &dyn AnyDesired,
        observed: &mut Observed,
        decision: &Decision<Box<dyn AnyStatus>>,
        volatile: &[&str],
        now: Timestamp,
    ) -> Schedule {
        match &mut self.backoff {
            Some(backoff) => backoff.schedule(desired, observed, decision, volatile, now),
            None => Schedule {
                requeue_after: decision.requeue_after,
                is_settled: false,
            },
        }
    }

    pub(crate) fn is_last_outcome(
        &self,
        observed: &Observed,
        decision: &Decision<Box<dyn AnyStatus>>,
        volatile: &[&str],
    ) -> bool {
        let backoff = self.backoff.as_ref();
        backoff.is_some_and(|backoff| backoff.is_last_outcome(observed, decision, volatile))
    }

    /// Lets later reconciles be skipped. `idle` has the dependencies of an idle decision.
    pub(crate) fn settle(
        &mut self,
        members: Vec<StatusResponse>,
        idle: Option<Dependencies>,
        is_status_current: bool,
        now: Timestamp,
    ) {
        // The decision ignored such a response, but it would not ignore an equal, newer one.
        if members.iter().any(|response| response.is_stale(now)) {
            return;
        }
        let refresh_at = self.next_status_write(now);
        // Polls write the deferred status only of an idle resource.
        let until = if is_status_current || idle.is_some() {
            now + RESYNC_INTERVAL
        } else {
            refresh_at
        };
        let idle = idle.map(|dependencies| IdleState {
            dependencies,
            is_status_current,
            refresh_at,
        });
        self.steady = Some(SteadyState {
            until,
            members,
            idle,
        });
    }

    /// From when on a change of only volatile fields is written.
    pub(crate) fn next_status_write(&self, now: Timestamp) -> Timestamp {
        self.status_written.map_or(now, |at| at + STATUS_INTERVAL)
    }

    pub(crate) fn unsettle(&mut self) {
        self.steady = None;
    }

    /// Describes the writes that the observation does not reflect yet, and forgets those that it does.
    pub(crate) fn unobserved_writes(&mut self, seen: &Snapshot) -> Vec<String> {
        let mut unseen = Vec::new();
        let (sets, pods) = (&seen.observed.stateful_sets, &seen.observed.pods);
        self.generations.retain(|uid, written| {
            let set = sets
                .values()
                .find(|set| set.metadata.uid.as_ref() == Some(uid));
            let is_stale = set.is_some_and(|set| set.metadata.generation.unwrap_or(0) < *written);
            if is_stale {
                unseen.push(format!("generation {written} of the StatefulSet"));
            }
            is_stale
        });
        let pod_of = |uid: &String| {
            let mut pods = pods.values();
            pods.find(|pod| pod.metadata.uid.as_ref() == Some(uid))
        };
        self.deleted_pods.retain(|uid| {
            let is_stale = pod_of(uid).is_some_and(|pod| pod.metadata.deletion_timestamp.is_none());
            if is_stale {
                unseen.push(format!("the deletion of pod {uid}"));
            }
            is_stale
        });
        let resource = seen.resource["metadata"]["uid"].as_str();
        self.released_pods.retain(|uid| {
            let owners = pod_of(uid).and_then(|pod| pod.metadata.owner_references.as_ref());
            let mut owners = owners.into_iter().flatten();
            let is_stale = owners.any(|owner| Some(owner.uid.as_str()) == resource);
            if is_stale {
                unseen.push(format!("the removal of the owner reference from pod {uid}"));
            }
            is_stale
        });
        let claims = &seen.observed.claims;
        self.marks.retain(|uid, marks| {
            let claim = claims
                .values()
                .find(|claim| claim.metadata.uid.as_ref() == Some(uid));
            let is_stale = claim.is_some_and(|claim| {
                let shown = claim.metadata.annotations.as_ref();
                let shows = |(key, value)| shown.and_then(|shown| shown.get(key)) == Some(value);
                !marks.iter().all(shows)
            });
            if is_stale {
                unseen.push(format!("the annotations on claim {uid}"));
            }
            is_stale
        });
        let responses = &seen.observed.members;
        self.requested_at.retain(|uid, request_time| {
            let mut responses = responses.iter();
            let Some((name, response)) = responses.find(|(_, response)| response.pod_uid == *uid)
            else {
                return false;
            };
            let is_stale = response.at <= *request_time;
            if is_stale {
                unseen.push(format!(
                    "a status of pod {name} from after the last admin request"
                ));
            }
            is_stale
        });
        let number =
            |version: Option<&str>| version.and_then(|version| version.parse::<u64>().ok());
        let observed = seen
            .resource
            .pointer("/metadata/resourceVersion")
            .and_then(Value::as_str);
        match (number(observed), number(self.status_version.as_deref())) {
            (Some(observed), Some(written)) if observed < written => {
                unseen.push("the status".to_owned())
            }
            _ => self.status_version = None,
        }
        unseen
    }

    pub(crate) fn record_applied(&mut self, object: &Object) {
        if let Object::StatefulSet(set) = object
            && let (Some(uid), Some(generation)) = (&set.metadata.uid, set.metadata.generation)
        {
            self.generations.insert(uid.clone(), generation);
        }
    }

    /// Records a request before it is sent, because it may take effect even if the response is lost.
    pub(crate) fn before_action(&mut self, action: &Action, now: Timestamp) {
        // A backup changes nothing that other decisions depend on.
        if let Action::AdminRequest {
            pod_uid, request, ..
        } = action
            && request.name != quorate_wire::BACKUP_REQUEST
        {
            self.requested_at.insert(pod_uid.clone(), now);
        }
    }

    pub(crate) fn after_action(&mut self, action: &Action) {
        match action {
            Action::DeletePod { uid, .. } => {
                self.deleted_pods.insert(uid.clone());
            }
            Action::MarkClaim {
                uid, annotations, ..
            } => {
                let marks = self.marks.entry(uid.clone()).or_default();
                marks.extend(annotations.clone());
            }
            Action::OwnPod {
                uid, owned: false, ..
            } => {
                self.released_pods.insert(uid.clone());
            }
            // Repeating these is harmless.
            Action::GrowClaim { .. }
            | Action::LabelClaim { .. }
            | Action::OwnPod { .. }
            | Action::OrphanSet { .. }
            | Action::DeleteClaim { .. }
            | Action::DeleteObject { .. }
            | Action::PatchRolloutStatus { .. }
            | Action::AdminRequest { .. } => {}
        }
    }

    pub(crate) fn status_written(&mut self, version: String, now: Timestamp) {
        self.status_version = Some(version);
        self.status_written = Some(now);
    }

    /// Whether a non-volatile field changed, or a volatile one changed and a write is due.
    pub(crate) fn should_write_status(
        &self,
        resource: &Value,
        status: &Value,
        volatile: &[&str],
        now: Timestamp,
    ) -> bool {
        let old = resource.get("status").unwrap_or(&Value::Null);
        if old == status {
            return false;
        }
        let due = self
            .status_written
            .is_none_or(|written| now.duration_since(written).unsigned_abs() >= STATUS_INTERVAL);
        due || !is_equivalent(old, status, volatile)
    }

    pub(crate) fn record_rules_applied(&mut self, generation: Option<i64>, now: Timestamp) {
        self.rules_applied = Some((generation, now));
    }

    /// Whether the rules of this generation were applied within [`RULES_INTERVAL`].
    pub(crate) fn are_rules_current(&self, generation: Option<i64>, now: Timestamp) -> bool {
        self.rules_applied.is_some_and(|(applied, at)| {
            applied == generation && now.duration_since(at).unsigned_abs() < RULES_INTERVAL
        })
    }

    /// Whether this event is not already ongoing.
    pub(crate) fn is_new_event(&self, event: &Event) -> bool {
        !self.emitted.contains(event)
    }

    /// Remembers the emitted events that still hold: refusals, and actions that have not succeeded yet.
    pub(crate) fn set_ongoing_events(&mut self, events: Vec<Event>) {
        self.emitted = events;
    }
}

#[cfg(test)]
mod tests {
    use quorate_plan::Reason;

    use super::*;
    use quorate_plan::{Observed, StatusResponse};
    use quorate_wire::MemberRequest;
    use serde_json::json;

    fn snapshot(resource: Value, observed: Observed) -> Snapshot {
        Snapshot { resource, observed }
    }

    fn observed(generation: i64) -> Observed {
        let set = serde_json::from_value(
            json!({ "metadata": { "name": "a", "uid": "s", "generation": generation } }),
        );
        let owner = json!({ "apiVersion": "v1", "kind": "R", "name": "a", "uid": "r" });
        let pod = json!({ "metadata": { "name": "a-0", "uid": "p", "ownerReferences": [owner] } });
        let pod = serde_json::from_value(pod);
        let claim =
            serde_json::from_value(json!({ "metadata": { "name": "data-a-0", "uid": "c" } }));
        Observed {
            stateful_sets: [("a".to_owned(), set.unwrap())].into(),
            pods: [("a-0".to_owned(), pod.unwrap())].into(),
            claims: [("data-a-0".to_owned(), claim.unwrap())].into(),
            ..Observed::default()
        }
    }

    #[test]
    fn detects_an_observation_older_than_own_writes() {
        let mut expectations = Expectations::default();
        let written = observed(7).stateful_sets.remove("a").unwrap();
        expectations.record_applied(&Object::StatefulSet(written));
        let deleted = Action::DeletePod {
            name: "a-0".into(),
            uid: "p".into(),
        };
        expectations.after_action(&deleted);
        expectations.after_action(&Action::OwnPod {
            name: "a-0".into(),
            uid: "p".into(),
            owned: false,
        });
        expectations.after_action(&Action::MarkClaim {
            name: "data-a-0".into(),
            uid: "c".into(),
            annotations: [("mark".to_owned(), "1".to_owned())].into(),
            owned: false,
        });
        expectations.status_written("40".into(), Timestamp::UNIX_EPOCH);

        let old = snapshot(
            json!({ "metadata": { "uid": "r", "resourceVersion": "39" } }),
            observed(6),
        );
        assert_eq!(expectations.unobserved_writes(&old).len(), 5);
        let mut current = snapshot(
            json!({ "metadata": { "uid": "r", "resourceVersion": "40" } }),
            observed(7),
        );
        current.observed.pods.clear();
        let claim = current.observed.claims.get_mut("data-a-0").unwrap();
        let mark = ("mark".to_owned(), "1".to_owned());
        claim.metadata.annotations = Some([mark].into());
        assert_eq!(
            expectations.unobserved_writes(&current),
            Vec::<String>::new()
        );
        assert_eq!(
            expectations.unobserved_writes(&old),
            Vec::<String>::new(),
            "a fulfilled expectation is forgotten"
        );
    }

    #[test]
    fn a_member_status_from_before_a_request_is_stale() {
        let mut expectations = Expectations::default();
        let at = |second| Timestamp::from_second(second).unwrap();
        let request = MemberRequest::new("Do", "do", &());
        let admin_action = Action::AdminRequest {
            pod: "a-0".into(),
            pod_uid: "p".into(),
            request,
        };
        expectations.before_action(&admin_action, at(10));
        let observed_at = |second| {
            let response = StatusResponse {
                pod_uid: "p".into(),
                at: at(second),
                status: Err("it does not matter what".into()),
            };
            let mut observed = observed(1);
            observed.members.insert("a-0".into(), response);
            snapshot(json!({}), observed)
        };
        assert_eq!(expectations.unobserved_writes(&observed_at(10)).len(), 1);
        assert_eq!(expectations.unobserved_writes(&observed_at(11)).len(), 0);
    }

    #[test]
    fn status_is_written_on_state_change_or_when_due() {
        let mut expectations = Expectations::default();
        let old = json!({ "status": { "leader": "a", "members": [{ "applied": 1 }] } });
        let moved = json!({ "leader": "a", "members": [{ "applied": 2 }] });
        let changed = json!({ "leader": "b", "members": [{ "applied": 1 }] });
        expectations.status_written("1".into(), Timestamp::UNIX_EPOCH);
        let at = |second| Timestamp::from_second(second).unwrap();
        assert!(!expectations.should_write_status(&old, &moved, &["applied"], at(29)));
        assert!(expectations.should_write_status(&old, &moved, &["applied"], at(30)));
        assert!(expectations.should_write_status(&old, &changed, &["applied"], at(1)));
        assert!(!expectations.should_write_status(&old, &old["status"], &["applied"], at(60)));
    }

    #[test]
    fn an_ongoing_event_is_emitted_once() {
        let mut expectations = Expectations::default();
        let refused = Event {
            warning: true,
            reason: Reason::NO_LEADER,
            message: "there is no leader".into(),
        };
        assert!(expectations.is_new_event(&refused));
        expectations.set_ongoing_events(vec![refused.clone()]);
        assert!(!expectations.is_new_event(&refused));
        expectations.set_ongoing_events(Vec::new());
        assert!(expectations.is_new_event(&refused), "it begins again");
    }
}
