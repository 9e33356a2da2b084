//! Tests that a recreated RaftCluster adopts the PersistentVolumeClaims that its predecessor left.

use serde_json::json;

use super::super::super::RaftClusters;
use super::scenario::Scenario;
use crate::{ADOPT_CLAIMS, AnyKind, Erased, Object, StoredObjects};

/// The UID of the resource that [`Situation::formed`] describes.
const FIRST: &str = "resource-1";

/// Deletes the resource, keeps its claims, and creates it again with another UID.
fn recreate(situation: &Scenario, uid: &str) -> Scenario {
    let mut again = Scenario::nothing();
    again.resource["metadata"]["uid"] = json!(uid);
    again.resource["metadata"]["annotations"] = json!({ ADOPT_CLAIMS: "true" });
    again.observed.claims = situation.observed.claims.clone();
    again
}

/// Carries out the annotations of a reconcile, and observes them as a host does.
fn adopt(situation: &mut Scenario) {
    situation.apply_marks();
    let objects = StoredObjects {
        stateful_sets: &situation.observed.stateful_sets,
        claims: &situation.observed.claims,
    };
    Erased::<RaftClusters>::new().migrate(&mut situation.resource, objects);
}

fn config_file(situation: &Scenario) -> String {
    let objects = situation
        .desired()
        .build(&situation.decide().stage.unwrap());
    let mut files = objects.into_iter().filter_map(|object| match object {
        Object::ConfigMap(config) => config.data?.remove("config.yaml"),
        _ => None,
    });
    files.next().unwrap()
}

#[test]
fn the_refusal_names_adoption_first_and_nothing_is_adopted_unasked() {
    let mut again = recreate(&Scenario::formed(3), "resource-2");
    for annotations in [json!({}), json!({ ADOPT_CLAIMS: "false" })] {
        again.resource["metadata"]["annotations"] = annotations;
        assert_eq!(again.step(), "replicas 0 partition 0");
        let message = again.message("Degraded");
        let adopt = message.find("annotate this resource with quorate.dev/adopt-claims=true");
        assert!(
            adopt.unwrap() < message.find("delete").unwrap(),
            "{message}"
        );
    }
    let env = again.desired().env;
    again.resource["metadata"]["annotations"][ADOPT_CLAIMS] = json!("yes");
    let rejected = Erased::<RaftClusters>::new().validate(&again.resource, &env);
    let message = rejected.err().unwrap().to_string();
    assert!(message.contains(ADOPT_CLAIMS), "{message}");
}

#[test]
fn adopted_members_keep_the_first_cluster_id_and_all_start_at_once() {
    let mut earlier = Scenario::formed(5);
    for uid in ["resource-2", "resource-3"] {
        let mut again = recreate(&earlier, uid);
        let decision = again.decide();
        assert_eq!((decision.actions.len(), decision.stage), (5, None));
        adopt(&mut again);
        assert_eq!(again.resource["status"]["adoptedClusterId"], FIRST);
        assert_eq!(again.step(), "replicas 5 partition 0", "the spec says 3");
        let file = config_file(&again);
        assert!(file.starts_with(&format!("cluster: \"{FIRST}\"")), "{file}");
        earlier = again;
    }
}

#[test]
fn a_claim_that_an_adopter_created_belongs_to_the_adopted_cluster() {
    let mut second = recreate(&Scenario::formed(3), "resource-0");
    adopt(&mut second);
    // It has the label of `resource-0`, and no annotation yet.
    second.make_leftover_claim(0);
    let mut third = recreate(&second, "resource-3");
    assert_eq!(third.decide().actions.len(), 3);
    adopt(&mut third);
    assert_eq!(third.resource["status"]["adoptedClusterId"], FIRST);
}

#[test]
fn claims_of_another_cluster_are_never_mixed_in() {
    let mut running = Scenario::formed(3);
    running.resource["metadata"]["annotations"] = json!({ ADOPT_CLAIMS: "true" });
    running.resource["spec"]["members"] = json!(5);
    running.make_leftover_claim(3);
    assert_eq!(running.step(), "replicas 3 partition 0");
    let message = running.message("Degraded");
    assert!(message.contains("data of another cluster"), "{message}");

    let mut again = recreate(&running, "resource-2");
    assert_eq!(again.decide().actions.len(), 3);
    adopt(&mut again);
    assert_eq!(again.step(), "replicas 3 partition 0");
}

#[test]
fn claims_are_not_adopted_in_another_namespace() {
    let mut clone = recreate(&Scenario::formed(3), "resource-2");
    clone.resource["metadata"]["namespace"] = json!("staging");
    assert_eq!(clone.step(), "replicas 0 partition 0");
    let message = clone.message("Degraded");
    assert!(
        message.contains("demo-rcl-0.demo-rcl-peers.default.svc"),
        "{message}"
    );
}

#[test]
fn claims_that_are_deleted_with_their_resource_are_not_adopted() {
    let mut again = recreate(&Scenario::formed(3), "resource-2");
    let owner =
        json!([{ "apiVersion": "v1", "kind": "RaftCluster", "name": "demo", "uid": FIRST }]);
    for claim in again.observed.claims.values_mut() {
        claim.metadata.owner_references = serde_json::from_value(owner.clone()).unwrap();
    }
    assert_eq!(again.step(), "replicas 0 partition 0");
}

#[test]
fn claims_of_an_earlier_release_are_adopted_only_once_the_changed_defaults_are_stated() {
    let mut again = recreate(&Scenario::formed(3), "resource-2");
    let spec = again.resource["spec"].as_object_mut().unwrap();
    spec.retain(|name, value| name != "auth" && name != "tls" && !value.is_null());
    let refusal = |it: &Scenario| {
        let desired = Erased::<RaftClusters>::new().validate(&it.resource, &it.desired().env);
        let desired = desired.unwrap_or_else(|error| panic!("{error}"));
        let mut decision = desired.decide(&it.observed, jiff::Timestamp::UNIX_EPOCH);
        let refusal = decision.refusals.pop().map(|it| it.message);
        assert_eq!(decision.actions.is_empty(), refusal.is_some());
        // A record would bind the edit that the message asks for.
        assert_eq!(decision.status.common().internal.applied_spec, None);
        refusal
    };
    assert_eq!(refusal(&again), None);

    for claim in again.observed.claims.values_mut() {
        let annotations = claim.metadata.annotations.as_mut().unwrap();
        annotations.remove(crate::lost_status::DEFAULTS.0).unwrap();
    }
    let message = refusal(&again).unwrap();
    assert!(
        message.contains("Add `auth: {anonymous: true}`") && message.contains("`tls: {}`"),
        "{message}"
    );
    again.resource["spec"]["auth"] = json!({});
    assert!(!refusal(&again).unwrap().contains("spec.auth"));
    again.resource["spec"]["tls"] = json!({ "clients": "Plaintext" });
    assert_eq!(refusal(&again), None);
}

#[test]
fn the_refusal_names_the_claims_beyond_the_size_too() {
    let mut again = recreate(&Scenario::formed(3), "resource-2");
    again.resource["metadata"]["annotations"] = json!({});
    again.resource["spec"]["members"] = json!(1);
    let message = again.message("Degraded");
    assert!(message.contains("demo-rcl-2"), "{message}");
}
