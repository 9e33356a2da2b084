//! Configuration drift tests: the operator reverts an outside edit of any field that it wrote. For a StatefulSet it does so
//! eventually, because it first waits for the StatefulSet controller to observe the edit.

use k8s_openapi::api::apps::v1::StatefulSet;
use quorate_plan::Object;
use serde_json::{Value, json};

use super::{difference, for_every_kind, sampler};
use crate::operator::pool::Pool;
use crate::operator::world::World;

/// Fields that are immutable or identify the object's owner.
const IMMUTABLE: [&str; 5] = [
    "/apiVersion",
    "/kind",
    "/metadata/name",
    "/metadata/namespace",
    "/metadata/ownerReferences",
];

/// The mutable fields of a StatefulSet.
const MUTABLE_SET_FIELDS: [&str; 6] = [
    "/metadata/labels",
    "/metadata/annotations",
    "/spec/replicas",
    "/spec/template",
    "/spec/updateStrategy",
    "/spec/persistentVolumeClaimRetentionPolicy",
];

/// The JSON pointers of all non-null leaves.
fn leaves(value: &Value, at: &str) -> Vec<String> {
    let escaped = |key: &String| key.replace('~', "~0").replace('/', "~1");
    match value {
        Value::Object(fields) => fields
            .iter()
            .flat_map(|(key, value)| leaves(value, &format!("{at}/{}", escaped(key))))
            .collect(),
        Value::Array(items) => items
            .iter()
            .enumerate()
            .flat_map(|(index, value)| leaves(value, &format!("{at}/{index}")))
            .collect(),
        Value::Null => Vec::new(),
        _ => vec![at.to_owned()],
    }
}

/// A copy of the object with a different value at this pointer.
fn edited(object: &Value, at: &str) -> Value {
    let mut edited = object.clone();
    let value = edited.pointer_mut(at).unwrap();
    *value = match &*value {
        Value::String(text) if text == "Retain" => json!("Delete"),
        Value::String(text) => json!(format!("{text}x")),
        // Scale down, because scaling up would leave a claim behind.
        Value::Number(number) => match number.as_i64().unwrap() {
            number if number > 0 => json!(number - 1),
            number => json!(number + 1),
        },
        Value::Bool(holds) => json!(!holds),
        other => panic!("{at} holds {other}"),
    };
    edited
}

impl World<Pool> {
    fn edit_set(&mut self, name: &str, edited: Value) {
        let set: StatefulSet = serde_json::from_value(edited).unwrap();
        let live = self.cluster.api.sets.get_mut(name).unwrap();
        let generation = live.metadata.generation.unwrap();
        let changed = live.spec != set.spec;
        let version = format!("{}-edited", live.metadata.resource_version.clone().unwrap());
        *live = set;
        live.metadata.generation = Some(generation + i64::from(changed));
        live.metadata.resource_version = Some(version);
        self.cluster.dirty = true;
    }

    /// Reconciles three times while nothing else runs.
    fn reconcile_thrice(&mut self) {
        for _ in 0..3 {
            self.reconcile();
        }
        assert_eq!(self.cluster.violation, None);
    }
}

#[test]
fn drift_in_any_field_is_reverted() {
    for_every_kind(|kind| {
        let mut world = World::created(kind);
        world.settle().unwrap();
        let (before, name) = (world.view(), &kind.names().kind);
        let (mut count, mut is_sampled) = (0, sampler(kind, 7));
        for ((sort, object), live) in &world.cluster.api.objects {
            let json = json!(live);
            let mut deleted = world.clone();
            deleted.cluster.api.objects.remove(&(*sort, object.clone()));
            deleted.reconcile_thrice();
            assert_eq!(difference(&before, &deleted.view()), "", "{sort} {object}");
            for at in leaves(&json, "") {
                // These Services are headless.
                if IMMUTABLE.iter().any(|fixed| at.starts_with(fixed)) || at == "/spec/clusterIP" {
                    continue;
                }
                count += 1;
                if !is_sampled() {
                    continue;
                }
                let mut drifting = world.clone();
                let edited = Object::of(edited(&json, &at)).unwrap();
                drifting
                    .cluster
                    .api
                    .objects
                    .insert((sort, object.clone()), edited);
                let drifted = difference(&before, &drifting.view());
                assert!(
                    !drifted.is_empty(),
                    "{sort} {object}, {at}: nothing changed"
                );
                drifting.reconcile_thrice();
                let left = difference(&before, &drifting.view());
                assert_eq!(left, "", "{name}, {sort} {object}, {at}");
            }
        }
        assert!(count > 40, "{name}: only {count} fields");
    });
}

#[test]
fn drift_in_any_stateful_set_field_is_reverted() {
    for_every_kind(|kind| {
        let mut world = World::created(kind);
        world.settle().unwrap();
        let (before, mut is_sampled) = (world.view(), sampler(kind, 17));
        for (name, set) in &world.cluster.api.sets {
            let json = json!(set);
            let labels = set.spec.as_ref().unwrap().selector.match_labels.clone();
            let labels = labels.unwrap();
            // The API server requires the template's labels to match the selector.
            let selects = |at: &str| {
                let label = at.strip_prefix("/spec/template/metadata/labels/");
                label.is_some_and(|label| labels.contains_key(&label.replace("~1", "/")))
            };
            let mut fields = leaves(&json, "");
            fields.retain(|at| {
                MUTABLE_SET_FIELDS.iter().any(|own| at.starts_with(own)) && !selects(at)
            });
            // The model supports only one update strategy.
            fields.retain(|at| at != "/spec/updateStrategy/type");
            assert!(fields.len() > 30, "{name}: only {fields:?}");
            // A missing mount or port must not be taken for a set that has to be replaced.
            let is_always_tested =
                |at: &str| at.ends_with("/volumeMounts/1/name") || at.ends_with("/containerPort");
            let is_cache = kind.names().kind == "Cache";
            for at in fields
                .iter()
                .filter(|at| is_sampled() || is_cache && is_always_tested(at))
            {
                let mut drifting = world.clone();
                drifting.edit_set(name, edited(&json, at));
                drifting.members.disable_checks();
                drifting.checks_writes = false;
                drifting.last_write = drifting.cluster.now;
                let settled = drifting.settle();
                settled.unwrap_or_else(|broken| panic!("{name}, {at}: {broken}"));
                let left = difference(&before, &drifting.view());
                assert!(left.is_empty(), "{name}, {at}: {left}");
            }
        }
    });
}
