//! Generates a resource's Prometheus rules, rule tests and dashboard.

use anyhow::Result;
use quorate_plan::slo::{Dashboard, Slo};
use serde::Serialize;

/// The files of its rules and of their tests, whose names begin with `name`.
pub fn files(slo: &Slo, name: &str, notice: &str) -> Result<[(String, String); 2]> {
    let rules = format!("{name}.yaml");
    let tests = yaml(&slo.rule_tests(&rules), notice)?;
    Ok([
        (rules, yaml(&slo.rules(), notice)?),
        (format!("{name}.test.yaml"), tests),
    ])
}

/// A dashboard as JSON. JSON has no comments, so the header is its description, which comes first.
pub fn dashboard(dashboard: &Dashboard) -> Result<String> {
    Ok(serde_json::to_string_pretty(dashboard)? + "\n")
}

fn yaml(content: &impl Serialize, notice: &str) -> Result<String> {
    Ok(format!("# {notice}\n{}", serde_saphyr::to_string(content)?))
}
