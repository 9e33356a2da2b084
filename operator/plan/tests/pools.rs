//! Tests of the operator's decisions for a StatefulSet without a Raft group, and for resources with two StatefulSets.
#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use quorate_api::Status;
use quorate_plan::testing::{healthy_group, healthy_member, healthy_voter};
use quorate_plan::{
    AnyDesired, AnyKind, AnyStatus, Decision, Env, OWNER_UID, Object, Observed, Refusal, Stage,
    StatusResponse, testing,
};
use quorate_wire::{MemberProblem, MemberState, MemberStatus, RestartBlocker, Role};
use serde_json::{Value, json};

const UID: &str = "11111111-2222-3333-4444-555555555555";

const NOW: Timestamp = Timestamp::UNIX_EPOCH;

/// The state of a member in a scenario.
#[derive(Clone, Copy, PartialEq)]
enum MemberHealth {
    Serves,
    /// Serves, and reports a restart blocker.
    Busy,
    /// Its pod is Ready, but the operator cannot reach it.
    Silent,
    Crashes,
    /// Crashes, and served for a minute before.
    CrashesAfterServing,
    /// Was made just now.
    Starts,
    Damaged,
}

use MemberHealth::{Busy, Crashes, CrashesAfterServing, Damaged, Serves, Silent, Starts};

/// A resource and its observed state.
struct Scenario {
    kind: &'static dyn AnyKind,
    resource: Value,
    observed: Observed,
}

impl Scenario {
    /// As it was built for this spec, without a pod.
    fn of(kind: &str, spec: Value) -> Self {
        let found = testing::KINDS.iter().find(|k| k.names().kind == kind);
        let mut situation = Scenario {
            kind: *found.unwrap(),
            resource: json!({
                "apiVersion": "quorate.dev/v1alpha1", "kind": kind,
                "metadata": { "name": "demo", "namespace": "default", "uid": UID, "generation": 1 },
                "spec": spec,
            }),
            observed: Observed::default(),
        };
        for object in situation.desired().build(&Stage::default()) {
            if let Object::StatefulSet(mut set) = object {
                set.metadata.uid = Some(format!("uid-{}", object_name(&set.metadata.name)));
                set.metadata.generation = Some(1);
                let name = object_name(&set.metadata.name);
                situation.observed.stateful_sets.insert(name, set);
            }
        }
        situation.revisions("1", "1");
        situation
    }

    fn desired(&self) -> Box<dyn AnyDesired> {
        let env = Env {
            cluster_domain: "cluster.local".into(),
            default_image: "member:1".into(),
            is_ipv6: false,
            operator_namespace: None,
            platform: quorate_plan::Platform::Kubernetes,
        };
        self.kind.validate(&self.resource, &env).unwrap()
    }

    /// Sets the revisions in every StatefulSet's status.
    fn revisions(&mut self, current: &str, update: &str) {
        for set in self.observed.stateful_sets.values_mut() {
            let status = json!({
                "observedGeneration": 1, "replicas": 3, "currentRevision": current, "updateRevision": update,
            });
            set.status = Some(serde_json::from_value(status).unwrap());
        }
    }

    fn with(mut self, pool: &str, members: &[MemberHealth]) -> Self {
        for (ordinal, how) in members.iter().enumerate() {
            self.add(&format!("{pool}-{ordinal}"), *how);
        }
        self
    }

