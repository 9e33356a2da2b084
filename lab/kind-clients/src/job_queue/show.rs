//! The text output of `quorate jobs`.

use serde_json::Value;

use super::graph;
use crate::table::{age, lines};

/// The heading and the field of each column.
pub type Columns = &'static [(&'static str, &'static str)];

/// The columns for jobs.
pub const JOBS: Columns = &[
    ("ID", "id"),
    ("NAME", "name"),
    ("TENANT", "tenant"),
    ("QUEUE", "queue"),
    ("STATE", "state"),
    ("ATTEMPT", "attempt"),
    ("EXIT", "exitCode"),
    ("RESOURCES", "resources"),
    ("NODES", "nodes"),
    ("AGE", "submittedAt"),
];
/// The columns for workflows.
pub const WORKFLOWS: Columns = &[
    ("ID", "id"),
    ("NAME", "name"),
    ("TENANT", "tenant"),
    ("STATE", "state"),
    ("JOBS", "jobCounts"),
    ("AGE", "submittedAt"),
];
/// The columns for cron schedules.
pub const CRONS: Columns = &[
    ("NAME", "name"),
    ("TENANT", "tenant"),
    ("SCHEDULE", "spec/schedule"),
    ("NEXT", "nextAt"),
    ("LAST JOB", "lastJob"),
    ("MESSAGE", "message"),
];
/// The columns for tenants.
pub const TENANTS: Columns = &[
    ("TENANT", "name"),
    ("WEIGHT", "weight"),
    ("SHARE", "dominantShare"),
    ("USED", "used"),
    ("QUOTA", "quota"),
    ("LIMIT", "limit"),
];
/// The columns for queues.
pub const QUEUES: Columns = &[
    ("TENANT", "tenant"),
    ("QUEUE", "name"),
    ("WEIGHT", "weight"),
    ("SHARE", "dominantShare"),
    ("RUNNING", "runningJobs"),
    ("PENDING", "pendingJobs"),
    ("USED", "used"),
    ("LIMIT", "limit"),
    ("DEMAND", "pendingDemand"),
];
/// The columns for nodes.
pub const NODES: Columns = &[
    ("NODE", "name"),
    ("STATE", "state"),
    ("ALLOCATED", "allocated"),
    ("CAPACITY", "available"),
];
/// The columns for usage totals.
pub const USAGE: Columns = &[
    ("TENANT", "tenant"),
    ("QUEUE", "queue"),
    ("ATTEMPTS", "attempts"),
    ("RESOURCE-SECONDS", "resourceSeconds"),
];
/// The columns for the usage of each attempt.
pub const USAGE_RECORDS: Columns = &[
    ("JOB", "job"),
    ("ATTEMPT", "attempt"),
    ("QUEUE", "queue"),
    ("OUTCOME", "outcome"),
    ("FINISHED", "finishedAt"),
    ("RESOURCE-SECONDS", "resourceSeconds"),
];
/// The columns for the audit log.
pub const AUDIT: Columns = &[
    ("TIME", "time"),
    ("ACTOR", "actor"),
    ("ACTION", "action"),
    ("OBJECT", "object"),
];
const ATTEMPTS: Columns = &[
    ("ATTEMPT", "attempt"),
    ("NODE", "node"),
    ("STARTED", "startedAt"),
    ("FINISHED", "finishedAt"),
    ("OUTCOME", "outcome"),
    ("MESSAGE", "message"),
];
const JOB: Columns = &[
    ("Job", "id"),
    ("Name", "name"),
    ("Workflow", "workflow"),
    ("Item", "item"),
    ("Tenant", "tenant"),
    ("Queue", "queue"),
    ("Image", "spec/image"),
    ("Command", "spec/command"),
    ("Resources", "resources"),
    ("Replicas", "spec/replicas"),
    ("State", "state"),
    ("Stopping", "stopping"),
    ("Message", "message"),
    ("Exit code", "exitCode"),
    ("Attempt", "attempt"),
    ("Nodes", "nodes"),
    ("Submitted", "submittedAt"),
    ("Output", "output"),
    ("Checkpoint", "checkpoint"),
];
const EXPLANATION: Columns = &[
    ("Job", "id"),
    ("State", "state"),
    ("Blocked by", "blockedBy"),
    ("Reason", "message"),
    ("Queue", "queue"),
    ("Position", "position"),
    ("Expected start", "expectedStart"),
];
const MAX_LISTED: usize = 4;

