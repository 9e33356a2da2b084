//! `quorate describe`: prints an object with its conditions, pods and events.

use quorate_kind_clients::table::lines;
use quorate_local::resource_types;
use quorate_resource_client::{LAST_APPLIED, ResourceClient};
use serde_json::{Value, json};

use crate::args::ObjectArgs;
use crate::output::{print, rows, yaml};
use crate::selection::named_target;

pub(crate) async fn describe(client: &ResourceClient, args: ObjectArgs) -> anyhow::Result<()> {
    let (resource, name) = named_target(&args.kind, args.name.as_deref())?;
    let mut object = client
        .get(resource, Some(client.namespace()), Some(name))
        .await?;
    let (pods, events) = tokio::join!(client.pods_of(&object), client.events_of(&object));
    if client.kube().is_some() {
        hide_secrets(&mut object);
    }
    let mut text = head(&object)?;
    for (title, kind, items) in [("Pods", "pods", pods), ("Events", "events", events)] {
        let items = match items {
            Err(error) if error.is_forbidden() => {
                text += &section(title, &error.to_string());
                continue;
            }
            items => items?,
        };
        if let Some(sort) = resource_types().named(kind).filter(|_| !items.is_empty()) {
            text += &section(title, &lines(&rows(sort, &items, true, false)));
        }
    }
    print(&text)
}

/// Hides a Secret's values and the last applied manifest, as kubectl does.
fn hide_secrets(object: &mut Value) {
    if let Some(Value::Object(annotations)) = object.pointer_mut("/metadata/annotations") {
        annotations.remove(LAST_APPLIED);
    }
    if object["kind"] == "Secret"
        && let Some(data) = object["data"].as_object_mut()
    {
        data.values_mut()
            .for_each(|value| *value = json!("(hidden)"));
    }
}

fn head(object: &Value) -> anyhow::Result<String> {
    let metadata = &object["metadata"];
    let fields = [
        "name",
        "namespace",
        "uid",
        "generation",
        "creationTimestamp",
        "labels",
        "annotations",
    ];
    let shown: serde_json::Map<String, Value> = fields
        .iter()
        .filter(|field| !metadata[**field].is_null())
        .map(|field| ((*field).to_owned(), metadata[*field].clone()))
        .collect();
    let mut text = yaml(&json!({ "kind": object["kind"], "metadata": shown }))?;
    let mut status = object["status"].clone();
    let conditions = status
        .as_object_mut()
        .and_then(|status| status.remove("conditions"));
    for (title, part) in [
        ("Spec", &object["spec"]),
        ("Data", &object["data"]),
        ("Status", &status),
    ] {
        if !part.is_null() {
            text += &section(title, &yaml(part)?);
        }
    }
    if let Some(Value::Array(conditions)) = conditions {
        let cell = |condition: &Value, field: &str| {
            condition[field].as_str().unwrap_or_default().to_owned()
        };
        let columns = ["type", "status", "reason", "message"];
        let mut table = vec![columns.map(str::to_uppercase).to_vec()];
        table.extend(
            conditions
                .iter()
                .map(|condition| columns.map(|field| cell(condition, field)).to_vec()),
        );
        text += &section("Conditions", &lines(&table));
    }
    Ok(text)
}

fn section(title: &str, body: &str) -> String {
    body.lines().fold(format!("{title}:\n"), |text, line| {
        text + "  " + line + "\n"
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_are_printed_as_a_table() {
        let text = head(&json!({
            "kind": "K",
            "metadata": { "name": "a", "resourceVersion": "1" },
            "spec": { "members": 3 },
            "status": { "leader": "a-0", "conditions": [{ "type": "Ready", "status": "True", "reason": "AsSpecified", "message": "m" }] },
        }))
        .unwrap();
        assert!(text.contains("Spec:\n  members: 3\n"), "{text}");
        assert!(text.contains("Status:\n  leader: a-0\n"), "{text}");
        assert!(
            text.contains("TYPE    STATUS   REASON        MESSAGE"),
            "{text}"
        );
        assert!(!text.contains("resourceVersion"), "{text}");
    }
}
