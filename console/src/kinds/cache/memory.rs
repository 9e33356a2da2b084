//! The memory use and hit ratio of each member.

use anyhow::Result;
use maud::{Html, html};
use quorate_operations::status::member_row::MemberRow;
use quorate_wire::cache::CacheMemberStatus;

use super::keyspace::is_standalone;
use crate::kinds::shared::figures::number_cell;
use crate::kinds::shared::members::role_badge;
use crate::page::Page;
use crate::widgets::format::{bytes, count};
use crate::widgets::{Table, Tone, badge, meter};

/// Evictions are near above this share of the limit.
const NEARLY_FULL: f64 = 0.9;

pub(super) fn render(page: &Page, rows: &[MemberRow]) -> Result<Html> {
    let table = Table::new("Memory")
        .column("Member")
        .column("Role")
        .column("Memory, with overhead")
        .number("Keys")
        .number("Hit ratio")
        .number("Evicted")
        .number("Clients")
        .if_empty("There are no members yet.");
    table.paged(&page.params, "members", rows, |row| {
        let status = row.kind_status::<CacheMemberStatus>();
        let status = status.as_ref();
        let hit_percent = status.and_then(CacheMemberStatus::hit_percent);
        html! {
            td.nowrap { (row.name) }
            td {
                @if row.ready && row.reachable && is_standalone(page) { (badge(Tone::Neutral, "Standalone")) }
                @else { (role_badge(row)) }
            }
            td { (status.map_or(html! { "–" }, usage)) }
            (number_cell(status.map(|it| count(it.keys))))
            (number_cell(hit_percent.map(|percent| format!("{percent}%"))))
            (number_cell(status.map(|it| count(it.evicted))))
            (number_cell(status.map(|it| count(it.clients))))
        }
    })
}

fn usage(status: &CacheMemberStatus) -> Html {
    let ratio = status.used_bytes as f64 / status.budget_bytes as f64;
    let tone = if ratio > NEARLY_FULL {
        Tone::Warn
    } else {
        Tone::Info
    };
    let text = format!(
        "{} of {}",
        bytes(status.used_bytes),
        bytes(status.budget_bytes)
    );
    meter(ratio, tone, text)
}
