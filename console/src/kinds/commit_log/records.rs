//! The Records tab: a topic's newest records, a partition page by page, or a search.

use std::cmp::Reverse;
use std::time::Duration;

use anyhow::{Result, ensure};
use futures::{StreamExt, stream};
use jiff::Timestamp;
use maud::{Html, html};

use super::api::{self, Topic};
use super::fetch::{Decoded, MAX_CONCURRENT_READS, PartitionRecords, Record, read_from_leader};
use super::search;
use crate::kinds::shared::data::{Payload, expandable, preview};
use crate::page::Page;
use crate::widgets::format::{bytes, count, counted};
use crate::widgets::{
    PAGE_SIZE, Table, Tone, card, empty, filter_form, notice, or_error, pager, select_field,
    text_field,
};

/// Without a partition, the newest records come from this many of those that have any.
const MAX_MERGED_PARTITIONS: usize = 16;
/// A search is too costly to repeat every few seconds.
const SEARCH_REFRESH_INTERVAL: Duration = Duration::from_secs(3600);

pub(super) async fn render(page: &Page) -> Result<Html> {
    page.refresh_every(Duration::from_secs(2));
    let params = &page.params;
    let topics = api::topics(page).await?;
    let names = Vec::from_iter(topics.iter().map(|it| it.name.as_str()));
    let Some(name) = params.get("topic").or(names.first().copied()) else {
        return Ok(card("Records", empty("There are no topics.")));
    };
    let fields = html! {
        (select_field("Topic", "topic", Some(name), names.iter().map(|it| (*it, *it))))
        (text_field("Partition", "partition", params.get("partition")))
        (text_field("From offset", "from", params.get("from")))
        (text_field("Since (2h, or UTC time)", "since", params.get("since")))
        (text_field("Contains", "contains", params.get("contains")))
    };
    let content = async {
        ensure!(
            names.contains(&name),
            "there is no topic {name}; choose one from the list"
        );
        let topic = Topic::read(page, name).await?;
        if params.get("since").or(params.get("contains")).is_some() {
            return search_results(page, topic).await;
        }
        let from = params.number::<u64>("from")?;
        match params.number("partition")? {
            Some(index) => one_partition(page, &topic, index, from).await,
            None if from.is_some() => anyhow::bail!("an offset needs a partition"),
            None => newest(page, topic).await,
        }
    };
    let content = html! { (filter_form("Show", fields)) (or_error(content.await)) };
    Ok(card("Records", content))
}

async fn search_results(page: &Page, topic: Topic) -> Result<Html> {
    page.refresh_every(SEARCH_REFRESH_INTERVAL);
    let found = search::run(page, topic).await?;
    let link = |cursor: &str| page.params.link_with(&[("cursor", cursor)]);
    let links = [
        ("Start again", page.params.get("cursor").map(|_| link(""))),
        (
            "Continue",
            (found.remaining > 0).then(|| link(&found.cursor)),
        ),
    ];
    let summary = format!("{} not searched yet", counted(found.remaining, "offset"));
    Ok(html! {
        p.muted {
            "Found " (found.records.len()) " in " (counted(found.scanned, "record")) ", oldest first. "
            @if found.remaining == 0 { "The search has reached the end." }
        }
        @if found.incomplete > 0 {
            (notice(Tone::Warn, format!("Too large or damaged to be searched whole: {}.", counted(found.incomplete, "record"))))
        }
        @if !found.records.is_empty() {
            (table(found.records.iter().map(|(index, record)| (*index, record))))
        }
        (pager("Records", &summary, &links))
    })
}

/// Reads from an offset, or else the last records.
async fn read(
    page: &Page,
    topic: &Topic,
    index: usize,
    from: Option<u64>,
    mut limit: usize,
) -> Result<PartitionRecords> {
    loop {
        let found = read_from_leader(page, topic, index, from, limit).await?;
        if from.is_some() || found.next >= found.end || limit == 1 {
            return Ok(found);
        }
        // The broker's byte limit cut off the newest records, so ask for as many as fitted.
        limit = found.records.len().clamp(1, limit - 1);
    }
}

