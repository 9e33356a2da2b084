//! Lists the Prometheus alerts and recording rules.

use std::path::Path;

use anyhow::Result;
use quorate_plan::slo::RUNBOOKS;
use serde_json::Value;

/// The alerts, their labels and the recording rules in a Prometheus rule file.
pub fn of_rules(component: &str, file: &Value) -> Vec<String> {
    let mut entries = Vec::new();
    let groups = file["groups"].as_array().into_iter().flatten();
    let rules = groups.filter_map(|group| group["rules"].as_array());
    for rule in rules.flatten() {
        let entry = match rule["alert"].as_str() {
            Some(alert) => format!("alert {alert} {component}"),
            None => {
                let name = rule["record"].as_str().unwrap_or_default();
                format!("recording-rule {name} {component}")
            }
        };
        let labels = rule["labels"].as_object().into_iter().flatten();
        entries.extend(labels.map(|(label, _)| format!("{entry} label {label}")));
        entries.push(entry);
    }
    entries
}

/// Every alert's name. The rule files lack the alerts that no example enables, but a test keeps
/// the runbooks and the alerts one to one.
pub fn of_runbooks(root: &Path) -> Result<Vec<String>> {
    let mut entries = Vec::new();
    for entry in root.join(RUNBOOKS).read_dir()? {
        if let Some(name) = entry?.file_name().to_string_lossy().strip_suffix(".md") {
            entries.push(format!("alert {name}"));
        }
    }
    Ok(entries)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn rules_have_names_and_labels() {
        let rules =
            json!([{ "alert": "A", "labels": { "severity": "page" } }, { "record": "a:b" }]);
        let expected = [
            "alert A c label severity",
            "alert A c",
            "recording-rule a:b c",
        ];
        let file = json!({ "groups": [{ "rules": rules }] });
        assert_eq!(of_rules("c", &file), expected);
    }
}
