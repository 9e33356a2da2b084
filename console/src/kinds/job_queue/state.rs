//! The states and times of jobs, tasks and workflows.

use jiff::Timestamp;
use maud::{Html, html};
use quorate_operations::status::fields::text;
use serde_json::Value;

use super::api::tenant_names;
use crate::page::Page;
use crate::widgets::format::{ago, count, duration};
use crate::widgets::{Tone, badge, select_field, text_field};

const STATES: [(&str, Tone); 9] = [
    ("Pending", Tone::Warn),
    ("Waiting", Tone::Neutral),
    ("Suspended", Tone::Warn),
    ("Running", Tone::Info),
    ("Succeeded", Tone::Good),
    ("Failed", Tone::Bad),
    ("Cancelled", Tone::Neutral),
    ("Skipped", Tone::Neutral),
    ("UpstreamFailed", Tone::Bad),
];

pub fn tone(document: &Value) -> Tone {
    let known = STATES.iter().find(|(state, _)| document["state"] == *state);
    known.map_or(Tone::Neutral, |(_, tone)| *tone)
}

pub fn state_badge(document: &Value) -> Html {
    if document["stopping"].is_null() {
        badge(tone(document), text(&document["state"]))
    } else {
        badge(Tone::Warn, "Stopping")
    }
}

/// Whether the scheduler can explain why a job has not started.
pub fn waits(job: &Value) -> bool {
    matches!(text(&job["state"]), "Pending" | "Waiting" | "Suspended")
}

/// Nothing for a time that is absent.
pub fn time(value: &Value) -> Html {
    html! { @if let Ok(time) = text(value).parse() { (ago(time)) } }
}

/// The time from the field `start` to the end, or until now. Empty before the start.
pub fn elapsed(document: &Value, start: &str) -> String {
    let parse = |field: &str| text(&document[field]).parse::<Timestamp>().ok();
    // A job that waits for a retry still has the start of its last attempt.
    let is_stopped = start == "startedAt" && waits(document);
    let Some(start) = parse(start).filter(|_| !is_stopped) else {
        return String::new();
    };
    let end = parse("finishedAt").unwrap_or_else(Timestamp::now);
    // This machine's clock may be behind the scheduler's.
    duration(end.max(start).duration_since(start).unsigned_abs())
}

/// Such as `1 Running, 2 Succeeded`.
pub fn job_counts(document: &Value) -> String {
    let counts = document["jobCounts"].as_object().into_iter().flatten();
    let counts = counts.filter(|(_, jobs)| **jobs != 0);
    Vec::from_iter(counts.map(|(state, jobs)| format!("{} {state}", count(jobs)))).join(", ")
}

/// The form fields that select a name, a state and a tenant.
pub fn filter_fields(page: &Page) -> Html {
    let select = |label, name, values: Vec<&str>| {
        let options = [("", "All")]
            .into_iter()
            .chain(values.into_iter().map(|it| (it, it)));
        select_field(label, name, page.params.get(name), options)
    };
    html! {
        (text_field("Name contains", "name", page.params.get("name")))
        (select("State", "state", STATES.map(|(state, _)| state).to_vec()))
        (select("Tenant", "tenant", tenant_names(page).collect()))
    }
}
