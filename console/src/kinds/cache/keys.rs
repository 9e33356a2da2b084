//! The key browser. It scans one primary after the other, and reads no value until a key is opened.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use maud::{Html, html};
use quorate_resource_client::Member;

use super::keyspace::{KeyInfo, Keyspace, primaries};
use super::value;
use crate::kinds::shared::data::{block, preview};
use crate::kinds::shared::figures::number_cell;
use crate::kinds::shared::key_browser::bytes_parameter;
use crate::kinds::shared::members;
use crate::page::Page;
use crate::widgets::format::{bytes, counted, duration};
use crate::widgets::{
    PAGE_SIZE, Table, Tone, badge, card, empty, facts, filter_form, or_error, pager, select_field,
    text_field,
};

const TYPES: [&str; 6] = ["string", "hash", "list", "set", "zset", "stream"];
const DATABASES: u8 = 16;
/// Together these bound a search for a rare pattern to about 100,000 keys a page.
const MAX_SCANS: usize = 32;
const MAX_SCAN_COUNT: usize = 64 * PAGE_SIZE;

#[derive(Default)]
struct KeyPage {
    keys: Vec<KeyInfo>,
    /// The member and the cursor at which the scan continues.
    next: Option<(String, u64)>,
}

pub(super) async fn render(page: &Page) -> Result<Html> {
    page.refresh_every(Duration::from_secs(5));
    let primaries = primaries(page).await;
    ensure!(
        !primaries.is_empty(),
        "no primary responds; the overview shows the members' state"
    );
    let content = match bytes_parameter(page, "key")? {
        Some(key) => card(
            "Key",
            html! {
                p { a href=(page.params.link_with(&[("key", ""), ("owner", ""), ("at", "")])) { "Back to the list" } }
                (block("Key", &key))
                (or_error(details(page, primaries, &key).await))
            },
        ),
        None => card(
            "Keys",
            html! { (form(page)) (or_error(list(page, &primaries).await)) },
        ),
    };
    Ok(html! { (members::warning(page.statuses().await)) (content) })
}

fn form(page: &Page) -> Html {
    let params = &page.params;
    let types = [("", "All")].into_iter().chain(TYPES.map(|it| (it, it)));
    let databases = Vec::from_iter((0..DATABASES).map(|it| it.to_string()));
    let fields = html! {
        (text_field("Key or pattern, as user:*", "match", params.get("match")))
        (select_field("Type", "type", params.get("type"), types))
        @if page.resource()["spec"]["mode"] != "Cluster" {
            (select_field("Database", "db", params.get("db"), databases.iter().map(|it| (it.as_str(), it.as_str()))))
        }
    };
    filter_form("Search", fields)
}

fn ttl(info: &KeyInfo) -> String {
    info.ttl.map_or("No expiry".into(), duration)
}

async fn list(page: &Page, primaries: &[Member]) -> Result<Html> {
    let params = &page.params;
    let pattern = params.get("match").unwrap_or("*");
    let mut found = KeyPage::default();
    if pattern.contains(['*', '?', '[', '\\']) {
        found = scan(page, primaries, pattern).await?;
    }
    let KeyPage { mut keys, next } = found;
    // A name such as `cart[42]` is also a pattern, which does not match it.
    if params.get("match").is_some() && params.get("member").is_none() {
        keys.extend(look_up(page, primaries, pattern).await?);
    }
    keys.sort_by(|a, b| (&a.key, &a.member).cmp(&(&b.key, &b.member)));
    keys.dedup_by(|a, b| a.key == b.key && a.member == b.member);
    let table = Table::new("Keys")
        .column("Key")
        .column("Type")
        .number("TTL")
        .number("Memory")
        .column("Member")
        .if_empty(match next {
            Some(_) => "No key in this part of the scan matches. Next continues it.",
            None => "No key matches.",
        });
    let rows = keys.iter().map(|info| {
        let key = BASE64_URL_SAFE_NO_PAD.encode(&info.key);
        html! {
            td { a href=(params.link_with(&[("key", &key), ("owner", &info.member)])) { (preview(&info.key)) } }
            td { (badge(Tone::Neutral, &info.kind)) }
            td.num { (ttl(info)) }
            (number_cell(info.bytes.map(bytes)))
            td.nowrap { (info.member) }
        }
    });
    let link =
        |member: &str, cursor: &str| params.link_with(&[("member", member), ("cursor", cursor)]);
    let links = [
        ("First", params.get("member").map(|_| link("", ""))),
        (
            "Next",
            next.map(|(member, cursor)| link(&member, &cursor.to_string())),
        ),
    ];
    let summary = format!("{} on this page", counted(keys.len(), "key"));
    Ok(html! { (table.rows(rows)) (pager("Keys", &summary, &links)) })
}