    fn add(&mut self, pod: &str, how: MemberHealth) {
        let ready = matches!(how, Serves | Busy | Silent).to_string();
        let ready = format!("{}{}", ready[..1].to_uppercase(), &ready[1..]);
        let waiting = json!({ "reason": "CrashLoopBackOff" });
        let container = json!({
            "name": "member", "ready": false, "restartCount": 3, "image": "", "imageID": "", "state": { "waiting": waiting },
        });
        let crashes = matches!(how, Crashes | CrashesAfterServing);
        let transition_time =
            NOW + Duration::from_secs(if how == CrashesAfterServing { 60 } else { 0 });
        let made = json!({
            "metadata": {
                "name": pod, "uid": format!("uid-{pod}"), "creationTimestamp": NOW,
                "labels": { OWNER_UID: UID, "controller-revision-hash": "1" },
            },
            "status": {
                "phase": "Running",
                "conditions": [{ "type": "Ready", "status": ready, "lastTransitionTime": transition_time }],
                "containerStatuses": if crashes { vec![container] } else { Vec::new() },
            },
        });
        let work = RestartBlocker {
            code: "Work".into(),
            message: "it has work in hand".into(),
            blocks_rollback: false,
        };
        let document = MemberStatus {
            name: pod.to_owned(),
            version: "1".into(),
            cluster: UID.into(),
            incarnation: format!("id-{pod}"),
            ready: how != Damaged,
            state: if how == Damaged {
                MemberState::Damaged
            } else {
                MemberState::Running
            },
            restart_blockers: Vec::from_iter((how == Busy).then_some(work)),
            ..healthy_member()
        };
        let status = match how {
            Silent | Crashes | CrashesAfterServing | Starts => {
                Err("it does not respond".to_owned())
            }
            _ => Ok(document),
        };
        let response = StatusResponse {
            pod_uid: format!("uid-{pod}"),
            at: NOW,
            status,
        };
        let pods = &mut self.observed.pods;
        pods.insert(pod.to_owned(), serde_json::from_value(made).unwrap());
        self.observed.members.insert(pod.to_owned(), response);
    }

    /// The group among `demo-duo-ctl-0` to `-2`, led by the first.
    fn led(mut self) -> Self {
        let name = |ordinal: i32| format!("demo-duo-ctl-{ordinal}");
        let voter = |ordinal| healthy_voter(&format!("id-{}", name(ordinal)), &name(ordinal), "");
        let group = healthy_group((0..3).map(voter).collect());
        for ordinal in 0..3 {
            let response = self.observed.members.get_mut(&name(ordinal)).unwrap();
            let document = response.status.as_mut().unwrap();
            document.groups = vec![group.clone()];
            if ordinal == 0 {
                document.groups[0].role = Role::Leader;
            }
        }
        self
    }

    /// Replaces the spec.
    fn with_spec(mut self, spec: Value) -> Self {
        self.resource["spec"] = spec;
        self
    }

    /// Applies the new revision with this partition.
    fn rolling_at(mut self, partition: i32) -> Self {
        let wanted = self.desired().build(&Stage::default());
        for object in wanted {
            if let Object::StatefulSet(set) = object {
                let live = self
                    .observed
                    .stateful_sets
                    .get_mut(&object_name(&set.metadata.name));
                let live = live.unwrap();
                live.metadata.annotations = set.metadata.annotations;
                let strategy = live.spec.as_mut().unwrap().update_strategy.as_mut();
                strategy.unwrap().rolling_update.as_mut().unwrap().partition = Some(partition);
            }
        }
        self.revisions("1", "2");
        self
    }

    fn decide(&self) -> Decided {
        Decided(self.desired().decide(&self.observed, NOW))
    }
}

fn object_name(name: &Option<String>) -> String {
    name.clone().unwrap()
}

struct Decided(Decision<Box<dyn AnyStatus>>);

impl Decided {
    /// By pool: how many pods, and the partition.
    fn sets(&self) -> BTreeMap<&str, (i32, i32)> {
        let pools = self.0.stage.as_ref().unwrap().pools.iter();
        pools
            .map(|(name, pool)| (name.as_str(), (pool.replicas, pool.partition)))
            .collect()
    }

    fn member(&self) -> (i32, i32) {
        self.sets()["member"]
    }

    fn refusals(&self) -> Vec<Refusal> {
        self.0
            .refusals
            .iter()
            .map(|refused| refused.refusal)
            .collect()
    }

    fn acts(&self) -> Vec<&'static str> {
        self.0.actions.iter().map(|action| action.name()).collect()
    }
}

fn herd(members: i32, version: &str) -> Value {
    json!({ "members": members, "version": version })
}

/// A Herd that runs version 1.
fn running_herd(how: &[MemberHealth]) -> Scenario {
    let members = i32::try_from(how.len()).unwrap();
    Scenario::of("Herd", herd(members, "1")).with("demo-hrd", how)
}

#[test]
fn all_serve_and_nothing_is_done() {
    let decided = running_herd(&[Serves, Serves, Serves]).decide();
    assert_eq!((decided.member(), decided.acts()), ((3, 0), vec![]));
    assert_eq!(decided.refusals(), []);
}

