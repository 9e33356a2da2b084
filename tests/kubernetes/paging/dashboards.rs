//! Runs the queries of every shipped dashboard over the whole test. A kind's dashboard shows the scenario that has its name.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use serde_json::Value;

use super::monitors::{items, text};
use super::prometheus::Prometheus;
use super::scenario::NAME;
use crate::install::path;

/// Why a panel is empty, by dashboard and title.
type Reasons = BTreeMap<String, BTreeMap<String, String>>;

/// The key of `empty_panels.yaml` for the panels that several dashboards have.
const ANY_DASHBOARD: &str = "any";

/// Reports each query that fails, and each panel or variable that is empty without a stated reason.
pub fn check(prometheus: &Prometheus) -> Result<Vec<String>> {
    let reasons = std::fs::read_to_string(path("tests/kubernetes/paging/empty_panels.yaml"))?;
    let reasons: Reasons = serde_saphyr::from_str(&reasons)?;
    let mut mismatches = Vec::new();
    for file in std::fs::read_dir(path("charts/quorate/dashboards"))? {
        let file = file?.path();
        let name = file.file_stem().and_then(|it| it.to_str());
        let name = name.context("non-UTF-8 path")?;
        let dashboard: Value = serde_json::from_slice(&std::fs::read(&file)?)?;
        let panels = panels(&dashboard);
        let mut empty = Vec::new();
        for (title, queries) in &panels {
            let stated = [name, ANY_DASHBOARD].map(|it| reasons.get(it));
            let has_reason = stated.iter().flatten().any(|it| it.contains_key(*title));
            match has_data(prometheus, name, queries) {
                Ok(true) => {}
                Ok(false) if has_reason => empty.push(*title),
                Ok(false) => mismatches.push(format!("{name}: `{title}` is empty: {queries:?}")),
                Err(error) => mismatches.push(format!("{name}: `{title}`: {error:#}")),
            }
        }
        let count = panels.len();
        println!("the dashboard {name} has {count} panels; empty with a reason: {empty:?}");
    }
    Ok(mismatches)
}

/// The title and the queries of each panel and each variable.
fn panels(dashboard: &Value) -> Vec<(&str, Vec<&str>)> {
    let variables = items(&dashboard["templating"]["list"]).filter_map(|variable| {
        let arguments = text(&variable["query"]["query"]).strip_prefix("label_values(")?;
        let (series, _) = arguments.rsplit_once(',')?;
        Some((text(&variable["name"]), vec![series]))
    });
    let panels = items(&dashboard["panels"]);
    let panels = panels.flat_map(|it| [it].into_iter().chain(items(&it["panels"])));
    let panels = panels.filter(|it| it["targets"].is_array()).map(|panel| {
        let queries = items(&panel["targets"]).map(|it| text(&it["expr"]));
        // A constant draws a threshold.
        let queries = queries.filter(|it| !it.starts_with("vector("));
        (text(&panel["title"]), queries.collect())
    });
    variables.chain(panels).collect()
}

/// Runs all the queries, and returns whether any has a number.
fn has_data(prometheus: &Prometheus, namespace: &str, queries: &[&str]) -> Result<bool> {
    let mut has_data = false;
    for query in queries {
        let query = query
            .replace("$namespace", namespace)
            .replace("$name", NAME)
            // Grafana uses four scrape intervals.
            .replace("$__rate_interval", "2m");
        let history = prometheus.history(&query)?;
        let mut samples = history.iter().flat_map(|it| items(&it["values"]));
        has_data |= samples.any(|sample| sample[1] != "NaN");
    }
    Ok(has_data)
}
