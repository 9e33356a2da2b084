//! The topics, and one topic's partitions with their leaders and ISR.

use anyhow::Result;
use maud::{Html, html};

use super::api::{self, Partition, Topic, TopicSummary};
use crate::kinds::shared::figures::{number_cell, problem_count};
use crate::page::Page;
use crate::params::link;
use crate::widgets::format::count;
use crate::widgets::{Paging, Table, Tone, badge, card, facts, filter_form, stats, text_field};

pub(super) async fn render(page: &Page) -> Result<Html> {
    match page.params.get("topic") {
        Some(name) => partitions(page, name).await,
        None => list(page).await,
    }
}

async fn list(page: &Page) -> Result<Html> {
    let mut topics = api::topics(page).await?;
    let sum = |field: fn(&TopicSummary) -> usize| topics.iter().map(field).sum::<usize>() as u64;
    let summary = stats([
        ("Topics", html! { (count(topics.len())) }),
        ("Partitions", html! { (count(sum(|it| it.partitions))) }),
        (
            "Under-replicated",
            problem_count(sum(|it| it.lagging), Tone::Warn),
        ),
        (
            "Without a leader",
            problem_count(sum(|it| it.leaderless), Tone::Bad),
        ),
    ]);
    let filter = page.params.get("name");
    topics.retain(|topic| filter.is_none_or(|part| topic.name.contains(part)));
    let table = Table::new("Topics")
        .column("Topic")
        .column("State")
        .number("Partitions")
        .number("Target replicas")
        .if_empty(filter.map_or("There are no topics.", |_| "No topic matches."));
    let table = table.paged(&page.params, "page", &topics, |topic| {
        html! {
            td { a.mono href=(link(&[("topic", &topic.name)])) { (topic.name) } }
            td {
                @match (topic.leaderless, topic.lagging) {
                    (0, 0) => (badge(Tone::Good, "In sync")),
                    (0, lagging) => (badge(Tone::Warn, format!("{} under-replicated", count(lagging)))),
                    (offline, _) => (badge(Tone::Bad, format!("{} without a leader", count(offline)))),
                }
            }
            td.num { (count(topic.partitions)) }
            td.num { (topic.replicas) }
        }
    })?;
    let form = filter_form("Filter", text_field("Name contains", "name", filter));
    Ok(card("Topics", html! { (summary) (form) (table) }))
}

async fn partitions(page: &Page, name: &str) -> Result<Html> {
    let mut topic = Topic::read(page, name).await?;
    let has_problem = |it: &Partition| it.leader.is_none() || it.in_sync.len() < it.replicas.len();
    let all = 0..topic.partitions.len();
    let problems: Vec<_> = all
        .clone()
        .filter(|it| has_problem(&topic.partitions[*it]))
        .collect();
    let (problem_total, shows_problems) = (problems.len(), page.params.get("problems").is_some());
    let indexes = if shows_problems {
        problems
    } else {
        all.collect()
    };
    let paging = Paging::new(&page.params, "page", indexes.len())?;
    let shown = &indexes[paging.range()];
    topic.complete_offsets(page, shown.iter().copied()).await;

    let table = Table::new("Partitions")
        .column("Partition")
        .column("Leader")
        .column("Replicas")
        .column("ISR")
        .number("First offset")
        .number("Next offset")
        .column("Records")
        .if_empty("Every partition has a leader and all its replicas in sync.");
    let rows = shown.iter().map(|index| {
        let records = [("topic", name), ("partition", &index.to_string())];
        partition_row(
            *index,
            &topic.partitions[*index],
            page.tab_link("records", &records),
        )
    });
    let settings = topic.settings.iter();
    let content = html! {
        p.toolbar {
            a href="?" { "All topics" }
            @if shows_problems {
                a href=(link(&[("topic", name)])) { "All partitions" }
            } @else if problem_total > 0 {
                a href=(link(&[("topic", name), ("problems", "only")])) {
                    "Only the " (count(problem_total)) " with a problem"
                }
            }
        }
        @if !topic.settings.is_empty() {
            (facts(settings.map(|(name, value)| (name.as_str(), html! { (value) }))))
        }
        (table.rows(rows))
        (paging.links("Partitions"))
    };
    Ok(card(&format!("Partitions of {name}"), content))
}

fn partition_row(index: usize, partition: &Partition, records: String) -> Html {
    let list = |brokers: &[i32]| match brokers {
        [] => "None".to_owned(),
        [only] => format!("Broker {only}"),
        _ => format!(
            "Brokers {}",
            Vec::from_iter(brokers.iter().map(i32::to_string)).join(", ")
        ),
    };
    let mut out_of_sync = partition.replicas.clone();
    out_of_sync.retain(|broker| !partition.in_sync.contains(broker));
    html! {
        td { (index) }
        td.nowrap {
            @match partition.leader {
                Some(leader) => { "Broker " (leader) },
                None => (badge(Tone::Bad, "No leader")),
            }
        }
        td { (list(&partition.replicas)) }
        td {
            (list(&partition.in_sync))
            @if !out_of_sync.is_empty() {
                " " (badge(Tone::Warn, format!("without {}", list(&out_of_sync))))
            }
        }
        (number_cell(partition.start.map(count)))
        (number_cell(partition.end.map(count)))
        td { a href=(records) aria-label={ "Browse partition " (index) } { "Browse" } }
    }
}
