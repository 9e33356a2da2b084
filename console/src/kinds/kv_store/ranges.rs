//! The ranges, and the members that store and lead them.

use anyhow::Result;
use maud::{Html, html};
use quorate_operations::status::member_row::MemberRow;
use quorate_wire::kv_store::KvStoreMemberStatus;
use serde::Deserialize;

use crate::kinds::shared::data::preview;
use crate::kinds::shared::figures::{number_cell, problem_count};
use crate::kinds::shared::members::{self, Replies, role_badge};
use crate::page::Page;
use crate::widgets::format::{bytes, count};
use crate::widgets::{PAGE_SIZE, Paging, Table, Tone, badge, card, meter, notice, or_error, stats};

const MAP_LABEL_CHAR_WIDTH: usize = 8;
const MAP_CELL: usize = 18;

#[derive(Deserialize)]
struct RangeList {
    total: usize,
    ranges: Vec<Range>,
}

#[derive(Deserialize)]
struct Range {
    id: u64,
    start: String,
    end: String,
    generation: u64,
    leader: Option<String>,
    replicas: Vec<String>,
    bytes: Option<u64>,
}

pub(super) async fn render(page: &Page) -> Result<Html> {
    let rows = page.statuses().await;
    let members = html! { (placement(rows)) (member_table(page, rows)?) };
    Ok(html! {
        (members::warning(rows))
        (card("Ranges per member", members))
        (card("Ranges", or_error(ranges(page, rows).await)))
    })
}

fn placement(rows: &[MemberRow]) -> Html {
    let mut statuses = rows
        .iter()
        .filter_map(MemberRow::kind_status::<KvStoreMemberStatus>);
    let Some(placement) = statuses.find_map(|status| status.placement) else {
        let text = "The metadata group has no leader, so ranges do not split or move.";
        return notice(Tone::Warn, text);
    };
    stats([
        ("Ranges", html! { (count(placement.ranges)) }),
        (
            "Unavailable",
            problem_count(placement.unavailable_ranges, Tone::Bad),
        ),
        (
            "Under-replicated",
            problem_count(placement.under_replicated_ranges, Tone::Warn),
        ),
        ("Moving", problem_count(placement.moving_ranges, Tone::Info)),
    ])
}

fn member_table(page: &Page, rows: &[MemberRow]) -> Result<Html> {
    let status = MemberRow::kind_status::<KvStoreMemberStatus>;
    let most = rows.iter().filter_map(status).map(|it| it.ranges).max();
    let share = |ranges: u64, tone| {
        meter(
            ranges as f64 / most.unwrap_or(0) as f64,
            tone,
            count(ranges),
        )
    };
    let table = Table::new("Members")
        .column("Member")
        .column("Metadata group")
        .number("Lag")
        .column("Replicas")
        .column("Leads")
        .if_empty("There are no members yet.");
    table.paged(&page.params, "members", rows, |row| {
        html! {
            td.nowrap { (row.name) }
            td { (role_badge(row)) }
            (number_cell(row.lag.map(|lag| lag.to_string())))
            @if let Some(status) = status(row) {
                td { (share(status.ranges, Tone::Neutral)) }
                td { (share(status.leader_ranges, Tone::Info)) }
            } @else {
                td { "–" } td { "–" }
            }
        }
    })
}

async fn ranges(page: &Page, rows: &[MemberRow]) -> Result<Html> {
    let read = async |offset: usize| {
        let path = format!("/v1/ranges?offset={offset}&limit={PAGE_SIZE}");
        Replies::<RangeList>::read(page, async |member| {
            page.http("client").member(member).json(&path).await
        })
        .await
    };
    let mut replies = read(0).await?;
    let total = replies.values().map(|list| list.total).max().unwrap_or(0);
    let paging = Paging::new(&page.params, "page", total)?;
    if paging.range().start > 0 {
        replies = read(paging.range().start).await?;
    }
    let lists = replies.found.into_iter();
    let ranges = merge(
        lists
            .map(|(member, list)| (member.name, list.ranges))
            .collect(),
    );
    let is_up = |name: &String| rows.iter().any(|row| row.name == *name && row.reachable);
    let table = Table::new("Ranges")
        .column("Range")
        .column("From")
        .column("To")
        .number("Size")
        .column("Leader")
        .column("Replicas");
    let table = table.rows(ranges.iter().map(|range| {
        html! {
            td { (range.id) }
            td { (preview(range.start.as_bytes())) }
            td { (preview(range.end.as_bytes())) }
            (number_cell(range.bytes.map(bytes)))
            td.nowrap {
                @match &range.leader {
                    Some(leader) => (leader),
                    None => (badge(Tone::Bad, "No leader")),
                }
            }
            td { div.chips { @for name in &range.replicas {
                @if is_up(name) {
                    (badge(Tone::Neutral, name))
                } @else {
                    (badge(Tone::Bad, format!("{name} is down")))
                }
            } } }
        }
    }));
    Ok(html! { (map(&ranges, rows)) (table) (paging.links("Ranges")) })
}