#[test]
fn every_problem_of_a_member_is_reported() {
    for (code, degraded, ready) in [
        ("DataOffline", "DataOffline", "DataOffline"),
        ("PartitionsUnread", "PartitionsUnread", "AsSpecified"),
        ("RequestsRefused", "RequestsRefused", "AsSpecified"),
        ("Other", "MemberProblem", "AsSpecified"),
    ] {
        let mut scenario = running_herd(&[Serves, Serves]);
        let response = scenario.observed.members.get_mut("demo-hrd-1").unwrap();
        response.status.as_mut().unwrap().problems = vec![MemberProblem {
            code: code.into(),
            message: "words".into(),
        }];
        let status = scenario.decide().0.status.json();
        assert_eq!(status["conditions"][2]["reason"], ready, "{code}: {status}");
        let condition = &status["conditions"][1];
        assert_eq!(condition["reason"], degraded, "{code}: {status}");
        let message = condition["message"].as_str().unwrap();
        assert!(message.starts_with("demo-hrd-1: words"), "{message}");
    }
}

#[test]
fn a_busy_member_is_drained_before_removal() {
    let decided = running_herd(&[Serves, Serves, Busy])
        .with_spec(herd(2, "1"))
        .decide();
    assert_eq!(decided.acts(), ["Drain"]);
    assert_eq!(decided.member().0, 3);
    assert_eq!(decided.refusals(), [Refusal::RestartBlocked]);
    let drained = running_herd(&[Serves, Serves, Serves])
        .with_spec(herd(2, "1"))
        .decide();
    assert_eq!((drained.member().0, drained.acts()), (2, vec![]));
}

#[test]
fn no_member_is_drained_while_another_is_missing() {
    let decided = running_herd(&[Starts, Serves, Busy])
        .with_spec(herd(2, "1"))
        .decide();
    assert_eq!(
        (decided.acts(), decided.refusals()),
        (vec![], vec![Refusal::MembersMissing])
    );
}

#[test]
fn one_insecure_member_makes_the_resource_insecure() {
    for insecure_members in 0..2 {
        let mut scenario = running_herd(&[Serves, Serves, Serves]);
        for (ordinal, response) in scenario.observed.members.values_mut().enumerate() {
            response.status.as_mut().unwrap().insecure = ordinal < insecure_members;
        }
        assert_eq!(
            scenario
                .desired()
                .decide(&scenario.observed, NOW)
                .status
                .common()
                .insecure,
            insecure_members > 0
        );
    }
}

#[test]
fn an_unreachable_member_counts_as_busy_unless_it_cannot_run() {
    let silent = running_herd(&[Serves, Serves, Silent]).with_spec(herd(2, "1"));
    let decided = silent.decide();
    assert_eq!(decided.refusals(), [Refusal::MemberSilent]);
    assert_eq!(decided.member().0, 3);
    let crashes = running_herd(&[Serves, Serves, Crashes]).with_spec(herd(2, "1"));
    assert_eq!(crashes.decide().member().0, 2);
    let mut overriding = silent;
    let annotation = json!({ quorate_plan::IGNORE_BLOCKERS: "true" });
    overriding.resource["metadata"]["annotations"] = annotation;
    assert_eq!(overriding.decide().member().0, 2);
}

#[test]
fn the_next_leaves_when_the_last_is_gone() {
    let mut situation = running_herd(&[Serves, Serves, Serves]).with_spec(herd(1, "1"));
    let set = situation.observed.stateful_sets.get_mut("demo-hrd");
    set.unwrap().spec.as_mut().unwrap().replicas = Some(2);
    assert_eq!(situation.decide().member().0, 2);
    situation.observed.pods.remove("demo-hrd-2");
    assert_eq!(situation.decide().member().0, 1);
}

#[test]
fn an_upgrade_takes_no_member_while_another_is_missing() {
    let with = |how: &[MemberHealth]| {
        running_herd(how)
            .with_spec(herd(3, "2"))
            .rolling_at(3)
            .decide()
    };
    assert_eq!(with(&[Serves, Serves, Serves]).member(), (3, 2));
    for missing in [Silent, Crashes] {
        let waits = with(&[missing, Serves, Serves]);
        assert_eq!(waits.member(), (3, 3));
        assert_eq!(waits.refusals(), [Refusal::MembersMissing]);
    }
}

