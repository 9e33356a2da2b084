//! Reduces live objects to what the operator applied. The API server's defaults and other
//! controllers' fields survive an apply, so they must not show as changes.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::runtime::RawExtension;
use quorate_plan::{AnyKind, Env, Object, StoredObjects, is_member_service};
use quorate_statefulset_model::is_synced;
use serde_json::{Value, json};

use super::live_state::LiveState;
use crate::server_defaults::revision_data;
use crate::services::assign_addresses;

/// The operator's record of its last apply. For ConfigMaps and large objects it is only a digest.
const APPLIED: &str = "quorate.dev/applied";

pub(super) fn normalize(kind: &dyn AnyKind, live: &mut LiveState, env: &Env, now: Timestamp) {
    let built = steady_objects(kind, live, env, now).unwrap_or_default();
    let reduce = |object: &Object| {
        let mut built = built.iter();
        let built = built.find(|it| it.kind() == object.kind() && it.name() == object.name());
        as_applied(object, built.cloned().or_else(|| recorded(object)))
    };
    let state = &mut live.state;
    for object in &mut state.observed.objects {
        *object = reduce(object);
    }
    for (name, set) in &mut state.observed.stateful_sets {
        if let Object::StatefulSet(reduced) = reduce(&Object::StatefulSet(set.clone())) {
            *set = reduced;
        }
        let newest = state.revisions.get_mut(name).and_then(|all| all.last_mut());
        if let Some(newest) = newest.filter(|_| is_synced(set)) {
            newest.data = Some(RawExtension(revision_data(set)));
        }
    }
}

/// What this program builds for the stored spec, if the operator has nothing left to apply. Any
/// difference from the live objects is then due to the operator's version or settings.
fn steady_objects(
    kind: &dyn AnyKind,
    live: &LiveState,
    env: &Env,
    now: Timestamp,
) -> Option<Vec<Object>> {
    let (mut resource, observed) = (live.resource.clone(), &live.state.observed);
    let degraded = live.condition("Degraded")["reason"].as_str();
    if resource["status"]["observedGeneration"] != resource["metadata"]["generation"]
        || live.condition("Progressing")["status"] != "False"
        || matches!(
            degraded,
            Some(
                "RequestDenied"
                    | "RequestFailed"
                    | "ForeignObject"
                    | "InvalidSpec"
                    | "ConsentRequired"
            )
        )
    {
        return None;
    }
    let stored = StoredObjects {
        stateful_sets: &observed.stateful_sets,
        claims: &observed.claims,
    };
    kind.migrate(&mut resource, stored);
    let desired = kind.validate(&resource, env).ok()?;
    let stage = desired.decide(observed, now).stage?;
    Some(desired.build(&stage).into_iter().collect())
}

fn recorded(live: &Object) -> Option<Object> {
    let record = live.metadata().annotations.as_ref()?.get(APPLIED)?;
    Object::of(serde_json::from_str(record).ok()?)
}

/// The applied content, with the identity and the status of the live object.
fn as_applied(live: &Object, applied: Option<Object>) -> Object {
    let stored = json!(live);
    let mut object = applied.map_or_else(|| without_record(stored.clone()), |it| json!(it));
    for field in [
        "uid",
        "resourceVersion",
        "generation",
        "creationTimestamp",
        "deletionTimestamp",
    ] {
        object["metadata"][field] = stored["metadata"][field].clone();
    }
    object["status"] = stored["status"].clone();
    if matches!(live, Object::StatefulSet(_)) {
        for pointer in [
            "/spec/replicas",
            "/spec/updateStrategy/rollingUpdate/partition",
        ] {
            if let Some((field, value)) = object.pointer_mut(pointer).zip(stored.pointer(pointer)) {
                field.clone_from(value);
            }
        }
    }
    let mut object = Object::of(object).unwrap_or_else(|| live.clone());
    if is_member_service(&object)
        && let Object::Service(service) = &mut object
    {
        assign_addresses(service, Some(live));
    }
    object
}

fn without_record(mut object: Value) -> Value {
    let annotations = &mut object["metadata"]["annotations"];
    if let Some(entries) = annotations.as_object_mut() {
        entries.remove(APPLIED);
        if entries.is_empty() {
            *annotations = Value::Null;
        }
    }
    object
}
