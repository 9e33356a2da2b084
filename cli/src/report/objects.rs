//! Collects the API objects of a resource, and the events about them.

use std::collections::BTreeMap;

use futures::future::join_all;
use quorate_local::resource_types;
use quorate_operations::status::fields::{name, namespace, text};
use quorate_operations::status::reader::Reader;
use quorate_operations::status::snapshot::Snapshot;
use quorate_resource_client::Query;
use serde_json::Value;

/// ConfigMaps are left out: they repeat the spec as free text, which is harder to redact.
const OWNED: [&str; 5] = [
    "statefulsets",
    "services",
    "persistentvolumeclaims",
    "poddisruptionbudgets",
    "networkpolicies",
];

/// The lists that could be read and are not empty, by plural.
pub(super) type Objects = BTreeMap<&'static str, Vec<Value>>;

pub(super) async fn read(reader: &Reader<'_>, snapshot: &Snapshot) -> Objects {
    let resource = &snapshot.resource;
    let kind = resource_types()
        .named(text(&resource["kind"]))
        .and_then(|kind| kind.custom);
    let app = kind
        .expect("a snapshot is of a custom resource")
        .kind_names()
        .app;
    let labels = format!(
        "app.kubernetes.io/name={app},app.kubernetes.io/instance={}",
        name(resource)
    );
    let query = |plural| Query::of(plural, Some(namespace(resource)));
    let list = async |plural: &'static str, query: Query| {
        Some((
            plural,
            reader.read(plural, reader.client.list(&query)).await?,
        ))
    };
    let (owned, revisions, events) = tokio::join!(
        join_all(OWNED.map(|plural| list(plural, query(plural).labels(&labels)))),
        // They have no labels under `quorate up`.
        list("controllerrevisions", query("controllerrevisions")),
        list("events", query("events")),
    );
    let mut objects: Objects = owned.into_iter().flatten().collect();
    objects.insert(
        "pods",
        snapshot
            .members
            .iter()
            .filter_map(|it| it.pod.clone())
            .collect(),
    );
    if let Some((plural, mut revisions)) = revisions {
        revisions.retain(|revision| {
            let labels = &revision["data"]["spec"]["template"]["metadata"]["labels"];
            labels["app.kubernetes.io/name"] == app
                && labels["app.kubernetes.io/instance"] == name(resource)
        });
        objects.insert(plural, revisions);
    }
    if let Some((plural, mut events)) = events {
        let subjects = || objects.values().flatten().chain([resource]);
        events.retain(|event| subjects().any(|object| is_about(event, object)));
        objects.insert(plural, events);
    }
    objects.insert(
        "operator-pods",
        snapshot.operator_pods.iter().flatten().cloned().collect(),
    );
    objects.retain(|_, list| !list.is_empty());
    objects
}

/// It compares names, not UIDs, to include pods that were replaced or scaled away.
fn is_about(event: &Value, object: &Value) -> bool {
    let subject = &event["involvedObject"];
    if subject["kind"] == "Pod" && object["kind"] == "StatefulSet" {
        let parts = text(&subject["name"]).rsplit_once('-');
        return parts
            .is_some_and(|(set, ordinal)| set == name(object) && ordinal.parse::<u32>().is_ok());
    }
    subject["kind"] == object["kind"] && subject["name"] == name(object)
}
