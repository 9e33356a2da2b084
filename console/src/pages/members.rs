//! The table of a resource's members.

use anyhow::Result;
use maud::{Html, html};
use quorate_kind_clients::redactor::Redactor;
use quorate_operations::status::fields::items;
use quorate_operations::status::member_row::MemberRow;
use quorate_plan::INSTANCE;
use quorate_resource_client::Query;
use serde_json::Value;

use crate::actions;
use crate::page::Page;
use crate::widgets::{PAGE_SIZE, Table, Tone, badge};

pub(super) async fn render(page: &Page, redactor: &Redactor) -> Result<Html> {
    let (rows, failures) = page.statuses_and_failures().await;
    let may_ask = page.members_refusal().is_none();
    let mut rows = Vec::from_iter(rows);
    if rows.len() > PAGE_SIZE {
        rows.sort_by_key(|row| (is_ready(row, may_ask), row.problems.is_empty()));
    }
    let sets = sets_in_rollout(page).await;
    let is_local = page.context.is_local();
    let table = Table::new("Members")
        .column("Member")
        .column("State")
        .column("Role")
        .number("Lag")
        .number("Restarts")
        .column("Version")
        .column("Details")
        .if_empty("No members.");
    let table = if is_local {
        table.number("Faults")
    } else {
        table.column("Node")
    };
    let table = table.paged(&page.params, "members", &rows, |row| {
        html! {
            td.nowrap { a.name href=(page.tab_link("logs", &[("pod", &row.name)])) title="Show its log" { (row.name) } }
            td { (state(row, may_ask)) }
            td { (role(row, may_ask)) }
            // A new leader knows nothing about the log of a silent member.
            td.num { @if let Some(lag) = row.lag.filter(|_| !is_silent(row, may_ask)) { (lag) } }
            td.num { @if let Some(restarts) = row.restarts { (restarts) } }
            td.nowrap {
                @if let Some(version) = &row.version { (version) }
                @if let Some(mark) = revision_mark(page.resource(), &sets, row) { " " (badge(Tone::Info, mark)) }
            }
            td.details {
                @for (name, value) in &row.details { span.nowrap { span.muted { (name) } " " (value) } " " }
                @for problem in &row.problems { div.message.toned.bad { (redactor.text(problem)) } }
            }
            @if is_local {
                td.num { @if row.pod.is_some() { (actions::fault_buttons(page, &row.name)) } }
            } @else {
                td { @if let Some(node) = &row.node { (node) } }
            }
        }
    })?;
    Ok(html! {
        (table)
        @for failure in failures { p.muted { "Could not read " (failure) } }
    })
}

/// The resource's StatefulSets during a rollout. None if the user may not list them.
async fn sets_in_rollout(page: &Page) -> Vec<Value> {
    if page.resource()["status"]["rollout"].is_null() {
        return Vec::new();
    }
    let query = Query::of("statefulsets", Some(page.namespace()));
    let query = query.labels(format!("{INSTANCE}={}", page.name()));
    let sets = page.reader().try_read(page.client().list(&query)).await;
    sets.unwrap_or_default()
}

/// Marks a member that runs the revision which is being rolled out.
fn revision_mark(resource: &Value, sets: &[Value], row: &MemberRow) -> Option<&'static str> {
    let revision = row.pod.as_ref()?["metadata"]["labels"]["controller-revision-hash"].as_str()?;
    let is_new = sets.iter().any(|set| {
        set["status"]["updateRevision"] == revision && set["status"]["currentRevision"] != revision
    });
    let progress = &resource["status"]["rollout"]["progress"];
    let steps = items(&resource["spec"]["rollout"]["steps"]).len() as u64;
    let is_canary = progress.is_object() && progress["step"].as_u64().unwrap_or(0) < steps;
    let mark = if is_canary { "Canary" } else { "Updated" };
    (is_new && progress["phase"] != "RolledBack").then_some(mark)
}

/// Without the permission to ask the members, the pod and the resource's status describe them.
fn is_silent(row: &MemberRow, may_ask: bool) -> bool {
    may_ask && !row.reachable
}

pub(super) fn is_ready(row: &MemberRow, may_ask: bool) -> bool {
    row.ready && !is_silent(row, may_ask)
}

fn state(row: &MemberRow, may_ask: bool) -> Html {
    match row.state.as_deref() {
        _ if is_ready(row, may_ask) => badge(Tone::Good, "Ready"),
        Some("Running") | None if is_silent(row, may_ask) => badge(Tone::Bad, "Unreachable"),
        Some("Running") | None => badge(Tone::Warn, "Not ready"),
        Some(state @ ("Pending" | "ContainerCreating" | "Terminating")) => badge(Tone::Info, state),
        Some(state) => badge(if row.reachable { Tone::Warn } else { Tone::Bad }, state),
    }
}

/// A silent member's recorded role would show two leaders after an election.
fn role(row: &MemberRow, may_ask: bool) -> Html {
    match row.role.as_deref().filter(|_| !is_silent(row, may_ask)) {
        Some(role @ "Leader") => badge(Tone::Info, role),
        Some(role @ ("Candidate" | "PreCandidate")) => badge(Tone::Warn, role),
        role => html! { (role.unwrap_or_default()) },
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_member_is_unreachable_only_for_a_user_who_may_ask_it() {
        let row = MemberRow::recorded(&json!({ "name": "a", "ready": true }));
        for (may_ask, word) in [(true, ">Unreachable<"), (false, ">Ready<")] {
            assert!(state(&row, may_ask).into_string().contains(word));
        }
    }

    #[test]
    fn only_members_of_the_new_revision_are_marked() {
        let sets = [json!({ "status": { "currentRevision": "old", "updateRevision": "new" } })];
        for (revision, phase, step, mark) in [
            ("new", "Paused", 0, Some("Canary")),
            ("old", "Paused", 0, None),
            ("new", "Updating", 1, Some("Updated")),
            ("new", "RolledBack", 0, None),
        ] {
            let resource = json!({
                "spec": { "rollout": { "steps": [{ "members": 1 }] } },
                "status": { "rollout": { "progress": { "phase": phase, "step": step } } },
            });
            let labels = json!({ "controller-revision-hash": revision });
            let row = MemberRow {
                pod: Some(json!({ "metadata": { "labels": labels } })),
                ..MemberRow::default()
            };
            assert_eq!(revision_mark(&resource, &sets, &row), mark);
        }
    }
}
