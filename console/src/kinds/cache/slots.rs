//! The cluster map: which shard owns which hash slots, and its primary and replicas.

use anyhow::Result;
use maud::{Html, html};
use quorate_operations::status::member_row::{Lag, MemberRow};
use serde::Deserialize;

use super::keyspace::is_standalone;
use crate::kinds::shared::members::Replies;
use crate::page::Page;
use crate::widgets::format::{bytes, count, counted};
use crate::widgets::{Table, Tone, badge, empty, notice};

const SLOTS: u32 = 16_384;
const COLOURS: usize = 8;
const MAX_LISTED_RANGES: usize = 4;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ClusterMap {
    version: u64,
    misplaced_slots: u32,
    shards: Vec<Shard>,
}

#[derive(Deserialize)]
struct Shard {
    /// The first and the last slot of each range.
    slots: Vec<[u32; 2]>,
    primary: Option<String>,
    members: Vec<ShardMember>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ShardMember {
    name: String,
    in_sync: bool,
}

pub(super) async fn render(page: &Page, rows: &[MemberRow]) -> Result<Html> {
    if is_standalone(page) {
        let text =
            "A standalone Cache has no slots. With mode: Cluster, shards divide 16,384 slots.";
        return Ok(empty(text));
    }
    let maps = Replies::<ClusterMap>::read(page, async |member| {
        super::get(page, member, "/cluster").await
    });
    let maps = maps.await?;
    let map = maps.values().max_by_key(|map| map.version);
    let map = map.expect("a member has responded");
    let shards: Vec<_> = map.shards.iter().enumerate().collect();
    let table = Table::new("Shards")
        .column("Shard")
        .number("Slots")
        .column("Ranges")
        .column("Primary")
        .column("Replicas")
        .if_empty("The slots are not assigned yet.");
    let table = table.paged(&page.params, "shards", &shards, |(index, shard)| {
        shard_row(*index, shard, rows)
    })?;
    Ok(html! {
        @if map.misplaced_slots > 0 {
            (notice(Tone::Info, format!("Resharding: {} still to move.", counted(map.misplaced_slots, "slot"))))
        }
        (strip(&map.shards))
        (table)
    })
}

fn colour(shard: usize) -> String {
    format!("series-{}", shard % COLOURS)
}

fn strip(shards: &[Shard]) -> Html {
    html! {
        svg.diagram.slots viewBox={ "0 0 " (SLOTS) " 1" } preserveAspectRatio="none"
            role="img" aria-label="The slots of each shard, as in the table below" {
            @for (index, shard) in shards.iter().enumerate() {
                @let ranges = shard.slots.iter().map(|[first, last]| format!("M{first} 0H{}V1H{first}z", last + 1));
                path class={ "fill " (colour(index)) } d=(String::from_iter(ranges)) {
                    title { "Shard " (index) }
                }
            }
        }
        div.axis.muted aria-hidden="true" { span { "0" } span { (count(SLOTS - 1)) } }
    }
}

fn shard_row(index: usize, shard: &Shard, rows: &[MemberRow]) -> Html {
    let slots: u32 = shard
        .slots
        .iter()
        .map(|[first, last]| last - first + 1)
        .sum();
    let (listed, rest) = shard
        .slots
        .split_at(shard.slots.len().min(MAX_LISTED_RANGES));
    let listed = listed.iter().map(|[first, last]| format!("{first}–{last}"));
    let row_of = |name: &str| rows.iter().find(|row| row.name == name && row.reachable);
    let replica = |member: &ShardMember| match (row_of(&member.name), &member.name) {
        (None, name) => badge(Tone::Bad, format!("{name} is down")),
        (Some(_), name) if !member.in_sync => badge(Tone::Warn, format!("{name} is not in sync")),
        (Some(row), name) => match row.lag {
            Some(Lag::Bytes(lag @ 1..)) => {
                badge(Tone::Good, format!("{name}, {} behind", bytes(lag)))
            }
            _ => badge(Tone::Good, format!("{name} is in sync")),
        },
    };
    let replicas = shard.members.iter();
    let replicas = replicas.filter(|member| shard.primary.as_ref() != Some(&member.name));
    html! {
        td.nowrap { span class={ "swatch " (colour(index)) } {} " " (index) }
        td.num { (count(slots)) }
        td {
            (Vec::from_iter(listed).join(", "))
            @if !rest.is_empty() { " and " (rest.len()) " more" }
        }
        td.nowrap {
            @match &shard.primary {
                Some(name) if row_of(name).is_some() => (name),
                Some(name) => (badge(Tone::Bad, format!("{name} is down"))),
                None => (badge(Tone::Bad, "No primary")),
            }
        }
        td { div.chips { @for member in replicas { (replica(member)) } } }
    }
}
