//! The Raft group: who leads, and how far each member's log has got.

use anyhow::Result;
use maud::{Html, html};
use quorate_operations::status::member_row::MemberRow;
use quorate_wire::{GroupStatus, Role, Suffrage};

use crate::kinds::shared::figures::number_cell;
use crate::kinds::shared::graph::{self, Node};
use crate::kinds::shared::members::{self, role, role_badge};
use crate::page::Page;
use crate::widgets::format::count;
use crate::widgets::{Table, Tone, badge, card, stats};

pub(super) async fn render(page: &Page) -> Result<Html> {
    let rows = page.statuses().await;
    let groups = || rows.iter().filter_map(MemberRow::group);
    let term = groups().map(|group| group.term).max();
    // A deposed leader may not know it yet.
    let is_leader = |group: &GroupStatus| group.role == Role::Leader && Some(group.term) == term;
    let leader = rows
        .iter()
        .position(|row| row.group().is_some_and(is_leader));
    let number = |value: Option<u64>| html! { (value.map_or("–".into(), count)) };
    let leader_name = match leader {
        Some(leader) => html! { (rows[leader].name) },
        None => badge(Tone::Bad, "No leader"),
    };
    let summary = stats([
        ("Leader", leader_name),
        ("Term", number(term)),
        ("Commit index", number(groups().map(|it| it.commit).max())),
        ("Voters that respond", voters(rows)),
    ]);
    let nodes = rows.iter().enumerate().map(|(index, row)| {
        let (tone, role) = role(row);
        let lag = row.lag.filter(|_| Some(index) != leader);
        Node {
            title: row.name.clone(),
            lines: Vec::from_iter(
                [role.to_owned()]
                    .into_iter()
                    .chain(lag.map(|lag| format!("{lag} behind"))),
            ),
            tone,
            href: None,
            inputs: Vec::from_iter(leader.filter(|leader| *leader != index)),
        }
    });
    let diagram = graph::draw("The leader and its followers", &Vec::from_iter(nodes));
    Ok(html! {
        (members::warning(rows))
        (card("Raft group", html! { (summary) (diagram) }))
        (card("Log positions", logs(rows)))
    })
}

/// How many voters of the newest configuration respond, and how many must.
fn voters(rows: &[MemberRow]) -> Html {
    let groups = rows.iter().filter_map(MemberRow::group);
    let Some(group) = groups.max_by_key(|group| (group.term, group.configuration.index)) else {
        return html! { "none" };
    };
    let members = group.configuration.members.iter();
    let voters: Vec<_> = members
        .filter(|it| it.suffrage != Suffrage::Learner)
        .collect();
    // A member that has lost its disk keeps its name, but is no longer that voter.
    let statuses = rows.iter().filter_map(|row| row.status.as_ref());
    let present = statuses.filter(|status| voters.iter().any(|it| it.id == status.incarnation));
    html! {
        (present.count()) " of " (voters.len())
        @if !group.configuration.joint { span.muted { ", " (voters.len() / 2 + 1) " needed" } }
    }
}

fn logs(rows: &[MemberRow]) -> Html {
    let table = Table::new("Log positions")
        .column("Member")
        .column("Role")
        .number("Term")
        .number("Last index")
        .number("Committed")
        .number("Applied")
        .number("Lag")
        .if_empty("There are no members yet.");
    table.rows(rows.iter().map(|row| {
        let cell = |field: fn(&GroupStatus) -> u64| number_cell(row.group().map(field).map(count));
        html! {
            td.nowrap { (row.name) }
            td { (role_badge(row)) }
            (cell(|group| group.term))
            (cell(|group| group.last))
            (cell(|group| group.commit))
            (cell(|group| group.applied))
            (number_cell(row.lag.map(|lag| lag.to_string())))
        }
    }))
}
