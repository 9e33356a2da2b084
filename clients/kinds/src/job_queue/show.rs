//! The text output of `quorate jobs`.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::graph;
use crate::table::{age, lines, printable};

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
/// The columns for the jobs of one workflow.
pub const WORKFLOW_JOBS: Columns = &[
    ("ID", "id"),
    ("TASK", "name"),
    ("ITEM", "item"),
    ("STATE", "state"),
    ("ATTEMPT", "attempt"),
    ("NODES", "nodes"),
    ("MESSAGE", "message"),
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
    ("TIME ZONE", "spec/timeZone"),
    ("NEXT", "nextAt"),
    ("LAST RUN", "lastJob"),
    ("SKIPPED", "skipped"),
    ("MESSAGE", "message"),
];
const GAPS: Columns = &[
    ("NAME", "name"),
    ("TENANT", "tenant"),
    ("FIRST SKIPPED", "gap/first"),
    ("LAST SKIPPED", "gap/last"),
    ("TIMES", "gap"),
    ("REASON", "gap/reason"),
];
/// How many of a cron job's gaps the text output lists.
const MAX_LISTED_GAPS: usize = 5;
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
    ("JOBS", "runningJobs"),
    ("MESSAGE", "message"),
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
    ("TENANT", "tenant"),
    ("QUEUE", "queue"),
    ("OUTCOME", "outcome"),
    ("FINISHED", "finishedAt"),
    ("RESOURCE-SECONDS", "resourceSeconds"),
];
/// The columns for the audit log.
pub const AUDIT: Columns = &[
    ("TIME", "time"),
    ("TENANT", "tenant"),
    ("ACTOR", "actor"),
    ("ACTION", "action"),
    ("OBJECT", "object"),
];
const CHARGES: Columns = &[
    ("TENANT", "tenant"),
    ("MONTH", "month"),
    ("QUEUE", "queue"),
    ("RESOURCE", "resource"),
    ("HOURS", "hours"),
    ("COST", "cost"),
    ("CURRENCY", "currency"),
];
const CHARGE_TOTALS: Columns = &[
    ("TENANT", "tenant"),
    ("MONTH", "month"),
    ("TOTAL", "cost"),
    ("CURRENCY", "currency"),
];
const FAILED_ITEMS: Columns = &[("JOB", "job"), ("ITEM", "item"), ("MESSAGE", "message")];
const FILES: Columns = &[
    ("ATTEMPT", "attempt"),
    ("RANK", "rank"),
    ("STDOUT BYTES", "stdout/size"),
    ("STDERR BYTES", "stderr/size"),
    ("ARCHIVE BYTES", "outputs/size"),
    ("NOTE", "note"),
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
    ("Working dir", "spec/workingDir"),
    ("Outputs", "spec/outputs"),
    ("Secrets", "spec/secrets"),
    ("Volumes", "spec/volumes"),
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
const MAX_OUTPUT_CHARS: usize = 4096;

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
            .map(|(name, value)| format!("{}={}", printable(name), cell(value)))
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
        "Command" if value.is_array() => printable(&value.to_string()),
        "HOURS" | "COST" | "TOTAL" => format!("{:.4}", value.as_f64().unwrap_or_default()),
        "TIME ZONE" if value.is_null() => "UTC".into(),
        "NEXT" if document["spec"]["paused"] == true => "paused".into(),
        "LAST RUN" if value.is_null() => cell(&document["lastWorkflow"]),
        "SKIPPED" | "TIMES" => skipped_count(value),
        "Output" if cell(value).chars().count() > MAX_OUTPUT_CHARS => {
            String::from_iter(cell(value).chars().take(MAX_OUTPUT_CHARS))
                + "... (-o json has the rest)"
        }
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

/// The number of a cron job's skipped times, or of those in one gap. A `+` marks a lower bound.
pub fn skipped_count(skipped: &Value) -> String {
    let suffix = if skipped["isLowerBound"] == true {
        "+"
    } else {
        ""
    };
    cell(&skipped["count"]) + suffix
}

/// The table of cron jobs, and below it the times that they have skipped most recently.
pub fn crons(items: &Value) -> String {
    let mut text = table(CRONS, items);
    let mut rows = Vec::new();
    let mut has_more = false;
    for cron in list(items) {
        let gaps = list(&cron["skipped"]["gaps"]);
        has_more |= gaps.len() > MAX_LISTED_GAPS;
        let row = |gap| json!({ "name": cron["name"], "tenant": cron["tenant"], "gap": gap });
        rows.extend(gaps.iter().take(MAX_LISTED_GAPS).map(row));
    }
    if !rows.is_empty() {
        text += &format!("\n{}", table(GAPS, &rows.into()));
    }
    if has_more {
        text += "-o json lists earlier skipped times.\n";
    }
    text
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

/// Charges, and their total for each tenant and month.
pub fn chargeback(charges: &Value) -> String {
    let mut totals: BTreeMap<_, f64> = BTreeMap::new();
    for charge in list(charges) {
        let key = ["tenant", "month", "currency"].map(|field| cell(&charge[field]));
        *totals.entry(key).or_default() += charge["cost"].as_f64().unwrap_or_default();
    }
    let totals = totals.into_iter().map(|([tenant, month, currency], cost)| {
        json!({ "tenant": tenant, "month": month, "cost": cost, "currency": currency })
    });
    table(CHARGES, charges) + &section(CHARGE_TOTALS, &totals.collect())
}

/// A table after an empty line, unless it has no rows.
fn section(columns: Columns, items: &Value) -> String {
    if list(items).is_empty() {
        return String::new();
    }
    format!("\n{}", table(columns, items))
}

/// Says what a job's last attempt could not store, and how to get its output files. `program`
/// is how the user invokes the CLI.
pub fn file_notes(job: &Value, program: &str) -> String {
    let (id, mut text) = (&job["id"], String::new());
    let mut last = list(&job["files"])
        .iter()
        .filter(|it| it["attempt"] == job["attempt"]);
    let notes = last.clone().filter_map(|it| it.get("note"));
    for note in notes.filter(|note| **note != job["message"]) {
        text += &format!("job {id}: {}\n", cell(note));
    }
    if last.any(|it| it["outputs"].is_object()) {
        text += &format!("job {id} has output files: {program} jobs download {id}\n");
    }
    text
}

/// `job` or `workflow`, for a spec or a document.
pub fn noun(document: &Value) -> &'static str {
    if document.get("tasks").is_some() {
        "workflow"
    } else {
        "job"
    }
}

/// One line with the state of a job or a workflow.
pub fn status(document: &Value) -> String {
    let noun = noun(document);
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

/// A job with its attempts, or a workflow as a graph. `program` is how the user invokes the CLI.
pub fn details(document: &Value, program: &str) -> String {
    let Some(tasks) = document["tasks"].as_array() else {
        return fields(JOB, document)
            + &section(ATTEMPTS, &document["pastAttempts"])
            + &section(FILES, &document["files"]);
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
    let failures: String = tasks
        .iter()
        .map(|task| failed_items(&document["id"], task, program))
        .collect();
    status(document)
        + &fields(&[("Parameters", "parameters")], document)
        + &lines(&rows.collect::<Vec<_>>())
        + &failures
}

fn failed_items(workflow: &Value, task: &Value, program: &str) -> String {
    let items = &task["failedItems"];
    if list(items).is_empty() {
        return String::new();
    }
    let mut text = format!(
        "\nFailed items of {}:\n{}",
        cell(&task["name"]),
        table(FAILED_ITEMS, items)
    );
    if task["jobCounts"]["Failed"].as_u64() > Some(list(items).len() as u64) {
        text += &format!("More: {program} jobs get --workflow {workflow} --state Failed\n");
    }
    text
}