/// Below a partition pods would come back at the first revision, which never ran.
#[test]
fn pods_that_never_served_are_recreated() {
    let given_up = |how: &[MemberHealth]| {
        running_herd(how)
            .with_spec(herd(3, "2"))
            .rolling_at(3)
            .decide()
            .member()
    };
    assert_eq!(given_up(&[Crashes, Crashes, Crashes]), (0, 0));
    assert_eq!(given_up(&[Crashes, Crashes, Serves]).0, 3);
    // The revision ran: its members are only down.
    assert_eq!(
        given_up(&[
            CrashesAfterServing,
            CrashesAfterServing,
            CrashesAfterServing
        ]),
        (3, 2)
    );
    assert_eq!(given_up(&[CrashesAfterServing, Crashes, Crashes]), (3, 2));
}

/// They may serve by the time at which the StatefulSet's controller would take them away.
#[test]
fn a_new_pod_gets_time_to_start_before_its_revision_is_abandoned() {
    let mut starts = running_herd(&[Starts, Crashes, Crashes])
        .with_spec(herd(3, "2"))
        .rolling_at(3);
    assert_eq!(starts.decide().member(), (3, 3));
    // The pod is not recreated yet.
    starts.observed.pods.remove("demo-hrd-0");
    assert_eq!(starts.decide().member(), (3, 3));
    let mut late = running_herd(&[Starts, Crashes, Crashes])
        .with_spec(herd(3, "2"))
        .rolling_at(3);
    for pod in late.observed.pods.values_mut() {
        let made = NOW - Duration::from_secs(60);
        pod.metadata.creation_timestamp = Some(Time(made));
        let conditions = pod.status.as_mut().unwrap().conditions.as_mut();
        conditions.unwrap()[0].last_transition_time = Some(Time(made));
    }
    assert_eq!(late.decide().member(), (0, 0));
}

/// A pod that waits for a node or a Secret shows no fault of its revision.
#[test]
fn pods_that_are_only_late_are_replaced_without_scaling_in() {
    let mut late = running_herd(&[Starts, Starts, Starts])
        .with_spec(herd(3, "2"))
        .rolling_at(3);
    for pod in late.observed.pods.values_mut() {
        let made = NOW - Duration::from_secs(60);
        pod.metadata.creation_timestamp = Some(Time(made));
        let conditions = pod.status.as_mut().unwrap().conditions.as_mut();
        conditions.unwrap()[0].last_transition_time = Some(Time(made));
    }
    assert_eq!(late.decide().member(), (3, 0));
    let actions = late.desired().decide(&late.observed, NOW).actions;
    let is_restart = |it: &&_| matches!(it, quorate_plan::Action::DeletePod { .. });
    assert_eq!(actions.iter().filter(is_restart).count(), 3);
}

#[test]
fn members_that_do_not_serve_do_not_wait_for_one_another() {
    let mut crash = running_herd(&[Crashes, Crashes, Crashes]).with_spec(herd(3, "2"));
    crash.resource["status"] = json!({ "stable": { "image": "member:1" } });
    assert_eq!(crash.rolling_at(3).decide().member(), (3, 2));
    let silent = running_herd(&[Silent, Silent, Silent]).with_spec(herd(3, "2"));
    assert_eq!(
        silent.rolling_at(3).decide().refusals(),
        [Refusal::MemberSilent]
    );
    let damaged = running_herd(&[Damaged, Damaged, Serves]).decide();
    assert_eq!(damaged.acts(), ["DeletePod"]);
}

#[test]
fn an_upgrade_does_not_wait_for_pods_that_scaling_has_yet_to_make() {
    let situation = running_herd(&[Serves, Serves, Serves])
        .with_spec(herd(5, "2"))
        .rolling_at(3);
    assert_eq!(situation.decide().member(), (3, 2));
}

fn duo(version: &str) -> Value {
    json!({ "version": version })
}

/// A Duo that runs version 1.
fn running_duo() -> Scenario {
    let situation = Scenario::of("Duo", duo("1"));
    let mut situation = situation
        .with("demo-duo-ctl", &[Serves; 3])
        .with("demo-duo-wrk", &[Serves; 3]);
    situation.resource["status"] = json!({
        "group": { "id": 1, "incarnation": "id-demo-duo-ctl-0", "asked": true, "formed": true },
    });
    situation
}

