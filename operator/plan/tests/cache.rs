//! Tests of the operator's decisions for a Cache cluster: resharding and rolling upgrades.
#![allow(clippy::unwrap_used)]

use jiff::Timestamp;
use quorate_plan::cache::{Caches, POOL};
use quorate_plan::testing::{healthy_group, healthy_member, healthy_voter};
use quorate_plan::{
    Action, Decision, Desired, Env, Object, Observed, PoolStage, Stage, StatefulKind,
    StatusResponse, Template,
};
use quorate_wire::cache::{CacheLayout, CacheMemberStatus, Reshard};
use quorate_wire::{MemberState, MemberStatus, Role};
use serde_json::{Value, json};

const UID: &str = "resource-1";
const SET: &str = "demo-che";
const REVISION: &str = "demo-che-1";
const VOTERS: i32 = 3;

fn now() -> Timestamp {
    Timestamp::from_second(1_000_000).unwrap()
}

fn decide(desired: &Desired<Caches>, observed: &Observed) -> Decision<quorate_api::CacheStatus> {
    let mut decision = Caches::decide(desired, observed, now());
    decision
        .health
        .write(&mut decision.status.common.conditions);
    decision
}

fn desired(shards: i32) -> Desired<Caches> {
    let resource = json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "Cache",
        "metadata": { "name": "demo", "namespace": "default", "uid": UID, "generation": 2 },
        "spec": { "mode": "Cluster", "shards": shards, "replicas": 1, "persistence": { "enabled": false } },
        "status": { "group": { "id": 1, "incarnation": "id-0", "formed": true } },
    });
    let env = Env {
        cluster_domain: "cluster.local".into(),
        default_image: "member:1".into(),
        is_ipv6: false,
        operator_namespace: None,
        platform: quorate_plan::Platform::Kubernetes,
    };
    Desired::of(serde_json::from_value(resource).unwrap(), &env).unwrap()
}

/// An observation of `members` members. The first leads and reports this layout.
fn observed(desired: &Desired<Caches>, members: i32, layout: &CacheLayout) -> Observed {
    let stage = PoolStage {
        replicas: members,
        partition: 0,
        template: Template::Target,
        claim_size: None,
        claim_metadata: None,
        defers_anti_affinity: false,
    };
    let stage = Stage {
        pools: [(POOL.name.to_string(), stage)].into(),
    };
    let set = desired
        .build(&stage)
        .into_iter()
        .find_map(|object| match object {
            Object::StatefulSet(set) => Some(set),
            _ => None,
        });
    let mut set = set.unwrap();
    set.metadata.generation = Some(1);
    let status = json!({
        "observedGeneration": 1, "replicas": members, "currentRevision": REVISION, "updateRevision": REVISION,
    });
    set.status = serde_json::from_value(status).unwrap();
    let mut observed = Observed::default();
    observed.stateful_sets.insert(SET.into(), set);
    for ordinal in 0..members {
        let (name, uid) = (format!("{SET}-{ordinal}"), format!("pod-{ordinal}"));
        let pod = json!({
            "metadata": { "name": name, "uid": uid, "labels": { "controller-revision-hash": REVISION } },
            "status": { "conditions": [{ "type": "Ready", "status": "True" }] },
        });
        let pod = serde_json::from_value(pod).unwrap();
        observed.pods.insert(name.clone(), pod);
        let response = StatusResponse {
            pod_uid: uid,
            at: now(),
            status: Ok(member_status(desired, ordinal, layout)),
        };
        observed.members.insert(name, response);
    }
    observed
}

fn member_status(desired: &Desired<Caches>, ordinal: i32, layout: &CacheLayout) -> MemberStatus {
    let voters = (0..VOTERS).map(|ordinal| {
        let name = format!("{SET}-{ordinal}");
        let address = desired.pools[0].peer_address(&desired.env, &name).unwrap();
        healthy_voter(&format!("id-{ordinal}"), &name, &address)
    });
    let mut group = healthy_group(voters.collect());
    if ordinal == 0 {
        group.role = Role::Leader;
    }
    let own = CacheMemberStatus {
        layout: Some(layout.clone()),
        ..CacheMemberStatus::default()
    };
    let votes = ordinal < VOTERS;
    MemberStatus {
        name: format!("{SET}-{ordinal}"),
        cluster: UID.into(),
        incarnation: format!("id-{ordinal}"),
        state: if votes {
            MemberState::Running
        } else {
            MemberState::Empty
        },
        groups: if votes { vec![group] } else { Vec::new() },
        kind_status: serde_json::to_value(own).ok(),
        ..healthy_member()
    }
}

