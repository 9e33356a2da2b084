//! Revision history for `quorate rollout undo`: the last spec that was Ready, and the revision before it.

use std::collections::BTreeSet;

use quorate_api::{Release, Revisions, Status};
use serde_json::{Map, Value};

/// Spec fields that belong to no revision, so that an undo keeps them: size, storage, policies, and what members reload
/// without a restart. An automatic rollback keeps the same settings.
const UNVERSIONED: [&str; 36] = [
    "backup",
    "restoreFrom",
    "members",
    "brokers",
    "shards",
    "sharding",
    "replicas",
    "mode",
    "storage",
    "service",
    "networkPolicy",
    "slo",
    "rollout",
    "paused",
    "clientOverlapSeconds",
    "declaredTopics",
    "deletedTopics",
    "users",
    "rules",
    "hotKeyRequests",
    "regions",
    "remoteRegions",
    "memberService",
    "remotePeers",
    "sql",
    "reset",
    "commitLog",
    "kafka",
    "schemaRegistries",
    "guarantee",
    "standbyCopies",
    "stateTtlSeconds",
    "deadLetter",
    "autoscaling",
    "ingress",
    "httpRoute",
];

/// How many changed fields a message names.
const MAX_NAMED_CHANGES: usize = 5;

/// Records the spec once it is applied, for maintenance, and once the resource is Ready, for a rollback.
pub(crate) fn record_spec(spec: &Value, is_applied: bool, is_ready: bool, status: &mut Status) {
    // A paused resource may be Ready with a spec that it does not run.
    if status.internal.applied_spec.is_none() {
        status
            .internal
            .applied_spec
            .clone_from(&status.internal.stable_spec);
    }
    if is_ready {
        record(spec, status);
    }
    if is_applied {
        status.internal.applied_spec = Some(spec.to_string());
    }
    if status.internal.applied_spec == status.internal.stable_spec {
        status.internal.applied_spec = None;
    }
}

/// Records a spec with which the resource is Ready. If it is a new revision, the former one becomes the previous one.
pub(crate) fn record(spec: &Value, status: &mut Status) {
    let text = spec.to_string();
    if status.internal.stable_spec.as_ref() == Some(&text) {
        return;
    }
    let former = status.internal.stable_spec.replace(text);
    if let Some(former) = former.as_deref().and_then(parse)
        && former != revision(spec)
    {
        status.internal.previous_spec = Some(former.to_string());
    }
}

/// The JSON merge patch that returns a resource's spec to its last Ready revision, or to the previous revision if the spec
/// is the last Ready one. `None` if there is no such revision.
pub(crate) fn undo_patch(resource: &Value) -> Option<Value> {
    let current = revision(&resource["spec"]);
    let recorded = ["stableSpec", "previousSpec"].into_iter();
    let mut recorded =
        recorded.filter_map(|field| parse(Revisions::json(&resource["status"])[field].as_str()?));
    let target = recorded.find(|revision| *revision != current)?;
    Some(merge_patch(&current, &target))
}

/// Names the revision of `spec` in a message, by how it differs from the last Ready one. It quotes
/// no value but the image, because a value may be long or secret.
pub(crate) fn describe_revision(spec: Option<&Value>, target: &Release, status: &Status) -> String {
    let mut changes = Vec::new();
    let stable = status.internal.stable_spec.as_deref().and_then(parse);
    if let Some((stable, spec)) = stable.zip(spec) {
        add_changed_fields("spec", &stable, &revision(spec), &mut changes);
    }
    // The operator's default image changes without the spec.
    if status
        .stable
        .as_ref()
        .is_some_and(|it| it.image != target.image)
    {
        changes.retain(|field| field != "spec.image");
        changes.insert(0, format!("the image to {}", target.image));
    }
    if changes.len() > MAX_NAMED_CHANGES {
        let others = changes.split_off(MAX_NAMED_CHANGES - 1).len();
        changes.push(format!("{others} more fields"));
    }
    match changes.as_slice() {
        [] => "the new revision".to_owned(),
        [only] => format!("the revision that changes {only}"),
        [first @ .., last] => format!("the revision that changes {} and {last}", first.join(", ")),
    }
}

fn add_changed_fields(path: &str, from: &Value, to: &Value, fields: &mut Vec<String>) {
    if from == to {
        return;
    }
    let objects = [from, to].into_iter().filter_map(Value::as_object);
    let names: BTreeSet<_> = objects.flat_map(Map::keys).collect();
    if names.is_empty() {
        fields.push(path.to_owned());
    }
    for name in names {
        add_changed_fields(&format!("{path}.{name}"), &from[name], &to[name], fields);
    }
}