async fn look_up(page: &Page, primaries: &[Member], key: &str) -> Result<Vec<KeyInfo>> {
    let mut keys = Vec::new();
    for member in primaries {
        let mut keyspace = Keyspace::open(page, member).await?;
        keys.extend(keyspace.describe(vec![key.into()]).await?);
        keyspace.release(page);
    }
    keys.retain(|info| page.params.get("type").is_none_or(|it| it == info.kind));
    Ok(keys)
}

async fn scan(page: &Page, primaries: &[Member], pattern: &str) -> Result<KeyPage> {
    let params = &page.params;
    let first = primaries
        .iter()
        .position(|it| params.get("member").is_none_or(|name| name == it.name));
    let first = first.context("the scanned member is no longer a primary; search again")?;
    let mut cursor = params.number::<u64>("cursor")?.unwrap_or(0);
    let mut found = KeyPage::default();
    let mut count = PAGE_SIZE;
    let mut scans = 0;
    for member in &primaries[first..] {
        let mut keyspace = Keyspace::open(page, member).await?;
        let mut keys = Vec::new();
        loop {
            if found.keys.len() + keys.len() >= PAGE_SIZE || scans == MAX_SCANS {
                found.next = Some((member.name.clone(), cursor));
                break;
            }
            scans += 1;
            let start = cursor.to_string();
            let limit = count.to_string();
            let mut command = vec!["SCAN", &start, "MATCH", pattern, "COUNT", &limit];
            command.extend(params.get("type").into_iter().flat_map(|it| ["TYPE", it]));
            let command = Vec::from_iter(command.into_iter().map(str::as_bytes));
            let (next, batch) = keyspace.scan(&command).await?;
            // A cursor cannot point into a batch, so one that is too large is scanned again.
            if batch.len() > PAGE_SIZE && count > PAGE_SIZE {
                count = PAGE_SIZE;
                continue;
            }
            if batch.len() < PAGE_SIZE / 4 {
                count = MAX_SCAN_COUNT.min(count * 4);
            }
            keys.extend(batch);
            cursor = next;
            if cursor == 0 {
                break;
            }
        }
        found.keys.extend(keyspace.describe(keys).await?);
        keyspace.release(page);
        if found.next.is_some() {
            break;
        }
    }
    Ok(found)
}

async fn details(page: &Page, mut primaries: Vec<Member>, key: &[u8]) -> Result<Html> {
    // After a failover or a resharding, another primary has the key.
    primaries.sort_by_key(|it| page.params.get("owner") != Some(it.name.as_str()));
    for member in &primaries {
        let mut keyspace = Keyspace::open(page, member).await?;
        let Some(info) = keyspace.describe(vec![key.to_vec()]).await?.pop() else {
            keyspace.release(page);
            continue;
        };
        let value = value::render(&page.params, &mut keyspace, &info).await?;
        keyspace.release(page);
        let summary = facts([
            ("Type", badge(Tone::Neutral, &info.kind)),
            ("TTL", html! { (ttl(&info)) }),
            ("Memory", html! { (info.bytes.map_or("–".into(), bytes)) }),
            ("Member", html! { (info.member) }),
        ]);
        return Ok(html! { (summary) (value) });
    }
    Ok(empty("No primary that responds has this key."))
}
