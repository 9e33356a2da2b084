//! The consumer groups, and their lag in each partition.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, Result};
use futures::{StreamExt, stream};
use maud::{Html, html};
use quorate_net_client::http::escape;
use quorate_resource_client::Member;
use serde::Deserialize;

use super::api::{self, Topic};
use super::reset;
use crate::kinds::shared::figures::number_cell;
use crate::kinds::shared::members::Replies;
use crate::page::Page;
use crate::params::link;
use crate::widgets::format::count;
use crate::widgets::{Paging, Table, Tone, badge, card, filter_form, meter, stats, text_field};

const MAX_CONCURRENT_READS: usize = 4;

#[derive(Deserialize)]
struct Groups {
    groups: Vec<Group>,
}

#[derive(Deserialize)]
struct Group {
    name: String,
    state: String,
    members: usize,
    /// Only in the response for one group.
    #[serde(default)]
    partitions: Vec<Position>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Position {
    topic: String,
    partition: usize,
    next: Option<i64>,
    end: Option<i64>,
    read_by: Option<String>,
}

impl Position {
    fn lag(&self) -> Option<i64> {
        Some((self.end? - self.next?).max(0))
    }
}

impl Group {
    /// The total. It is a lower bound if a partition's end is unknown, or if a partition that has
    /// had records has no committed offset.
    fn lag(&self) -> String {
        let lags = self.partitions.iter().filter_map(Position::lag);
        let is_known = |it: &Position| it.lag().is_some() || it.end == Some(0);
        match (self.partitions.iter().all(is_known), lags.sum::<i64>()) {
            (true, lag) => count(lag),
            (false, 0) => "unknown".into(),
            (false, lag) => format!("at least {}", count(lag)),
        }
    }

