//! The most requested keys of all members.

use std::cmp::Reverse;

use anyhow::Result;
use maud::{Html, html};
use serde::Deserialize;

use crate::kinds::shared::data::{Base64, expandable};
use crate::kinds::shared::members::Replies;
use crate::page::Page;
use crate::widgets::format::count;
use crate::widgets::{PAGE_SIZE, Table, Tone, card, meter};

#[derive(Deserialize)]
struct HotKeys {
    keys: Vec<HotKey>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct HotKey {
    key: Base64,
    reads_per_second: u64,
    writes_per_second: u64,
}

impl HotKey {
    fn rate(&self) -> u64 {
        self.reads_per_second + self.writes_per_second
    }
}

pub(super) async fn render(page: &Page) -> Result<Html> {
    let path = format!("/hot-keys?count={PAGE_SIZE}");
    let replies = Replies::<HotKeys>::read(page, async |it| super::get(page, it, &path).await);
    let replies = replies.await?;
    let mut keys = Vec::new();
    for (member, reply) in &replies.found {
        keys.extend(reply.keys.iter().map(|key| (&member.name, key)));
    }
    keys.sort_by_key(|(_, key)| Reverse(key.rate()));
    keys.truncate(PAGE_SIZE);
    let highest = keys.first().map_or(0, |(_, key)| key.rate());
    let table = Table::new("Hot keys")
        .column("Key")
        .column("Member")
        .column("Requests/s")
        .number("Reads/s")
        .number("Writes/s")
        .if_empty("No key is hot now.");
    let rows = keys.iter().map(|(member, key)| {
        html! {
            td { (expandable("Key", &key.key.0)) }
            td.nowrap { (member) }
            td { (meter(key.rate() as f64 / highest as f64, Tone::Info, count(key.rate()))) }
            td.num { (count(key.reads_per_second)) }
            td.num { (count(key.writes_per_second)) }
        }
    });
    let content = html! {
        p.muted { "Members sample their requests, so a key appears from a few hundred requests per second." }
        (table.rows(rows))
    };
    Ok(html! { (replies.warning()) (card("Hot keys", content)) })
}
