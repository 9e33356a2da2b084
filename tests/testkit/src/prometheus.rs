//! Runs a real Prometheus for a test, with all rule durations shortened 60-fold.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

/// A minute takes a second.
const SPEEDUP: u64 = 60;

/// The file with the scrape targets.
const TARGETS: &str = "targets.json";

/// A running Prometheus. Stopped when dropped.
pub struct Prometheus {
    process: Child,
    address: String,
    folder: PathBuf,
}

impl Prometheus {
    /// Scrapes `targets` (as in `static_configs`) every second, and evaluates `rules` sixty times as fast.
    pub fn start(folder: &Path, address: &str, targets: &Value, rules: Value) -> Result<Self> {
        let configuration = json!({
            "global": { "scrape_interval": "1s", "scrape_timeout": "1s", "evaluation_interval": "1s" },
            "rule_files": ["rules.json"],
            "scrape_configs": [{ "job_name": "members", "file_sd_configs": [{ "files": [TARGETS] }] }],
        });
        let file = folder.join("prometheus.json");
        std::fs::write(&file, configuration.to_string())?;
        std::fs::write(folder.join("rules.json"), speed_up(rules).to_string())?;
        std::fs::write(folder.join(TARGETS), targets.to_string())?;
        let process = Command::new("prometheus")
            .arg("--config.file")
            .arg(file)
            .arg("--storage.tsdb.path")
            .arg(folder.join("data"))
            .args(["--web.listen-address", address, "--log.level", "error"])
            .stdin(Stdio::null())
            .spawn()
            .context("cannot run prometheus: apt-get install prometheus")?;
        Ok(Self {
            process,
            address: address.to_owned(),
            folder: folder.to_owned(),
        })
    }

    /// Replaces the scrape targets. This takes effect within five seconds.
    pub fn retarget(&self, targets: &Value) -> Result<()> {
        let new = self.folder.join("targets.new");
        std::fs::write(&new, targets.to_string())?;
        Ok(std::fs::rename(new, self.folder.join(TARGETS))?)
    }

    /// Queries its HTTP API.
    pub fn query(&self, path: &str) -> Result<Value> {
        query_prometheus(&self.address, path, &[])
    }

    /// The names of the firing alerts with severity `page`.
    pub fn pages(&self) -> Result<Vec<String>> {
        self.firing(&["page"])
    }

    /// The names of the firing alerts with one of these severities.
    pub fn firing(&self, severities: &[&str]) -> Result<Vec<String>> {
        let alerts = self.query("alerts")?;
        let alerts = alerts["alerts"]
            .as_array()
            .context("the response has no alert list")?
            .iter();
        let has_severity = |it: &Value| severities.iter().any(|of| it["labels"]["severity"] == *of);
        let firing = alerts.filter(|it| it["state"] == "firing" && has_severity(it));
        let names = firing.filter_map(|it| it["labels"]["alertname"].as_str());
        Ok(names.map(str::to_owned).collect())
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Queries the HTTP API of any Prometheus, and returns the `data` field.
pub fn query_prometheus(address: &str, path: &str, parameters: &[(&str, &str)]) -> Result<Value> {
    let parameters = parameters.iter();
    let parameters = parameters.map(|(name, value)| format!("{name}={value}"));
    let parameters = parameters.flat_map(|pair| ["--data-urlencode".to_owned(), pair]);
    let output = Command::new("curl")
        .args(["-sS", "--max-time", "5", "--get"])
        .args(parameters)
        .arg(format!("http://{address}/api/v1/{path}"))
        .output()?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{address}: {stderr}");
    let mut response: Value = serde_json::from_slice(&output.stdout)?;
    ensure!(response["status"] == "success", "{response}");
    Ok(response["data"].take())
}

/// Divides every duration in the rules by `SPEEDUP`.
fn speed_up(mut rules: Value) -> Value {
    match &mut rules {
        Value::Object(fields) => {
            for (name, value) in fields {
                let text = value.as_str();
                let changed = match name.as_str() {
                    "interval" | "for" => text.map(shorter),
                    "expr" => text.map(ranges),
                    _ => None,
                };
                *value = changed.map_or_else(|| speed_up(value.take()), Value::String);
            }
        }
        Value::Array(items) => {
            for item in items {
                *item = speed_up(item.take());
            }
        }
        _ => {}
    }
    rules
}

/// Shortens the range selectors of an expression.
fn ranges(expression: &str) -> String {
    let mut parts = expression.split('[');
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |before, part| match part.split_once(']') {
        Some((time, rest)) => format!("{before}[{}]{rest}", shorter(time)),
        None => format!("{before}[{part}"),
    })
}

/// Shortens a Prometheus duration. Other text is returned unchanged.
fn shorter(time: &str) -> String {
    let units = [("s", 1), ("m", 60), ("h", 3600), ("d", 86400)];
    let seconds = units.into_iter().find_map(|(unit, seconds)| {
        let number: u64 = time.strip_suffix(unit)?.parse().ok()?;
        Some(number * seconds)
    });
    seconds.map_or_else(
        || time.to_owned(),
        |seconds| format!("{}ms", seconds * 1000 / SPEEDUP),
    )
}

#[test]
fn all_durations_are_scaled() {
    let rules = json!({ "interval": "30s", "rules": [{ "for": "1m", "expr": "a{b=~\"[0-9]+\"}[5m] > c[3d]" }] });
    let expected = json!({ "interval": "500ms", "rules": [{ "for": "1000ms", "expr": "a{b=~\"[0-9]+\"}[5000ms] > c[4320000ms]" }] });
    assert_eq!(speed_up(rules), expected);
}
