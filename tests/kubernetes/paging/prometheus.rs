//! Prometheus 3, configured from the cluster's monitors and PrometheusRules.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use jiff::Timestamp;
use quorate_testkit::query_prometheus;
use serde_json::{Value, json};

use super::alertmanager;
use super::monitors::{items, scrape_configs, text};
use super::process::{Background, tethered};
use crate::cluster::{Cluster, run, wait};
use crate::install::PROMETHEUS;

const CONFIG: &str = "prometheus.json";
const RULES: &str = "rules.json";
/// The Prometheus operator's default, on which the documented time to a page rests.
const SCRAPE_INTERVAL: &str = "30s";

pub struct Prometheus {
    _process: Background,
    folder: PathBuf,
    started: Timestamp,
}

impl Prometheus {
    pub fn start(program: &Path, folder: &Path, cluster: &Cluster) -> Result<Self> {
        configure(folder, cluster)?;
        let mut command = tethered(program);
        command.current_dir(folder).args(["--config.file", CONFIG]);
        command.args(["--web.enable-lifecycle", "--web.listen-address", PROMETHEUS]);
        let process = Background::start(&mut command, &folder.join("prometheus.log"))?;
        wait("Prometheus answers", || {
            query_prometheus(PROMETHEUS, "query", &[("query", "up")]).map(Some)
        })?;
        Ok(Self {
            _process: process,
            folder: folder.to_owned(),
            started: Timestamp::now(),
        })
    }

    /// Reloads it if a monitor or a rule has changed.
    pub fn sync(&self, cluster: &Cluster) -> Result<()> {
        if configure(&self.folder, cluster)? {
            let mut reload = Command::new("curl");
            reload.args(["-sS", "--fail-with-body", "--max-time", "60", "-XPOST"]);
            reload.arg(format!("http://{PROMETHEUS}/-/reload"));
            run(reload)?;
        }
        Ok(())
    }

    /// The series of a query over the whole run.
    pub fn history(&self, query: &str) -> Result<Vec<Value>> {
        let start = self.started.as_second().to_string();
        let end = Timestamp::now().as_second().to_string();
        let parameters = [
            ("query", query),
            ("start", &start),
            ("end", &end),
            ("step", "15"),
        ];
        let data = query_prometheus(PROMETHEUS, "query_range", &parameters);
        let data = data.with_context(|| query.to_owned())?;
        Ok(items(&data["result"]).cloned().collect())
    }

    /// The value of a query with at most one series.
    pub fn value_at(&self, query: &str, time: Timestamp) -> Result<Option<f64>> {
        let time = time.as_second().to_string();
        let data = query_prometheus(PROMETHEUS, "query", &[("query", query), ("time", &time)])?;
        let value = data["result"][0]["value"][1].as_str();
        Ok(value.map(str::parse).transpose()?)
    }

    /// Describes each rule whose last evaluation failed.
    pub fn failing_rules(&self) -> Result<Vec<String>> {
        let data = query_prometheus(PROMETHEUS, "rules", &[])?;
        let rules = items(&data["groups"]).flat_map(|group| items(&group["rules"]));
        let failing = rules.filter(|rule| rule["health"] == "err");
        let describe = |it: &Value| format!("{} {}: {}", it["name"], it["labels"], it["lastError"]);
        Ok(failing.map(describe).collect())
    }

    /// Prints when each resource was in which state, and when each alert fired.
    pub fn print_history(&self) {
        for query in [
            "max by (resource, state, reason) (quorate_operator_resource_availability)",
            "max by (resource, alertname, severity, class) (ALERTS{alertstate=\"firing\"})",
        ] {
            let history = self.history(query);
            let history = history.inspect_err(|error| println!("no history: {error:#}"));
            for series in history.unwrap_or_default() {
                let seconds = items(&series["values"]).filter_map(|it| it[0].as_i64());
                let times: Vec<_> = seconds.flat_map(Timestamp::from_second).collect();
                if let (Some(first), Some(last)) = (times.first(), times.last()) {
                    println!("{} from {first} to {last}", series["metric"]);
                }
            }
        }
    }
}

/// Writes the configuration and the rules. Returns whether either has changed.
fn configure(folder: &Path, cluster: &Cluster) -> Result<bool> {
    let kinds = "podmonitors,servicemonitors,prometheusrules";
    let list = cluster.kubectl(&["get", kinds, "--all-namespaces", "--output=json"])?;
    let list: Value = serde_json::from_str(&list)?;
    let mut groups = Vec::new();
    let mut jobs = Vec::new();
    for object in items(&list["items"]) {
        if text(&object["kind"]) == "PrometheusRule" {
            groups.extend(items(&object["spec"]["groups"]));
        } else {
            jobs.extend(scrape_configs(object, &cluster.kubeconfig));
        }
    }
    let config = json!({
        "global": { "scrape_interval": SCRAPE_INTERVAL },
        "rule_files": [RULES],
        "scrape_configs": jobs,
        "alerting": { "alertmanagers": [{ "static_configs": [{ "targets": [alertmanager::ADDRESS] }] }] },
    });
    let mut has_changed = false;
    for (name, content) in [(CONFIG, config), (RULES, json!({ "groups": groups }))] {
        let file = folder.join(name);
        let content = format!("{content:#}");
        if !std::fs::read_to_string(&file).is_ok_and(|old| old == content) {
            std::fs::write(file, content)?;
            has_changed = true;
        }
    }
    Ok(has_changed)
}
