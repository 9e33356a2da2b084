//! Dry runs of whole GeoStore changes, from the edit of the spec to the steady state.

use super::*;

/// A settled store: its status and its objects.
type Store = (Value, InitialState);

fn kind() -> &'static dyn AnyKind {
    let mut kinds = all();
    kinds.find(|kind| kind.names().kind == "GeoStore").unwrap()
}

fn edited(spec: &Value, store: &Store) -> Value {
    let generation = store.0["observedGeneration"].as_i64().unwrap_or(0) + 1;
    let mut resource = resource(kind(), &[], generation);
    resource["spec"] = spec.clone();
    resource["status"] = store.0.clone();
    resource["metadata"]["resourceVersion"] = json!((generation * 10_000).to_string());
    resource
}

fn apply(spec: &Value, store: Store) -> Store {
    settled(kind(), edited(spec, &store), store.1)
}

fn created(spec: &Value) -> Store {
    apply(spec, Store::default())
}

fn plan(spec: &Value, store: &Store) -> DryRunResult {
    let result = of(kind(), edited(spec, store), store.1.clone());
    assert!(result.final_state.is_ready, "{result:#?}");
    result
}

/// The names of all objects, pods and claims that contain `part`.
fn names(store: &Store, part: &str) -> Vec<String> {
    let seen = &store.1.observed;
    let objects = seen.objects.iter().map(|object| object.name().to_owned());
    let others = seen
        .stateful_sets
        .keys()
        .chain(seen.pods.keys())
        .chain(seen.claims.keys());
    let all = objects.chain(others.cloned());
    all.filter(|name| name.contains(part)).collect()
}

#[test]
fn topology_changes_restart_no_pod() {
    let store = created(&json!({ "regions": [{ "name": "eu", "members": 3 }, { "name": "us" }] }));
    let regions = json!([{ "name": "ap" }, { "name": "us", "replicationFactor": 1 }, { "name": "eu", "members": 1 }]);
    let result = plan(&json!({ "regions": regions, "replicas": 2 }), &store);
    let mut started = targets(&result, &ActionKind::Start);
    started.sort();
    assert_eq!(started, ["a-geo-ap-0", "a-geo-ap-1", "a-geo-us-1"]);
    assert_eq!(
        targets(&result, &ActionKind::Leave),
        ["a-geo-eu-2", "a-geo-eu-1"]
    );
    assert_eq!(targets(&result, &ActionKind::Restart), [""; 0]);
}

#[test]
fn a_removed_region_leaves_nothing_behind() {
    let with =
        |members| json!({ "regions": [{ "name": "us", "members": members }, { "name": "eu" }] });
    let without = json!({ "regions": [{ "name": "eu" }] });
    let running = created(&with(2));
    let kept = names(&running, "-eu");
    assert_eq!(
        targets(&plan(&with(0), &running), &ActionKind::Leave),
        ["a-geo-us-1", "a-geo-us-0"]
    );
    let drained = apply(&with(0), running.clone());
    assert!(names(&drained, "-us").contains(&"data-a-geo-us-0".to_owned()));
    let without_status = (Value::Null, running.1.clone());
    // The user may remove the region before its drain has begun.
    for store in [drained, running] {
        let removed = apply(&without, store);
        assert_eq!(names(&removed, "-us"), [""; 0]);
        assert_eq!(names(&removed, "-eu"), kept);
        assert_eq!(removed.0["regions"].as_array().unwrap().len(), 1);
    }
    let result = plan(&without, &without_status);
    assert_eq!(
        targets(&result, &ActionKind::Leave),
        ["a-geo-us-1", "a-geo-us-0"]
    );
}

#[test]
fn member_services_follow_the_members() {
    let spec = |members: i32, service: Value| json!({ "regions": [{ "name": "eu" }], "replicas": members, "memberService": service, "tls": { "secretName": "s" } });
    let services = |store: &Store| {
        let objects = store.1.observed.objects.iter();
        objects
            .filter(|object| quorate_plan::is_member_service(object))
            .count()
    };
    let store = created(&spec(3, json!({})));
    assert_eq!(services(&store), 3);
    let store = apply(&spec(1, json!({})), store);
    assert_eq!(services(&store), 1);
    let endpoints = &store.0["regions"][0]["replicationEndpoints"];
    assert_eq!(
        *endpoints,
        json!(["a-geo-eu-0.default.svc.cluster.local:7074"])
    );
    assert_eq!(services(&apply(&spec(1, Value::Null), store)), 0);
}

#[test]
fn a_canary_step_counts_members_across_regions() {
    let store = created(&json!({ "replicas": 2 }));
    let rollout = json!({ "steps": [{ "members": 3, "pause": true }] });
    let mut result = plan(
        &json!({ "replicas": 2, "image": "member:2", "rollout": rollout }),
        &store,
    );
    let mut actions = result.actions.iter();
    let pause = actions.position(|action| action.kind == ActionKind::AwaitApproval);
    result.actions.truncate(pause.unwrap());
    assert_eq!(
        targets(&result, &ActionKind::Restart),
        ["a-geo-eu-1", "a-geo-eu-0", "a-geo-us-1"]
    );
}
