//! A dashboard, as Grafana imports it.

use serde::Serialize;
use serde_json::{Value, json};

use super::rules::runbook;

/// Of 24 columns.
const WIDTH: usize = 8;
const HEIGHT: usize = 8;

/// A dashboard, as Grafana imports it.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Dashboard {
    description: String,
    uid: String,
    title: String,
    tags: [&'static str; 1],
    schema_version: u32,
    refresh: &'static str,
    time: Value,
    templating: Variables,
    panels: Vec<Value>,
}

#[derive(Clone, Debug, Serialize)]
struct Variables {
    list: Vec<Value>,
}

/// What a panel shows.
#[derive(Clone, Debug)]
pub struct Panel {
    /// Above it.
    pub title: String,
    /// In Grafana's words.
    pub unit: &'static str,
    /// Each with its legend.
    pub queries: Vec<(String, String)>,
    /// Alerts that are told of it.
    pub alerts: Vec<&'static str>,
}

impl Dashboard {
    /// One of these panels; `name` is what its address is made of.
    pub fn new(name: &str, title: &str, description: &str, panels: Vec<Panel>) -> Self {
        let source = json!({ "name": "source", "label": "Prometheus", "type": "datasource", "query": "prometheus" });
        let panels = panels.into_iter().enumerate();
        Self {
            description: description.into(),
            uid: format!("quorate-{name}"),
            title: format!("Quorate: {title}"),
            tags: ["quorate"],
            schema_version: 39,
            refresh: "30s",
            time: json!({ "from": "now-6h", "to": "now" }),
            templating: Variables { list: vec![source] },
            panels: panels.map(|(at, panel)| panel.json(at)).collect(),
        }
    }

    /// Its reader chooses among the values that this label has in these series.
    pub(super) fn choosing(mut self, label: &str, series: &str) -> Self {
        self.templating.list.push(json!({
            "name": label,
            "type": "query",
            "datasource": source(),
            "query": { "query": format!("label_values({series}, {label})"), "refId": label },
            "refresh": 2,
            "sort": 1,
        }));
        self
    }
}

fn source() -> Value {
    json!({ "type": "prometheus", "uid": "${source}" })
}

impl Panel {
    fn json(self, at: usize) -> Value {
        let targets = self.queries.iter().zip('A'..);
        let targets = targets.map(|((query, legend), id)| {
            json!({ "refId": id, "datasource": source(), "expr": query, "legendFormat": legend })
        });
        // The chart turns these paths into links when it has a `runbookUrl`.
        let runbooks = self.alerts.iter();
        let runbooks = runbooks.map(|alert| format!("Runbook: `{}`", runbook(alert)));
        let in_row = 24 / WIDTH;
        json!({
            "id": at + 1,
            "type": "timeseries",
            "title": self.title,
            "datasource": source(),
            "gridPos": { "x": at % in_row * WIDTH, "y": at / in_row * HEIGHT, "w": WIDTH, "h": HEIGHT },
            "fieldConfig": { "defaults": { "unit": self.unit }, "overrides": [] },
            "description": runbooks.collect::<Vec<_>>().join("\n\n"),
            "targets": targets.collect::<Vec<_>>(),
        })
    }
}
