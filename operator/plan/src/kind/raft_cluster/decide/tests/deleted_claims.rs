//! Tests of claims that are deleted while their members run.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::json;

use super::scenario::{Scenario, now};
use crate::{IGNORE_BLOCKERS, Refusal};

fn delete_claims(scenario: &mut Scenario) {
    for claim in scenario.observed.claims.values_mut() {
        claim.metadata.deletion_timestamp = Some(Time(now()));
    }
}

#[test]
fn a_deleted_claim_is_reported_at_once() {
    let mut three = Scenario::formed(3);
    delete_claims(&mut three);
    assert_eq!(
        three.condition("Degraded"),
        ("True".into(), "ClaimDeleted".into())
    );
    let message = three.message("Degraded");
    assert!(
        message.contains("data-demo-rcl-2") && message.contains("Retain"),
        "{message}"
    );
    assert_eq!(three.condition("Ready").0, "True");
}

#[test]
fn the_only_copy_restarts_only_with_consent() {
    let mut sole = Scenario::formed(1);
    sole.outdate([0]);
    sole.set_partition(1);
    assert_eq!(sole.step(), "replicas 1 partition 0");
    delete_claims(&mut sole);
    assert_eq!(sole.step(), "replicas 1 partition 1");
    assert_eq!(sole.refusals(), [Refusal::RestartBlocked]);
    sole.resource["metadata"]["annotations"][IGNORE_BLOCKERS] = json!("true");
    assert_eq!(sole.step(), "replicas 1 partition 0");
}

#[test]
fn a_member_restarts_while_a_quorum_has_its_data() {
    let mut three = Scenario::formed(3);
    three.outdate([0, 1, 2]);
    three.set_partition(3);
    delete_claims(&mut three);
    assert_eq!(three.step(), "replicas 3 partition 2");
}

#[test]
fn a_rollback_keeps_the_pod_that_holds_the_only_copy() {
    let mut sole = Scenario::formed(1);
    sole.break_at(0);
    assert!(sole.step().contains("delete pod demo-rcl-0"));
    delete_claims(&mut sole);
    assert!(!sole.step().contains("delete pod"));
    assert!(sole.refusals().contains(&Refusal::RestartBlocked));
}
