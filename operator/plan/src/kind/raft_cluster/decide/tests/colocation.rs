//! Tests of a majority on one node or in one zone.

use std::sync::Arc;

use k8s_openapi::api::core::v1::Node;
use serde_json::{Value, json};

use super::scenario::Scenario;
use crate::{ZONE, ZONE_ANNOTATION};

const STEADY: &str = "replicas 3 partition 0";

/// A node's zone is the first letter of its name.
fn set_node(situation: &mut Scenario, name: &str, spec: Value) {
    let node = json!({ "metadata": { "labels": { ZONE: name[..1] } }, "spec": spec });
    let node: Node = serde_json::from_value(node).unwrap();
    Arc::make_mut(&mut situation.observed.nodes).insert(name.into(), node.into());
}

fn place(situation: &mut Scenario, nodes: [&str; 3]) {
    for (pod, node) in situation.observed.pods.values_mut().zip(nodes) {
        pod.spec.get_or_insert_default().node_name = Some(node.into());
        let annotations = pod.metadata.annotations.get_or_insert_default();
        annotations.insert(ZONE_ANNOTATION.into(), node[..1].into());
    }
}

fn placed(nodes: [&str; 3], free: &str) -> Scenario {
    let mut situation = Scenario::formed(3);
    place(&mut situation, nodes);
    for node in nodes.into_iter().chain([free]) {
        set_node(&mut situation, node, json!({}));
    }
    situation
}

fn step_after_delay(situation: &mut Scenario) -> String {
    situation.write_status();
    let moves = situation.resource["status"].get_mut("moves");
    for planned in moves.and_then(Value::as_array_mut).into_iter().flatten() {
        planned["notBefore"] = json!("1970-01-01T00:00:00Z");
    }
    situation.step()
}

fn is_reported(situation: &Scenario) -> bool {
    situation.decided_status().to_string().contains("Colocated")
}

#[test]
fn a_follower_is_moved_after_the_move_was_recorded() {
    for (second, reason) in [("a1", "MajorityOnOneNode"), ("a2", "MajorityInOneZone")] {
        let mut situation = placed(["a1", second, "b1"], "c1");
        assert_eq!(situation.condition("Colocated").1, reason);
        assert_eq!(situation.condition("Ready").0, "True");
        assert_eq!(situation.step(), STEADY);
        situation.write_status();
        assert_eq!(situation.step(), STEADY);
        assert!(step_after_delay(&mut situation).ends_with("delete pod demo-rcl-1"));
        place(&mut situation, ["a1", "c1", "b1"]);
        assert!(!is_reported(&situation) && situation.write_status()["moves"].is_null());
    }
}

#[test]
fn a_move_needs_a_free_node_and_healthy_members() {
    let obstacles: [fn(&mut Scenario); 7] = [
        |it| set_node(it, "c1", json!({ "unschedulable": true })),
        |it| {
            set_node(
                it,
                "c1",
                json!({ "taints": [{ "key": "k", "effect": "NoSchedule" }] }),
            )
        },
        |it| set_node(it, "b1", json!({ "unschedulable": true })),
        |it| it.observed.nodes = Arc::default(),
        |it| it.lag(2),
        |it| it.block(1, "Busy"),
        |it| it.resource["spec"]["paused"] = json!(true),
    ];
    for (index, obstacle) in obstacles.into_iter().enumerate() {
        let mut situation = placed(["a1", "a1", "b1"], "c1");
        step_after_delay(&mut situation);
        obstacle(&mut situation);
        assert!(situation.decide().actions.is_empty(), "{index}");
        assert!(is_reported(&situation), "{index}");
    }
}

#[test]
fn one_zone_is_not_reported_and_two_cause_no_restart() {
    assert!(!is_reported(&placed(["a1", "a2", "a3"], "a4")));
    let mut situation = placed(["a1", "a2", "b1"], "b2");
    assert_eq!(step_after_delay(&mut situation), STEADY);
    assert!(situation.message("Colocated").contains("the zone a"));
}

#[test]
fn a_member_that_comes_back_to_its_node_is_not_restarted_again() {
    let mut situation = placed(["b1", "a1", "a1"], "c1");
    for name in ["demo-rcl-2", "demo-rcl-1"] {
        assert_eq!(
            step_after_delay(&mut situation),
            format!("{STEADY}, delete pod {name}")
        );
        let mut pod = situation.observed.pods.remove(name).unwrap();
        situation.write_status();
        pod.metadata.uid = Some("next".into());
        situation.observed.members.get_mut(name).unwrap().pod_uid = "next".into();
        situation.observed.pods.insert(name.into(), pod);
    }
    assert_eq!(step_after_delay(&mut situation), STEADY);
    assert!(situation.message("Colocated").contains("restarted once"));
}