fn parse(spec: &str) -> Option<Value> {
    Some(revision(&serde_json::from_str(spec).ok()?))
}

/// The fields of a spec that make up a revision.
pub(crate) fn revision(spec: &Value) -> Value {
    let mut fields = spec.as_object().cloned().unwrap_or_default();
    fields.retain(|name, _| !UNVERSIONED.contains(&name.as_str()));
    // An undo must not admit a peer that was removed since.
    if let Some(Value::Object(tls)) = fields.get_mut("tls") {
        tls.remove("allowedPeers");
    }
    if let Some(Value::Object(security)) = fields.get_mut("security") {
        security.retain(|name, _| !["networkPolicy", "clients", "egress"].contains(&name.as_str()));
    }
    Value::Object(fields)
}

/// The RFC 7386 patch that turns `from` into `to`.
fn merge_patch(from: &Value, to: &Value) -> Value {
    let (Some(old), Some(new)) = (from.as_object(), to.as_object()) else {
        return to.clone();
    };
    let names = old.keys().chain(new.keys());
    let changed = names.filter(|name| from[name] != to[name]);
    let patches = changed.map(|name| (name.clone(), merge_patch(&from[name], &to[name])));
    Value::Object(patches.collect::<Map<_, _>>())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The patch for a resource that was Ready with each of `ready` in turn, and now has `spec`.
    fn undo(ready: &[Value], spec: &Value) -> Option<Value> {
        let mut status = Status::default();
        ready.iter().for_each(|spec| record(spec, &mut status));
        undo_patch(&json!({ "spec": spec, "status": status }))
    }

    #[test]
    fn undo_returns_to_the_last_ready_revision_or_the_one_before() {
        let [a, b, c] = ["a", "b", "c"].map(|image| json!({ "image": image }));
        assert_eq!(undo(&[], &a), None);
        assert_eq!(undo(&[a.clone(), a.clone()], &a), None);
        assert_eq!(undo(&[a.clone(), b.clone()], &b), Some(a.clone()));
        assert_eq!(undo(&[a.clone(), b.clone()], &c), Some(b.clone()));
        assert_eq!(undo(&[a.clone(), b.clone(), a.clone()], &a), Some(b));
    }

    #[test]
    fn scaling_is_no_revision_and_added_fields_are_removed() {
        let first = json!({ "members": 3, "limits": { "a": 1, "b": 1 } });
        let second = json!({ "members": 3, "limits": { "a": 2, "b": 1 }, "image": "b" });
        let mut scaled = second.clone();
        scaled["members"] = json!(5);
        assert_eq!(
            undo(&[first, second, scaled.clone()], &scaled),
            Some(json!({ "limits": { "a": 1 }, "image": null }))
        );
    }

    #[test]
    fn a_revision_is_named_by_what_it_changes() {
        let release = |image: &str| Release {
            image: image.into(),
            version: None,
        };
        let mut status = Status {
            stable: Some(release("a")),
            ..Status::default()
        };
        record(
            &json!({ "image": "a", "members": 3, "limits": { "b": 1 } }),
            &mut status,
        );
        let name = |spec: Value, image| describe_revision(Some(&spec), &release(image), &status);
        assert_eq!(
            name(
                json!({ "image": "a", "members": 5, "limits": { "b": 2 } }),
                "a"
            ),
            "the revision that changes spec.limits.b"
        );
        assert_eq!(
            name(json!({ "image": "z", "env": ["secret"] }), "z"),
            "the revision that changes the image to z, spec.env and spec.limits.b"
        );
        assert_eq!(
            name(json!({ "image": "a", "limits": { "b": 1 } }), "a"),
            "the new revision"
        );
        let many = json!({ "image": "a", "c": 1, "d": 1, "e": 1, "f": 1, "g": 1 });
        assert!(name(many, "a").ends_with("spec.f and 2 more fields"));
    }

    #[test]
    fn undo_keeps_access_settings() {
        let open = json!({ "image": "a", "tls": { "allowedPeers": ["a.test"] } });
        let closed = json!({ "image": "b", "tls": {}, "networkPolicy": { "clients": [] } });
        assert_eq!(undo(&[open], &closed), Some(json!({ "image": "a" })));
    }

    #[test]
    fn the_size_of_every_kind_is_unversioned() {
        for kind in crate::kinds() {
            for version in kind.crd().spec.versions {
                let path = version
                    .subresources
                    .unwrap()
                    .scale
                    .unwrap()
                    .spec_replicas_path;
                assert!(
                    UNVERSIONED.contains(&path.trim_start_matches(".spec.")),
                    "{path}"
                );
            }
        }
    }
}