/// The newest member's list. Each range comes from its leader, which alone is sure of its role.
fn merge(mut lists: Vec<(String, Vec<Range>)>) -> Vec<Range> {
    let generations = |ranges: &[Range]| ranges.iter().map(|it| it.generation).sum::<u64>();
    lists.sort_by_key(|(_, ranges)| generations(ranges));
    let responding: Vec<_> = lists.iter().map(|(member, _)| member.clone()).collect();
    let (_, mut merged) = lists.pop().expect("a member has responded");
    for (member, ranges) in lists {
        for range in ranges {
            let Some(known) = merged.iter_mut().find(|it| it.id == range.id) else {
                continue;
            };
            if range.leader.as_ref() == Some(&member) && range.generation >= known.generation {
                *known = range;
            } else {
                known.bytes = known.bytes.or(range.bytes);
            }
        }
    }
    for range in &mut merged {
        // Routing tables keep a dead leader until a request finds its successor.
        range.leader.take_if(|leader| !responding.contains(leader));
        // An idle range sends no heartbeats, so its leader does not notice a lost quorum.
        let replicas = range.replicas.iter();
        if 2 * replicas.filter(|it| responding.contains(it)).count() <= range.replicas.len() {
            range.leader = None;
        }
    }
    merged
}

/// A row for each member, and a column for each range in key order.
fn map(ranges: &[Range], rows: &[MemberRow]) -> Html {
    let longest = rows.iter().map(|row| row.name.len()).max().unwrap_or(0);
    let left = (longest + 1) * MAP_LABEL_CHAR_WIDTH;
    // A few ranges are drawn wider, so that they fill as much room as a whole page.
    let step = (PAGE_SIZE * MAP_CELL / ranges.len().max(1)).min(6 * MAP_CELL);
    let cell = |range: &Range, row: &MemberRow| match range.replicas.contains(&row.name) {
        false => None,
        true if !row.reachable => Some((Tone::Bad, "down")),
        true if range.leader.as_ref() == Some(&row.name) => Some((Tone::Info, "leader")),
        true => Some((Tone::Neutral, "follower")),
    };
    html! {
        div.scroll.graph tabindex="0" role="group" aria-label="Map of the ranges" {
            svg.diagram role="img" aria-label="The replicas of each range, as in the table below"
                width=(left + ranges.len() * step) height=(rows.len() * (MAP_CELL + 4)) {
                @for (line, row) in rows.iter().enumerate() {
                    @let y = line * (MAP_CELL + 4) + 2;
                    text x="0" y=(y + MAP_CELL - 4) { (row.name) }
                    @for (column, range) in ranges.iter().enumerate() {
                        @if let Some((tone, role)) = cell(range, row) {
                            rect class={ "replica " (role) " " (tone.class()) } rx="2"
                                x=(left + column * step) y=(y) width=(step - 4) height=(MAP_CELL) {
                                title { "Range " (range.id) ": " (role) }
                            }
                        }
                    }
                }
            }
        }
        p.muted { "Each column is a range, in key order. A solid cell is its leader, and an outlined one a follower." }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(id: u64, leader: &str, bytes: Option<u64>) -> Range {
        Range {
            id,
            start: String::new(),
            end: String::new(),
            generation: 1,
            leader: Some(leader.into()),
            replicas: vec!["a".into(), "b".into(), "dead".into()],
            bytes,
        }
    }

    #[test]
    fn a_range_is_described_by_its_leader_and_a_dead_leader_is_dropped() {
        let merged = merge(vec![
            (
                "a".into(),
                vec![range(1, "a", Some(5)), range(2, "dead", Some(7))],
            ),
            (
                "b".into(),
                vec![range(1, "dead", None), range(2, "dead", None)],
            ),
        ]);
        let shown = merged.iter().map(|it| (it.leader.as_deref(), it.bytes));
        assert!(shown.eq([(Some("a"), Some(5)), (None, Some(7))]));
    }

    #[test]
    fn a_range_without_a_quorum_has_no_leader() {
        let merged = merge(vec![("a".into(), vec![range(1, "a", None)])]);
        assert_eq!(merged[0].leader, None);
    }
}
