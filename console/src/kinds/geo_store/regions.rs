//! The divergence between each pair of regions, and the members of each region.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use maud::{Html, html};
use quorate_operations::status::fields::{items, text};
use quorate_operations::status::member_row::MemberRow;
use quorate_wire::geo_store::GeoStoreMemberStatus;

use crate::kinds::shared::figures::number_cell;
use crate::kinds::shared::members;
use crate::page::Page;
use crate::widgets::format::{count, duration};
use crate::widgets::{Table, Tone, badge, card};

pub(super) async fn render(page: &Page) -> Result<Html> {
    let rows = page.statuses().await;
    Ok(html! {
        (members::warning(rows))
        (card("Divergence", divergence(page, rows)))
        (card("Members", member_table(page, rows)?))
    })
}

/// A region's pool has its name.
fn region_of(row: &MemberRow) -> String {
    row.member().map(|member| member.pool).unwrap_or_default()
}

fn divergence(page: &Page, rows: &[MemberRow]) -> Html {
    let spec = &page.resource()["spec"];
    let names =
        |field: &str| Vec::from_iter(items(&spec[field]).iter().map(|it| text(&it["name"])));
    let (own, remote) = (names("regions"), names("remoteRegions"));
    let objective = spec["divergenceObjectiveMs"].as_u64().unwrap_or(u64::MAX);
    let statuses = rows
        .iter()
        .filter_map(MemberRow::kind_status::<GeoStoreMemberStatus>);
    let mut ages = BTreeMap::<_, u64>::new();
    for pair in statuses.flat_map(|status| status.divergence) {
        let age = ages.entry((pair.from, pair.to)).or_default();
        *age = pair.age_ms.max(*age);
    }
    let cell = |from: &str, to: &str| match ages.get(&(from.to_owned(), to.to_owned())) {
        _ if from == to => html! { "–" },
        None => badge(Tone::Neutral, "Unknown"),
        Some(0) => badge(Tone::Good, "In sync"),
        Some(age) => {
            let tone = if *age > objective {
                Tone::Bad
            } else {
                Tone::Info
            };
            badge(
                tone,
                format!("{} behind", duration(Duration::from_millis(*age))),
            )
        }
    };
    let titles: Vec<_> = own
        .iter()
        .chain(&remote)
        .map(|it| format!("To {it}"))
        .collect();
    let table = Table::new("Divergence")
        .column("From")
        .column("Ready members");
    let table = titles
        .iter()
        .fold(table, |table, title| table.column(title));
    let table = table.rows(own.iter().map(|from| {
        let members: Vec<_> = rows.iter().filter(|row| region_of(row) == *from).collect();
        let ready = members
            .iter()
            .filter(|row| row.reachable && row.ready)
            .count();
        let tone = match ready {
            _ if ready == members.len() => Tone::Good,
            0 => Tone::Bad,
            _ => Tone::Warn,
        };
        html! {
            td { (from) }
            td { (badge(tone, format!("{ready} of {}", members.len()))) }
            @for to in own.iter().chain(&remote) { td { (cell(from, to)) } }
        }
    }));
    html! {
        p.muted {
            "The age of the oldest update in one region that another has not confirmed. "
            "The objective is " (duration(Duration::from_millis(objective))) "."
        }
        (table)
    }
}

fn member_table(page: &Page, rows: &[MemberRow]) -> Result<Html> {
    let table = Table::new("Members")
        .column("Region")
        .column("Member")
        .column("State")
        .number("Keys")
        .number("Partitions")
        .number("Recovering")
        .number("To hand off")
        .column("Cannot reach")
        .if_empty("There are no members yet.");
    table.paged(&page.params, "page", rows, |row| {
        let status = row.kind_status::<GeoStoreMemberStatus>();
        let status = status.as_ref();
        html! {
            td { (region_of(row)) }
            td.nowrap { (row.name) }
            td {
                @match (row.reachable, row.ready) {
                    (false, _) => (badge(Tone::Bad, "Unreachable")),
                    (true, false) => (badge(Tone::Warn, "Not ready")),
                    (true, true) => (badge(Tone::Good, "Ready")),
                }
            }
            (number_cell(status.map(|it| count(it.keys))))
            (number_cell(status.map(|it| count(it.owned_partitions))))
            (number_cell(status.map(|it| count(it.recovering_partitions))))
            (number_cell(status.map(|it| count(it.handoff_partitions))))
            td { @if let Some(status) = status { (status.unreachable.join(", ")) } }
        }
    })
}
