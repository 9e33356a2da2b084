//! Usage, charges and audit records as CSV.

use serde_json::Value;

pub(super) const USAGE_TOTALS: &[&str] =
    &["tenant", "queue", "attempts", "resource", "resourceSeconds"];
pub(super) const USAGE_RECORDS: &[&str] = &[
    "sequence",
    "tenant",
    "queue",
    "job",
    "name",
    "attempt",
    "outcome",
    "startedAt",
    "finishedAt",
    "seconds",
    "resource",
    "resourceSeconds",
];
pub(super) const CHARGES: &[&str] = &[
    "tenant", "month", "queue", "resource", "hours", "cost", "currency",
];
pub(super) const AUDIT_RECORDS: &[&str] =
    &["sequence", "tenant", "time", "actor", "action", "object"];

/// Quotes as RFC 4180 requires.
fn cell(value: &Value) -> String {
    match value {
        Value::String(text) if text.contains([',', '"', '\n', '\r']) => {
            format!("\"{}\"", text.replace('"', "\"\""))
        }
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// A usage item has one line for each resource, so the columns never change.
pub(super) fn render(columns: &[&str], page: &Value) -> String {
    let mut csv = columns.join(",") + "\n";
    let mut write = |item: &Value| {
        let cells = columns.iter().map(|column| cell(&item[column]));
        csv += &(cells.collect::<Vec<_>>().join(",") + "\n");
    };
    for item in page["items"].as_array().into_iter().flatten() {
        let Some(resources) = item["resourceSeconds"].as_object() else {
            write(item);
            continue;
        };
        let mut line = item.clone();
        for (resource, seconds) in resources {
            (line["resource"], line["resourceSeconds"]) =
                (resource.as_str().into(), seconds.clone());
            write(&line);
        }
    }
    csv
}
