//! Lists every public name (CRD field, flag, route, metric, alert) in docs/reference/surface.txt, so
//! that a review sees each change in its diff. See docs/reference/compatibility.md.

mod alerts;
mod commands;
mod schemas;
mod served;
mod status;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use anyhow::{Result, ensure};
use cargo_metadata::Metadata;
use quorate_api::ConditionType;
use quorate_plan::{Reason, USER_ANNOTATIONS};
use serde_json::Value;
use strum::VariantNames;

use crate::shipped::Profile;

/// Its path from the repository's root.
pub const FILE: &str = "docs/reference/surface.txt";

/// The first word of every entry. An empty category means that its extractor is broken.
const CATEGORIES: [&str; 13] = [
    "alert",
    "annotation",
    "chart",
    "command",
    "condition",
    "config",
    "crd",
    "env",
    "member-status",
    "metric",
    "reason",
    "recording-rule",
    "route",
];

/// The text of [`FILE`].
pub fn text(
    workspace: &Metadata,
    generated: &BTreeMap<PathBuf, String>,
    notice: &str,
) -> Result<String> {
    let mut entries = from_generated(generated)?;
    entries.extend(conditions());
    entries.extend(
        USER_ANNOTATIONS
            .iter()
            .map(|key| format!("annotation {key}")),
    );
    entries.extend(status::entries());
    // The build ensures that no binary is stale.
    let binaries = Profile::Dev.build(workspace)?;
    entries.extend(commands::entries(workspace, &binaries)?);
    entries.extend(served::entries(&binaries)?);
    let root = workspace.workspace_root.as_std_path();
    entries.extend(alerts::of_runbooks(root)?);
    check_categories(&entries)?;
    let header = format!("# {notice}\n");
    Ok(entries
        .iter()
        .fold(header, |text, entry| text + entry + "\n"))
}

fn from_generated(generated: &BTreeMap<PathBuf, String>) -> Result<BTreeSet<String>> {
    let mut entries = BTreeSet::new();
    for (path, text) in generated {
        let yaml = || serde_saphyr::from_str::<Value>(text);
        let parts: Vec<&str> = path.iter().filter_map(|part| part.to_str()).collect();
        match parts[..] {
            ["crds", _] => entries.extend(schemas::crd(&yaml()?)),
            ["charts", chart, "values.schema.json"] => {
                entries.extend(schemas::chart(chart, &serde_json::from_str(text)?));
            }
            ["slo", file] => {
                if let Some((component, "yaml")) = file.split_once('.') {
                    entries.extend(alerts::of_rules(component, &yaml()?));
                }
            }
            _ => {}
        }
    }
    Ok(entries)
}

/// The condition types, and the reasons of conditions and events.
fn conditions() -> Vec<String> {
    let types = ConditionType::VARIANTS.iter();
    let mut entries: Vec<_> = types.map(|name| format!("condition {name}")).collect();
    entries.extend(Reason::NAMES.iter().map(|name| format!("reason {name}")));
    for kind in quorate_plan::kinds() {
        let refusals = kind.refusals().iter();
        entries.extend(refusals.map(|refusal| format!("reason {}", refusal.name())));
    }
    entries
}

fn check_categories(entries: &BTreeSet<String>) -> Result<()> {
    for category in CATEGORIES {
        let prefix = format!("{category} ");
        ensure!(
            entries.iter().any(|entry| entry.starts_with(&prefix)),
            "found no `{category}` entry: fix its extractor in xtask/src/generate/surface"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_category_fails() {
        let mut entries = BTreeSet::from(CATEGORIES.map(|category| format!("{category} x")));
        check_categories(&entries).unwrap();
        entries.remove("metric x");
        let error = check_categories(&entries).unwrap_err().to_string();
        assert!(error.contains("no `metric` entry"), "{error}");
    }
}