    fn state_badge(&self) -> Html {
        let tone = match self.state.as_str() {
            "Stable" => Tone::Good,
            "Empty" | "Dead" => Tone::Neutral,
            _ => Tone::Warn,
        };
        badge(tone, &self.state)
    }
}

pub(super) async fn render(page: &Page) -> Result<Html> {
    page.refresh_every(Duration::from_secs(2));
    // Each broker lists the groups that it coordinates.
    let lists = Replies::<Groups>::read(page, async |it| api::get(page, Some(it), "/groups").await);
    let lists = lists.await?;
    let mut coordinators = BTreeMap::new();
    for (broker, list) in &lists.found {
        coordinators.extend(list.groups.iter().map(|it| (it.name.as_str(), broker)));
    }
    let content = match page.params.get("group") {
        Some(name) => {
            let coordinator = coordinators.get(name);
            let coordinator = coordinator
                .with_context(|| format!("no broker that responds coordinates a group {name}"))?;
            let mut group = read(page, name, coordinator).await?;
            complete_offsets(page, std::slice::from_mut(&mut group)).await;
            group.partitions.sort_by_key(|it| Reverse(it.lag()));
            details(page, &group)?
        }
        None => list(page, Vec::from_iter(coordinators)).await?,
    };
    Ok(html! { (lists.warning()) (content) })
}

async fn read(page: &Page, name: &str, coordinator: &Member) -> Result<Group> {
    api::get(
        page,
        Some(coordinator),
        &format!("/groups/{}", escape(name)),
    )
    .await
}

/// Adds the end offsets of the partitions of which the coordinator has no replica.
async fn complete_offsets(page: &Page, groups: &mut [Group]) {
    let positions = groups.iter_mut().flat_map(|group| &mut group.partitions);
    let mut by_topic = BTreeMap::<String, Vec<&mut Position>>::new();
    for position in positions.filter(|position| position.end.is_none()) {
        by_topic
            .entry(position.topic.clone())
            .or_default()
            .push(position);
    }
    let complete = async |(name, positions): (String, Vec<&mut Position>)| {
        // The topic may have been deleted.
        let Ok(mut topic) = Topic::read(page, &name).await else {
            return;
        };
        topic
            .complete_offsets(page, positions.iter().map(|it| it.partition))
            .await;
        for position in positions {
            position.end = topic
                .partitions
                .get(position.partition)
                .and_then(|it| it.end);
        }
    };
    stream::iter(by_topic)
        .for_each_concurrent(MAX_CONCURRENT_READS, complete)
        .await;
}

async fn list(page: &Page, mut coordinators: Vec<(&str, &Member)>) -> Result<Html> {
    let filter = page.params.get("name");
    coordinators.retain(|(name, _)| filter.is_none_or(|part| name.contains(part)));
    let paging = Paging::new(&page.params, "page", coordinators.len())?;
    let reads = coordinators[paging.range()].iter();
    let reads = stream::iter(reads.map(|(name, coordinator)| read(page, name, coordinator)));
    let groups: Vec<_> = reads.buffered(MAX_CONCURRENT_READS).collect().await;
    let mut groups = groups.into_iter().collect::<Result<Vec<_>>>()?;
    complete_offsets(page, &mut groups).await;
    let table = Table::new("Consumer groups")
        .column("Group")
        .column("State")
        .number("Members")
        .number("Topics")
        .number("Lag")
        .if_empty(filter.map_or("There are no consumer groups.", |_| "No group matches."));
    let rows = groups.iter().map(|group| {
        let topics: BTreeSet<_> = group.partitions.iter().map(|it| &it.topic).collect();
        html! {
            td { a.mono href=(link(&[("group", &group.name)])) { (group.name) } }
            td { (group.state_badge()) }
            td.num { (count(group.members)) }
            td.num { (count(topics.len())) }
            td.num { (group.lag()) }
        }
    });
    let content = html! {
        (filter_form("Filter", text_field("Name contains", "name", filter)))
        (table.rows(rows))
        (paging.links("Consumer groups"))
    };
    Ok(card("Consumer groups", content))
}

fn details(page: &Page, group: &Group) -> Result<Html> {
    let highest = group
        .partitions
        .iter()
        .filter_map(Position::lag)
        .max()
        .unwrap_or(0);
    let table = Table::new("Lag")
        .column("Topic")
        .number("Partition")
        .number("Committed offset")
        .number("End offset")
        .column("Lag")
        .column("Consumer")
        .if_empty("The group has no assignment and no committed offset.");
    let table = table.paged(&page.params, "page", &group.partitions, |position| {
        let partition = position.partition.to_string();
        let from = position.next.map(|offset| offset.to_string()).unwrap_or_default();
        let unread = [("topic", &*position.topic), ("partition", &partition), ("from", &from)];
        html! {
            td { a.mono href=(page.tab_link("records", &unread)) { (position.topic) } }
            td.num { (partition) }
            (number_cell(position.next.map(count)))
            (number_cell(position.end.map(count)))
            td {
                @match position.lag() {
                    Some(lag) => (meter(lag as f64 / highest as f64, Tone::Warn, count(lag))),
                    None => "–",
                }
            }
            td { @if let Some(consumer) = &position.read_by { (consumer) } @else { span.muted { "none" } } }
        }
    })?;
    let summary = stats([
        ("State", group.state_badge()),
        ("Members", html! { (count(group.members)) }),
        ("Lag", html! { (group.lag()) }),
    ]);
    let content = html! {
        p { a href="?" { "All groups" } }
        (summary)
        (reset::form(page, &group.name))
        (table)
    };
    Ok(card(&format!("Group {}", group.name), content))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_without_a_committed_offset_has_an_unknown_lag() {
        let lag = |offsets: &[(Option<i64>, i64)]| {
            let positions = offsets.iter().map(|(next, end)| Position {
                topic: "orders".into(),
                partition: 0,
                next: *next,
                end: Some(*end),
                read_by: None,
            });
            let group = Group {
                name: "billing".into(),
                state: "Stable".into(),
                members: 1,
                partitions: positions.collect(),
            };
            group.lag()
        };
        assert_eq!(lag(&[(None, 9)]), "unknown");
        assert_eq!(lag(&[(None, 9), (Some(2), 5)]), "at least 3");
        assert_eq!(lag(&[(None, 0), (Some(2), 5)]), "3");
    }
}
