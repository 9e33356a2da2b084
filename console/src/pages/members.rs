//! The table of a resource's members.

use anyhow::Result;
use maud::{Html, html};
use quorate_kind_clients::redactor::Redactor;
use quorate_operations::status::member_row::MemberRow;

use crate::actions;
use crate::page::Page;
use crate::widgets::{PAGE_SIZE, Table, Tone, badge};

pub(super) async fn render(page: &Page, redactor: &Redactor) -> Result<Html> {
    let (rows, failures) = page.statuses_and_failures().await;
    let mut rows = Vec::from_iter(rows);
    if rows.len() > PAGE_SIZE {
        rows.sort_by_key(|row| (row.ready && row.reachable, row.problems.is_empty()));
    }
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
            td { (state(row)) }
            td { (role(row)) }
            // A new leader knows nothing about the log of a silent member.
            td.num { @if let Some(lag) = row.lag.filter(|_| row.reachable) { (lag) } }
            td.num { @if let Some(restarts) = row.restarts { (restarts) } }
            td { @if let Some(version) = &row.version { (version) } }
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

fn state(row: &MemberRow) -> Html {
    match row.state.as_deref() {
        _ if row.ready && row.reachable => badge(Tone::Good, "Ready"),
        Some("Running") | None if !row.reachable => badge(Tone::Bad, "Unreachable"),
        Some("Running") | None => badge(Tone::Warn, "Not ready"),
        Some(state @ ("Pending" | "ContainerCreating" | "Terminating")) => badge(Tone::Info, state),
        Some(state) => badge(if row.reachable { Tone::Warn } else { Tone::Bad }, state),
    }
}

/// A silent member's recorded role would show two leaders after an election.
fn role(row: &MemberRow) -> Html {
    match row.role.as_deref().filter(|_| row.reachable) {
        Some(role @ "Leader") => badge(Tone::Info, role),
        Some(role @ ("Candidate" | "PreCandidate")) => badge(Tone::Warn, role),
        role => html! { (role.unwrap_or_default()) },
    }
}