/// The decided replica count, resharding request and progress message.
fn step(shards: i32, members: i32, layout: &CacheLayout) -> (i32, Option<Value>, String) {
    let desired = desired(shards);
    let observed = observed(&desired, members, layout);
    let decision = decide(&desired, &observed);
    let request_body = decision.actions.iter().find_map(|action| match action {
        Action::AdminRequest { pod, request, .. } if request.name == Reshard::NAME => {
            assert_eq!(*pod, format!("{SET}-0"));
            Some(request.body.clone())
        }
        _ => None,
    });
    let conditions = decision.status.common.conditions.iter();
    let progress = conditions.filter(|condition| condition.type_ == "Progressing");
    let text = progress
        .map(|condition| condition.message.clone())
        .collect();
    (
        decision.stage.unwrap().pools[&*POOL.name].replicas,
        request_body,
        text,
    )
}

/// Three shards with a replica each, as the first generation said.
fn three() -> CacheLayout {
    CacheLayout {
        generation: 1,
        shards: 3,
        misplaced_slots: 0,
        needed: 6,
        settled: true,
    }
}

#[test]
fn members_are_made_before_slots_move_to_them() {
    let (pods, request_body, _) = step(4, 6, &three());
    assert_eq!((pods, request_body), (7, None));
    let (pods, request_body, _) = step(4, 8, &three());
    let body = json!({ "generation": 2, "shards": 4, "replicas": 1 });
    assert_eq!((pods, request_body), (8, Some(body)));
    let moving = CacheLayout {
        generation: 2,
        shards: 4,
        misplaced_slots: 4096,
        needed: 8,
        settled: false,
    };
    let (pods, request_body, text) = step(4, 8, &moving);
    assert_eq!((pods, request_body), (8, None));
    assert!(text.contains("4096 of 16384 slots"), "{text}");
}

#[test]
fn a_member_is_removed_only_after_its_slots_have_moved() {
    let (pods, request_body, _) = step(2, 6, &three());
    let body = json!({ "generation": 2, "shards": 2, "replicas": 1 });
    assert_eq!((pods, request_body), (6, Some(body)));
    for needed in [6, 5, 4] {
        let layout = CacheLayout {
            generation: 2,
            shards: 2,
            misplaced_slots: 0,
            needed,
            settled: needed == 4,
        };
        assert_eq!(step(2, 6, &layout).0, i32::try_from(needed).unwrap());
    }
    // The result of an earlier generation's request does not count.
    let early = CacheLayout {
        needed: 4,
        ..three()
    };
    assert_eq!(step(2, 6, &early).0, 6);
}

#[test]
fn the_first_layout_is_sent_once_there_is_a_leader() {
    let (_, request_body, text) = step(3, 6, &CacheLayout::default());
    assert!(
        request_body.is_some() && text.contains("3 shards"),
        "{text}"
    );
    let (_, request_body, text) = step(3, 6, &three());
    assert!(request_body.is_some(), "another generation of the same");
    assert_eq!(text, "no change is in progress");
}

#[test]
fn a_cache_is_not_ready_before_it_has_the_requested_layout() {
    // The shards and replicas of the spec, the running members, and whether member 3 responds.
    for (shards, replicas, members, responds, expected) in [
        (3, 1, 6, true, "True"),
        (4, 1, 8, false, "False"),
        (2, 1, 6, false, "False"),
        (3, 0, 6, true, "False"),
    ] {
        let mut desired = desired(shards);
        desired.resource.spec.replicas = Some(replicas);
        let mut observed = observed(&desired, members, &three());
        if !responds {
            let response = observed.members.get_mut(&format!("{SET}-3"));
            response.unwrap().status = Err("timeout".into());
        }
        let status = decide(&desired, &observed).status;
        let mut conditions = status.common.conditions.iter();
        let ready = conditions.find(|it| it.type_ == "Ready").unwrap();
        assert_eq!(ready.status, expected, "{shards}, {replicas}: {ready:?}");
    }
}

#[test]
fn a_new_cache_is_ready_only_at_the_feature_level_of_its_members() {
    let desired = desired(3);
    let mut observed = observed(&desired, 6, &three());
    for (level, raises, expected) in [(1, true, "False"), (2, false, "True")] {
        for response in observed.members.values_mut() {
            let status = response.status.as_mut().unwrap();
            status.feature_level = 2;
            for group in &mut status.groups {
                group.level = level;
            }
        }
        let decision = decide(&desired, &observed);
        assert_eq!(raises_level(&decision.actions), raises, "level {level}");
        let mut conditions = decision.status.common.conditions.iter();
        let ready = conditions.find(|it| it.type_ == "Ready").unwrap();
        assert_eq!(ready.status, expected, "level {level}: {ready:?}");
    }
}

