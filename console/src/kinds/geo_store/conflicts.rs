//! The conflict logs of all members, as one list.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::Result;
use jiff::Timestamp;
use maud::{Html, html};
use serde::Deserialize;

use crate::kinds::shared::data::{Payload, expandable};
use crate::kinds::shared::members::Replies;
use crate::page::Page;
use crate::widgets::format::ago;
use crate::widgets::{Table, card};

#[derive(Deserialize)]
struct ConflictLog {
    conflicts: Vec<Report>,
}

#[derive(Deserialize)]
struct Report {
    at: Timestamp,
    #[serde(flatten)]
    conflict: Conflict,
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Deserialize)]
struct Conflict {
    kind: String,
    key: Payload,
    field: Vec<Payload>,
    types: Vec<String>,
    discarded: Vec<Payload>,
}

pub(super) async fn render(page: &Page) -> Result<Html> {
    page.refresh_every(Duration::from_secs(2));
    let logs = Replies::<ConflictLog>::read(page, async |member| {
        page.http("client")
            .member(member)
            .json("/v1/conflicts")
            .await
    });
    let logs = logs.await?;
    // Each replica resolves the same conflict, at its own time.
    let mut merged = BTreeMap::<&Conflict, (Timestamp, BTreeSet<&str>)>::new();
    for (member, log) in &logs.found {
        for report in &log.conflicts {
            let entry = merged.entry(&report.conflict);
            let (latest, regions) = entry.or_insert((report.at, BTreeSet::new()));
            *latest = report.at.max(*latest);
            regions.insert(&member.pool);
        }
    }
    let mut conflicts = Vec::from_iter(merged);
    conflicts.sort_by_key(|(_, (latest, _))| Reverse(*latest));
    let table = Table::new("Conflicts")
        .column("Resolved")
        .column("Key")
        .column("Conflict")
        .column("Type")
        .column("Discarded values")
        .column("Seen in")
        .if_empty("No member has resolved a conflict since it started.");
    let table = table.paged(&page.params, "page", &conflicts, |(conflict, (at, regions))| {
        html! {
            td.nowrap { (ago(*at)) }
            td {
                (expandable("Key", conflict.key.bytes()))
                @for name in &conflict.field { " › " (expandable("Field", name.bytes())) }
            }
            td { (conflict.kind.replace('_', " ")) }
            td { (conflict.types.join(", ")) }
            td { @for value in &conflict.discarded { div { (expandable("Value", value.bytes())) } } }
            td { (Vec::from_iter(regions.iter().copied()).join(", ")) }
        }
    })?;
    let content = html! {
        p.muted { "Each member keeps its last 256 conflicts. Equal ones are listed once." }
        (table)
    };
    Ok(html! { (logs.warning()) (card("Conflicts", content)) })
}