/// The items of an array, or none for another value.
pub fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// A value on one line, without control characters.
pub fn cell(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.replace(char::is_control, " "),
        Value::Array(items) if items.len() > MAX_LISTED => {
            format!("{} and {} more", cell(&items[0]), items.len() - 1)
        }
        Value::Array(items) => items.iter().map(cell).collect::<Vec<_>>().join(","),
        Value::Object(fields) => fields
            .iter()
            .map(|(name, value)| format!("{name}={}", cell(value)))
            .collect::<Vec<_>>()
            .join(","),
        other => other.to_string(),
    }
}

fn field(document: &Value, &(heading, path): &(&str, &str)) -> String {
    let value = document
        .pointer(&format!("/{path}"))
        .unwrap_or(&Value::Null);
    match heading {
        "AGE" => age(&cell(value), jiff::Timestamp::now()),
        "SHARE" => format!("{:.0}%", value.as_f64().unwrap_or_default() * 100.0),
        "Command" if value.is_array() => value.to_string(),
        "Expected start" if value.is_null() && !document["blockedBy"].is_null() => "unknown".into(),
        _ => cell(value),
    }
}

/// An array of documents as a table with headings.
pub fn table(columns: Columns, items: &Value) -> String {
    let headings = columns
        .iter()
        .map(|(heading, _)| heading.to_string())
        .collect();
    let rows = list(items)
        .iter()
        .map(|item| columns.iter().map(|column| field(item, column)).collect());
    lines(&std::iter::once(headings).chain(rows).collect::<Vec<_>>())
}

fn fields(fields: Columns, document: &Value) -> String {
    let rows = fields
        .iter()
        .map(|column| vec![format!("{}:", column.0), field(document, column)]);
    lines(&rows.filter(|row| !row[1].is_empty()).collect::<Vec<_>>())
}

/// The reason that a job is pending.
pub fn explanation(document: &Value) -> String {
    fields(EXPLANATION, document)
}

/// One line with the state of a job or a workflow.
pub fn status(document: &Value) -> String {
    let noun = if document.get("tasks").is_some() {
        "workflow"
    } else {
        "job"
    };
    let state = if document["stopping"].is_null() {
        cell(&document["state"])
    } else {
        "Stopping".into()
    };
    let code = document["exitCode"]
        .as_i64()
        .map(|code| format!(", exit code {code}"));
    let message = Some(cell(&document["message"]))
        .filter(|text| !text.is_empty() && !text.starts_with("it exited"));
    format!(
        "{noun} {}: {state}{}{}\n",
        document["id"],
        code.unwrap_or_default(),
        message.map(|text| format!(" ({text})")).unwrap_or_default()
    )
}

/// A job with its attempts, or a workflow as a graph.
pub fn details(document: &Value) -> String {
    let Some(tasks) = document["tasks"].as_array() else {
        let attempts =
            Some(&document["pastAttempts"]).filter(|attempts| !list(attempts).is_empty());
        return fields(JOB, document)
            + &attempts
                .map(|attempts| format!("\n{}", table(ATTEMPTS, attempts)))
                .unwrap_or_default();
    };
    let edges: Vec<_> = tasks
        .iter()
        .map(|task| {
            (
                cell(&task["name"]),
                list(&task["dependsOn"]).iter().map(cell).collect(),
            )
        })
        .collect();
    let rows = graph::draw(&edges).into_iter().map(|(drawing, index)| {
        let task = &tasks[index];
        let jobs = match list(&task["jobs"]) {
            [job] => format!("job {job}"),
            _ => format!(
                "jobs {} ({})",
                cell(&task["jobs"]),
                cell(&task["jobCounts"])
            ),
        };
        vec![
            drawing,
            cell(&task["name"]),
            cell(&task["state"]),
            jobs,
            cell(&task["message"]),
        ]
    });
    status(document) + &lines(&rows.collect::<Vec<_>>())
}