fn raises_level(actions: &[Action]) -> bool {
    actions.iter().any(|action| match action {
        Action::AdminRequest { request, .. } => request.name == "RaiseLevel",
        _ => false,
    })
}

#[test]
fn the_feature_level_is_raised_once_non_voters_know_it_too() {
    let mut desired = desired(3);
    let mut observed = observed(&desired, 6, &three());
    // The first reconcile records the running revision as stable.
    desired.resource.status = Some(decide(&desired, &observed).status);
    for (upgraded, raises) in [(VOTERS, false), (6, true)] {
        for ordinal in 0..upgraded {
            let response = observed.members.get_mut(&format!("{SET}-{ordinal}"));
            response.unwrap().status.as_mut().unwrap().feature_level = 2;
        }
        let actions = decide(&desired, &observed).actions;
        assert_eq!(raises_level(&actions), raises, "{actions:?}");
    }
}

/// Starts an upgrade of three shards in which member 5, the next to restart, and member 4 hold shard 2. Returns whether the
/// restart is granted, and the progress message.
fn upgrade(roles: [&str; 2], change: impl FnOnce(&mut StatusResponse)) -> (bool, String) {
    let desired = desired(3);
    let mut observed = observed(&desired, 6, &three());
    let set = observed.stateful_sets.get_mut(SET).unwrap();
    set.status.as_mut().unwrap().update_revision = Some("demo-che-2".into());
    let strategy = json!({ "type": "RollingUpdate", "rollingUpdate": { "partition": 6 } });
    set.spec.as_mut().unwrap().update_strategy = serde_json::from_value(strategy).unwrap();
    for (ordinal, role) in [5, 4].into_iter().zip(roles) {
        let response = observed.members.get_mut(&format!("{SET}-{ordinal}"));
        let status = response.unwrap().status.as_mut().unwrap();
        let own = status.kind_status.as_mut().unwrap();
        // As a member of 0.6.0 reports it.
        own["role"] = json!(format!("{role} of 2"));
        own["keys"] = json!(u8::from(role == "Unknown"));
    }
    change(observed.members.get_mut(&format!("{SET}-4")).unwrap());
    let decision = decide(&desired, &observed);
    let conditions = decision.status.common.conditions.iter();
    let progress = conditions.filter(|condition| condition.type_ == "Progressing");
    let message = progress.map(|progress| progress.message.clone()).collect();
    let partition = decision.stage.unwrap().pools[&*POOL.name].partition;
    (partition == 5, message)
}

#[test]
fn an_upgrade_does_not_count_a_silent_member_as_a_copy() {
    for roles in [["Primary", "Replica"], ["Replica", "Primary"]] {
        let (granted, message) = upgrade(roles, |other| other.status = Err("timeout".into()));
        assert!(!granted, "{message}");
        assert!(message.contains("copy of shard 2"), "{message}");
        assert!(message.contains("no response from demo-che-4"), "{message}");
    }
}

#[test]
fn an_upgrade_does_not_restart_a_member_with_keys_of_an_unknown_shard() {
    let (granted, message) = upgrade(["Unknown", "Replica"], |_| {});
    assert!(!granted && message.contains("names no shard"), "{message}");
}

#[test]
fn an_upgrade_with_one_replica_states_the_write_pause() {
    let (granted, message) = upgrade(["Primary", "Replica"], |_| {});
    assert!(granted && message.contains("NOREPLICAS"), "{message}");
}

#[test]
fn a_resource_that_adopted_a_cluster_outranks_the_layout_of_the_earlier_one() {
    let mut desired = desired(2);
    let created = serde_json::from_value(json!(now().to_string()));
    desired.resource.metadata.creation_timestamp = created.unwrap();
    let status = desired.resource.status.as_mut().unwrap();
    status.common.adopted_cluster_id = Some(UID.into());
    let earlier = CacheLayout {
        generation: 70,
        ..three()
    };
    let decision = decide(&desired, &observed(&desired, 6, &earlier));
    let version = decision.actions.iter().find_map(|action| match action {
        Action::AdminRequest { request, .. } => request.body["generation"].as_u64(),
        _ => None,
    });
    assert_eq!(version, Some(1_000_000_002));
}
