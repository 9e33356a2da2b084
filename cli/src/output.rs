//! Output helpers that several `quorate` commands share: tables, YAML and standard output.

use std::io::Write;

use anyhow::Context;
use jiff::Timestamp;
use quorate_kind_clients::table::age;
use quorate_local::ResourceType;
use quorate_resource_client::{container_status, event_time, main_container};
use serde_json::Value;

use crate::jsonpath;

/// Removes `managedFields`, as kubectl does.
pub(crate) fn remove_managed_fields(object: &mut Value) {
    if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.remove("managedFields");
    }
}

/// A table of objects, with its header.
pub(crate) fn rows(
    resource: &ResourceType,
    items: &[Value],
    wide: bool,
    namespaces: bool,
) -> Vec<Vec<String>> {
    let now = Timestamp::now();
    let columns: Vec<_> = resource
        .columns()
        .into_iter()
        .filter(|column| wide || !column.wide)
        .collect();
    let head = namespaces
        .then(|| "NAMESPACE".to_owned())
        .into_iter()
        .chain(["NAME".to_owned()]);
    let mut table = vec![
        head.chain(columns.iter().map(|column| column.name.to_uppercase()))
            .collect::<Vec<_>>(),
    ];
    for item in items {
        let text = |field: &str| {
            item["metadata"][field]
                .as_str()
                .unwrap_or_default()
                .to_owned()
        };
        let fixed = namespaces
            .then(|| text("namespace"))
            .into_iter()
            .chain([text("name")]);
        let shown = columns.iter().map(|column| {
            let value = match (resource.kind.as_str(), column.name.as_str()) {
                ("Pod", "Ready") => pod_readiness(item),
                ("Pod", "Restarts") => jsonpath::text(
                    container_status(item, main_container(item)),
                    ".restartCount",
                ),
                ("Pod", "Image") => jsonpath::text(main_container(item), ".image"),
                ("StatefulSet", "Image") => {
                    jsonpath::text(main_container(&item["spec"]["template"]), ".image")
                }
                _ => jsonpath::text(item, &column.path),
            };
            let ending =
                column.name == "Status" && !item["metadata"]["deletionTimestamp"].is_null();
            match (ending, column.age) {
                (true, _) => "Terminating".to_owned(),
                (_, true) if resource.kind == "Event" => age(
                    &event_time(item).map_or(value, |time| time.to_string()),
                    now,
                ),
                (_, true) => age(&value, now),
                _ if resource.kind == "Pod" && column.name == "Status" && value.is_empty() => {
                    pod_status(item)
                }
                // The events.k8s.io API counts in `series`, from the first repeat on.
                _ if resource.kind == "Event" && column.name == "Count" && value.is_empty() => {
                    item["series"]["count"].as_u64().unwrap_or(1).to_string()
                }
                _ => value,
            }
        });
        table.push(fixed.chain(shown).collect());
    }
    table
}

/// Whether all containers are ready; empty before they exist.
fn pod_readiness(pod: &Value) -> String {
    let containers = pod["status"]["containerStatuses"].as_array();
    containers
        .map(|all| all.iter().all(|it| it["ready"] == true).to_string())
        .unwrap_or_default()
}

/// Why a container does not run, else the phase. A kubelet rarely sets `status.reason`.
fn pod_status(pod: &Value) -> String {
    let containers = pod["status"]["containerStatuses"].as_array();
    let reason = containers.into_iter().flatten().find_map(|container| {
        ["waiting", "terminated"]
            .iter()
            .find_map(|state| container["state"][state]["reason"].as_str())
    });
    reason
        .or(pod["status"]["phase"].as_str())
        .unwrap_or_default()
        .to_owned()
}

pub(crate) fn yaml(value: &Value) -> anyhow::Result<String> {
    let text = serde_saphyr::to_string(value)
        .map_err(|error| anyhow::anyhow!("cannot write YAML: {error}"))?;
    Ok(if text.ends_with('\n') {
        text
    } else {
        text + "\n"
    })
}

/// Writes to standard output. A closed pipe (`| head`) is not an error.
pub(crate) fn print(text: &str) -> anyhow::Result<()> {
    match std::io::stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => Ok(()),
        other => other.context("cannot write to standard output"),
    }
}

/// Reports one step of a command. The command continues if the line cannot be written, as after `| head`.
pub(crate) fn print_line(line: impl std::fmt::Display) {
    let _ = writeln!(std::io::stdout(), "{line}");
}

#[cfg(test)]
mod tests {
    use quorate_local::resource_types;
    use serde_json::json;

    use super::*;

    #[test]
    fn wide_tables_have_more_columns() {
        let pod = json!({
            "metadata": { "name": "a-0", "annotations": { "quorate.dev/pid": "42" } },
            "status": { "reason": "Running", "podIP": "127.1.2.3", "containerStatuses": [{ "ready": true, "restartCount": 3 }] },
        });
        let pods = resource_types().named("pods").unwrap();
        let narrow = rows(pods, std::slice::from_ref(&pod), false, false);
        assert_eq!(narrow[1][..4], ["a-0", "true", "Running", "3"]);
        let wide = rows(pods, &[pod], true, false);
        assert!(wide[1].contains(&"127.1.2.3".to_owned()) && wide[1].contains(&"42".to_owned()));
        assert!(wide[0].len() > narrow[0].len());
    }
}
