//! Usage and audit records as CSV. Every cell is a number, a time or a validated name, so none needs quoting.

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
pub(super) const AUDIT_RECORDS: &[&str] =
    &["sequence", "tenant", "time", "actor", "action", "object"];

/// A usage item has one line for each resource, so the columns never change.
pub(super) fn render(columns: &[&str], page: &Value) -> String {
    let mut csv = columns.join(",") + "\n";
    let mut write = |item: &Value| {
        let cells = columns.iter().map(|column| {
            item[column]
                .as_str()
                .map_or_else(|| item[column].to_string(), str::to_owned)
        });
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