async fn one_partition(
    page: &Page,
    topic: &Topic,
    index: usize,
    from: Option<u64>,
) -> Result<Html> {
    let found = read(page, topic, index, from, PAGE_SIZE).await?;
    let first = found.page_start(from);
    let link = |offset: i64| page.params.link_with(&[("from", &offset.to_string())]);
    let earlier = (first - PAGE_SIZE as i64).max(found.start);
    let links = [
        ("Oldest", (first > found.start).then(|| link(found.start))),
        ("Earlier", (first > found.start).then(|| link(earlier))),
        ("Later", (found.next < found.end).then(|| link(found.next))),
        (
            "Newest",
            from.map(|_| page.params.link_with(&[("from", "")])),
        ),
    ];
    let summary = format!(
        "First offset {}, next offset {}",
        count(found.start),
        count(found.end)
    );
    Ok(html! {
        (unreadable(&found))
        (table(found.records.iter().map(|record| (index, record))))
        (pager("Records", &summary, &links))
    })
}

async fn newest(page: &Page, mut topic: Topic) -> Result<Html> {
    let all = 0..topic.partitions.len();
    topic.complete_offsets(page, all.clone()).await;
    let filled: Vec<_> = all
        .filter(|it| topic.partitions[*it].may_have_records())
        .collect();
    let merged = &filled[..filled.len().min(MAX_MERGED_PARTITIONS)];
    let limit = PAGE_SIZE / merged.len().max(1);
    let reads = merged
        .iter()
        .map(|index| read(page, &topic, *index, None, limit));
    let results: Vec<_> = stream::iter(reads)
        .buffered(MAX_CONCURRENT_READS)
        .collect()
        .await;
    let mut records = Vec::new();
    for found in results.iter().flatten() {
        records.extend(found.records.iter().map(|it| (found.partition, it)));
    }
    records.sort_by_key(|(_, record)| Reverse((record.timestamp, record.offset)));
    Ok(html! {
        p.muted {
            "The records at up to " (limit) " of the last offsets of each partition, newest first. "
            "Aborted records, and all from the start of an open transaction onwards, are not shown. "
            @if merged.len() < filled.len() {
                "They come from the first " (merged.len()) " of the " (count(filled.len())) " partitions that have any. "
            }
            "Enter a partition to page through it."
        }
        @for result in &results {
            @match result {
                Ok(found) => (unreadable(found)),
                Err(error) => (notice(Tone::Warn, format!("{error:#}"))),
            }
        }
        (table(records.into_iter()))
    })
}

fn unreadable(found: &PartitionRecords) -> Html {
    let (records, partition) = (found.unreadable, found.partition);
    let text = format!(
        "{} of partition {partition} cannot be decompressed.",
        counted(records, "record")
    );
    html! { @if records > 0 { (notice(Tone::Warn, text)) } }
}

fn table<'a>(records: impl Iterator<Item = (usize, &'a Record)>) -> Html {
    let table = Table::new("Records")
        .column("Partition")
        .number("Offset")
        .column("Time")
        .column("Key")
        .column("Value")
        .column("Headers")
        .if_empty("There are no committed records at these offsets.");
    table.rows(records.map(|(partition, record)| {
        html! {
            td data-row={ (partition) "/" (record.offset) } { (partition) }
            td.num { (record.offset) }
            td.nowrap {
                @if let Ok(time) = Timestamp::from_millisecond(record.timestamp) { (format!("{time:.3}")) }
            }
            td { (payload("Key", record.key.as_ref(), record.decoded_key.as_ref())) }
            td {
                (payload("Value", record.value.as_ref(), record.decoded_value.as_ref()))
                @if let Some(size) = record.value_bytes { div.muted { "Truncated from " (bytes(size)) } }
            }
            td {
                @for header in &record.headers {
                    div { (preview(header.key.bytes())) ": " (payload("Header", header.value.as_ref(), None)) }
                }
                @if let Some(size) = record.omitted_header_bytes { span.muted { (bytes(size)) " not shown" } }
            }
        }
    }))
}

fn payload(label: &str, raw: Option<&Payload>, decoded: Option<&Decoded>) -> Html {
    let text = decoded.and_then(|it| it.text.as_deref()).map(str::as_bytes);
    html! {
        @match text.or(raw.map(Payload::bytes)) {
            Some(data) => (expandable(label, data)),
            None => span.muted { "null" },
        }
        @if let Some(decoded) = decoded {
            div.muted {
                @match decoded.schema_type.as_deref() {
                    Some("AVRO") => "Avro schema ",
                    Some("PROTOBUF") => "Protobuf schema ",
                    Some(_) => "JSON schema ",
                    None => "Not decoded with schema ",
                }
                (decoded.schema_id)
                @if let Some(error) = &decoded.error { ": " (error) }
            }
        }
    }
}
