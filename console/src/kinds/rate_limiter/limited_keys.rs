//! The keys with the most requests over their limit, on all members together.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use anyhow::Result;
use maud::{Html, html};
use quorate_kind_clients::rate_limiter::admin_token;
use serde::Deserialize;

use crate::kinds::shared::data::preview;
use crate::kinds::shared::members::Replies;
use crate::page::Page;
use crate::widgets::format::count;
use crate::widgets::{Table, Tone, card, meter};

#[derive(Deserialize)]
struct LimitedKeys {
    keys: Vec<LimitedKey>,
}

#[derive(Deserialize)]
struct LimitedKey {
    rule: String,
    descriptor: BTreeMap<String, String>,
    refused: u64,
}

pub(super) async fn render(page: &Page) -> Result<Html> {
    let token = page.cached("rate-limiter/admin-token", admin_token(page.access()));
    let token = token.await?;
    let replies = Replies::<LimitedKeys>::read(page, async |member| {
        page.http("client")
            .bearer(&token)
            .member(member)
            .json("/api/v1/limited-keys")
            .await
    });
    let replies = replies.await?;
    let mut totals = BTreeMap::<_, u64>::new();
    for key in replies.values().flat_map(|reply| &reply.keys) {
        *totals.entry((&key.rule, &key.descriptor)).or_default() += key.refused;
    }
    let mut keys = Vec::from_iter(totals);
    keys.sort_by_key(|(_, refused)| Reverse(*refused));
    let highest = keys.first().map_or(0, |(_, refused)| *refused);
    let table = Table::new("Limited keys")
        .column("Key")
        .column("Rule")
        .column("Requests over the limit")
        .if_empty("No request was over a limit recently.");
    let table = table.paged(
        &page.params,
        "page",
        &keys,
        |((rule, descriptor), refused)| {
            html! {
                td {
                    @for (name, value) in descriptor.iter() {
                        div { span.muted { (name) } " " (preview(value.as_bytes())) }
                    }
                    @if descriptor.is_empty() { span.muted { "all requests" } }
                }
                td { (rule) }
                td { (meter(*refused as f64 / highest as f64, Tone::Warn, count(refused))) }
            }
        },
    )?;
    let content = html! {
        p.muted { "The last one to two minutes. Under heavy load, the counts are estimates." }
        (table)
    };
    Ok(html! { (replies.warning()) (card("Most limited keys", content)) })
}