#[test]
fn only_a_pool_that_the_rollout_changes_can_fail_it() {
    for is_changed in [false, true] {
        let mut duo = running_duo().led().with_spec(duo("2")).rolling_at(3);
        duo.add("demo-duo-wrk-0", Crashes);
        let workers = duo.observed.stateful_sets.get_mut("demo-duo-wrk").unwrap();
        workers.status.as_mut().unwrap().update_revision = Some("1".into());
        let template =
            &workers.metadata.annotations.as_ref().unwrap()[quorate_plan::TEMPLATE_DIGEST];
        let stable = if is_changed { "earlier" } else { template };
        duo.resource["status"]["internal"]["stableTemplates"] = json!([stable]);
        duo.resource["status"]["stable"] = json!({ "image": "member:1" });
        for _ in 0..2 {
            duo.resource["status"] = duo.decide().0.status.json();
        }
        let progress = &duo.resource["status"]["rollout"]["progress"];
        assert_eq!(progress["phase"], "Updating");
        assert_eq!(progress["unhealthySince"].is_string(), is_changed);
    }
}

#[test]
fn controllers_are_upgraded_before_workers() {
    let decided = running_duo()
        .led()
        .with_spec(duo("2"))
        .rolling_at(3)
        .decide();
    let expected = [("controller", (3, 2)), ("worker", (3, 3))];
    assert_eq!(decided.sets(), expected.into());
}

/// Its volume holds the only copy of its data.
#[test]
fn a_damaged_member_with_a_volume_is_not_replaced() {
    let mut situation = running_duo().led();
    situation.add("demo-duo-wrk-0", Damaged);
    assert_eq!(situation.decide().acts(), [""; 0]);
}

#[test]
fn no_worker_restarts_without_a_leader() {
    let workers_alone = |situation: Scenario| {
        let mut situation = situation.with_spec(duo("2")).rolling_at(3);
        let status = situation.observed.stateful_sets.get_mut("demo-duo-ctl");
        let status = status.unwrap().status.as_mut().unwrap();
        status.current_revision = Some("2".into());
        for ordinal in 0..3 {
            let pod = format!("demo-duo-ctl-{ordinal}");
            let pod = situation.observed.pods.get_mut(&pod).unwrap();
            let revision = ("controller-revision-hash".to_owned(), "2".to_owned());
            pod.metadata
                .labels
                .get_or_insert_default()
                .extend([revision]);
            let response = situation
                .observed
                .members
                .get_mut(&format!("demo-duo-ctl-{ordinal}"));
            response.unwrap().status.as_mut().unwrap().version = "2".into();
        }
        situation.decide()
    };
    let leaderless = workers_alone(running_duo());
    assert_eq!(leaderless.sets()["worker"], (3, 3));
    assert_eq!(leaderless.refusals(), [Refusal::NoLeader]);
    assert_eq!(workers_alone(running_duo().led()).sets()["worker"], (3, 2));
}

/// With `whenDeleted: Delete`, the claims of both pools get an owner reference.
#[test]
fn claims_of_both_pools_are_marked() {
    let policy = json!({ "storage": { "retention": { "whenDeleted": "Delete" } } });
    let mut situation = running_duo().led();
    for pod in ["demo-duo-ctl-0", "demo-duo-wrk-0"] {
        let claim = json!({
            "metadata": { "name": format!("data-{pod}"), "uid": format!("claim-{pod}"), "labels": { OWNER_UID: UID } },
        });
        let claims = &mut situation.observed.claims;
        claims.insert(
            format!("data-{pod}"),
            serde_json::from_value(claim).unwrap(),
        );
    }
    let decided = situation.with_spec(policy).decide();
    assert_eq!(decided.acts(), ["MarkClaim", "MarkClaim"]);
}

/// `kubectl scale` and the printer columns use the first pool.
#[test]
fn the_first_pool_is_the_one_that_is_counted() {
    let situation = running_duo().led();
    let mut decided = situation.decide();
    let status: &mut Status = decided.0.status.common();
    assert_eq!((status.replicas, status.ready_replicas), (3, 3));
}
