//! The job's state, and its plan with the rate, busy time, state size and watermark of each node.

use anyhow::Result;
use jiff::Timestamp;
use maud::{Html, html};
use quorate_kind_clients::redactor::Redactor;
use quorate_operations::status::member_row::MemberRow;
use quorate_wire::stream_processor::{JobPhase, JobStatus, StreamProcessorMemberStatus};

use super::report::{self, PlanNode, Report};
use crate::kinds::shared::figures::{number_cell, problem_count};
use crate::kinds::shared::graph::{self, Node};
use crate::kinds::shared::members::Replies;
use crate::page::Page;
use crate::widgets::format::{bytes, count, rate};
use crate::widgets::{Table, Tone, badge, card, empty, meter, notice, stats, text_block};

/// All nodes of a member share one thread, so a node above this share is its bottleneck.
const HIGH_BUSY_RATIO: f64 = 0.5;

pub(super) async fn render(page: &Page) -> Result<Html> {
    let (rows, redactor) = (page.statuses().await, page.redactor().await);
    let reports = report::read(page).await?;
    let statuses = rows
        .iter()
        .filter_map(MemberRow::kind_status::<StreamProcessorMemberStatus>);
    // A deposed coordinator may still report.
    let job = statuses
        .filter_map(|status| status.job)
        .max_by_key(|job| job.attempt);
    let job = match job {
        Some(job) => job_summary(&job, &redactor),
        None => notice(
            Tone::Bad,
            "No coordinator responds, so no checkpoint completes.",
        ),
    };
    Ok(html! {
        (reports.warning())
        (card("Job", job))
        (card("Plan", plan(page, &reports, &redactor)?))
        (card("Members", member_table(page, rows, &reports)?))
    })
}

/// In UTC. A watermark is event time, so its age may mean nothing.
fn watermark(unix_ms: Option<i64>) -> Option<String> {
    let time = Timestamp::from_millisecond(unix_ms?).ok()?;
    Some(time.strftime("%F %T").to_string())
}

fn busy(ratio: f64) -> String {
    format!("{:.0}%", ratio * 100.0)
}

fn state_size(node: &PlanNode) -> Option<String> {
    let sign = if node.state_estimated { "≈" } else { "" };
    Some(format!("{sign}{}", bytes(node.state_bytes?)))
}

fn node_tone(node: &PlanNode) -> Tone {
    if node.busy_ratio.is_some_and(|it| it > HIGH_BUSY_RATIO) {
        Tone::Warn
    } else if node.stateful {
        Tone::Info
    } else {
        Tone::Neutral
    }
}

fn job_summary(job: &JobStatus, redactor: &Redactor) -> Html {
    let tone = match job.phase {
        JobPhase::Running | JobPhase::Finished => Tone::Good,
        JobPhase::Pending | JobPhase::Restoring => Tone::Warn,
        JobPhase::Paused | JobPhase::Stopped => Tone::Bad,
    };
    let summary = stats([
        ("Phase", badge(tone, format!("{:?}", job.phase))),
        ("Attempt", html! { (count(job.attempt)) }),
        ("Unread records", html! { (count(job.lag_records)) }),
        ("Late records", problem_count(job.late_records, Tone::Warn)),
        (
            "Undecodable records",
            problem_count(job.undecodable_records, Tone::Warn),
        ),
    ]);
    html! {
        @for problem in &job.problems {
            (notice(Tone::Warn, format!("{}: {}", problem.code, redactor.text(&problem.message))))
        }
        (summary)
        p {
            @match watermark(job.watermark_ms) {
                Some(time) => { "The watermark is " (time) " UTC." },
                None => "There is no watermark.",
            }
            @if let Some(partition) = &job.watermark_held_by {
                " The partition " span.mono { (partition) } " holds it back."
            }
        }
    }
}

fn plan(page: &Page, reports: &Replies<Report>, redactor: &Redactor) -> Result<Html> {
    let Some(first) = reports.values().find(|report| !report.nodes.is_empty()) else {
        return Ok(empty("The members have no script yet."));
    };
    let nodes = report::merge(reports.values().map(|report| &report.nodes[..]));
    let index_of = |id: &String| nodes.iter().position(|node| node.id == *id);
    let drawn = nodes.iter().map(|node| Node {
        title: node.id.clone(),
        lines: Vec::from_iter(
            [format!("{} rows/s", rate(node.rows_per_second))]
                .into_iter()
                .chain(node.busy_ratio.map(|it| busy(it) + " busy"))
                .chain(state_size(node).map(|it| it + " of state")),
        ),
        tone: node_tone(node),
        href: None,
        inputs: node.inputs.iter().filter_map(index_of).collect(),
    });
    let table = Table::new("Nodes")
        .column("Node")
        .column("Reads from")
        .number("Rows/s")
        .number("Rows in this attempt")
        .number("Watermark (UTC)")
        .column("Busy")
        .number("State");
    let table = table.paged(&page.params, "page", &nodes, |node| {
        html! {
            td { span.mono { (node.id) } @if node.stateful { " " (badge(Tone::Info, "Stateful")) } }
            td.mono { (node.inputs.join(", ")) }
            td.num { (rate(node.rows_per_second)) }
            td.num { (count(node.rows)) }
            (number_cell(watermark(node.watermark_ms)))
            td { (node.busy_ratio.map_or(html! { "–" }, |it| meter(it, node_tone(node), busy(it)))) }
            (number_cell(state_size(node)))
        }
    })?;
    Ok(html! {
        (graph::draw("Graph of the plan", &Vec::from_iter(drawn)))
        p.muted {
            "Busy is a node's share of the last five seconds on its busiest member. "
            "State is its size at the last checkpoint."
        }
        (table)
        details {
            summary { "What each node computes" }
            (text_block("Explanation", redactor.text(&first.explanation)))
        }
    })
}

fn member_table(page: &Page, rows: &[MemberRow], reports: &Replies<Report>) -> Result<Html> {
    let table = Table::new("Members")
        .column("Member")
        .column("State")
        .number("Key groups")
        .number("Standby key groups");
    table.paged(&page.params, "members", rows, |row| {
        let status = row.kind_status::<StreamProcessorMemberStatus>();
        let status = status.as_ref();
        let report = reports.found.iter().find(|(member, _)| member.name == row.name);
        html! {
            td {
                (row.name)
                @if status.is_some_and(|it| it.job.is_some()) { " " (badge(Tone::Info, "Coordinator")) }
            }
            td {
                @match report {
                    None => (badge(Tone::Bad, "Unreachable")),
                    Some((_, report)) if report.backpressured => (badge(Tone::Warn, "Backpressured")),
                    Some(_) if row.ready => (badge(Tone::Good, "Ready")),
                    Some(_) => (badge(Tone::Warn, "Not ready")),
                }
            }
            (number_cell(status.map(|it| count(it.key_groups))))
            (number_cell(status.map(|it| count(it.standby_key_groups))))
        }
    })
}
