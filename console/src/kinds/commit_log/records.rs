//! The records of a topic. The broker decodes those that name a schema of its registry.

use std::cmp::Reverse;
use std::time::Duration;

use anyhow::{Context, Result};
use futures::{StreamExt, stream};
use jiff::Timestamp;
use maud::{Markup, html};
use quorate_net_client::http::escape;
use serde::Deserialize;

use super::api::{self, Topic};
use crate::kinds::shared::data::{Payload, expandable};
use crate::page::Page;
use crate::widgets::format::{bytes, count};
use crate::widgets::{
    PAGE_SIZE, Table, Tone, card, empty, filter_form, notice, or_error, pager, text_field,
};

/// Without a partition, the newest records come from this many of those that have any.
const MAX_MERGED_PARTITIONS: usize = 16;
/// A broker serves four record reads at a time, to all clients together.
const MAX_CONCURRENT_READS: usize = 2;

#[derive(Deserialize)]
struct Records {
    partitions: [PartitionRecords; 1],
}

#[derive(Deserialize)]
struct PartitionRecords {
    partition: usize,
    start: i64,
    end: i64,
    next: i64,
    records: Vec<Record>,
    #[serde(default)]
    unreadable: usize,
}

impl PartitionRecords {
    /// The offset at which the page begins. Compaction and aborted transactions leave gaps, so
    /// paging back from the first record could lead to the same page again.
    fn page_start(&self, from: Option<u64>) -> i64 {
        let first = self.records.first().map_or(self.next, |it| it.offset);
        let from = from.and_then(|offset| i64::try_from(offset).ok());
        from.map_or(first, |offset| offset.min(first))
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Record {
    offset: i64,
    timestamp: i64,
    key: Option<Payload>,
    value: Option<Payload>,
    value_bytes: Option<u64>,
    decoded_key: Option<Decoded>,
    decoded_value: Option<Decoded>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Decoded {
    schema_id: i32,
    schema_type: Option<String>,
    text: Option<String>,
    error: Option<String>,
}

pub(super) async fn render(page: &Page) -> Result<Markup> {
    page.refresh_every(Duration::from_secs(2));
    let params = &page.params;
    let name = match params.get("topic") {
        Some(name) => name.to_owned(),
        None => match api::topics(page).await?.into_iter().next() {
            Some(first) => first.name,
            None => return Ok(card("Records", empty("There are no topics."))),
        },
    };
    let fields = html! {
        (text_field("Topic", "topic", Some(&name)))
        (text_field("Partition", "partition", params.get("partition")))
        (text_field("From offset", "from", params.get("from")))
    };
    let content = async {
        let topic = Topic::read(page, &name).await?;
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

async fn read_from_leader(
    page: &Page,
    topic: &Topic,
    index: usize,
    from: Option<u64>,
    limit: usize,
) -> Result<PartitionRecords> {
    let total = topic.partitions.len();
    let partition = topic.partitions.get(index);
    let partition =
        partition.with_context(|| format!("the topic has {total} partitions, numbered from 0"))?;
    let leader = partition.leader;
    let leader = leader.with_context(|| format!("partition {index} has no leader"))?;
    let from = from.map_or(String::new(), |offset| format!("&from={offset}"));
    let path = format!(
        "/topics/{}/records?decode=true&partition={index}&limit={limit}{from}",
        escape(&topic.name)
    );
    let records = api::get(page, Some(&api::broker(page, leader).await?), &path).await;
    let Records {
        partitions: [records],
    } = records.with_context(|| format!("cannot read partition {index} from broker {leader}"))?;
    Ok(records)
}

async fn one_partition(
    page: &Page,
    topic: &Topic,
    index: usize,
    from: Option<u64>,
) -> Result<Markup> {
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

async fn newest(page: &Page, mut topic: Topic) -> Result<Markup> {
    let all = 0..topic.partitions.len();
    topic.complete_offsets(page, all.clone()).await;
    let may_have_records = |index: &usize| {
        let partition = &topic.partitions[*index];
        partition.end.is_none() || partition.start != partition.end
    };
    let filled: Vec<_> = all.filter(may_have_records).collect();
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

fn unreadable(found: &PartitionRecords) -> Markup {
    let (records, partition) = (found.unreadable, found.partition);
    let text = format!("{records} records of partition {partition} cannot be decompressed.");
    html! { @if records > 0 { (notice(Tone::Warn, text)) } }
}

fn table<'a>(records: impl Iterator<Item = (usize, &'a Record)>) -> Markup {
    let table = Table::new("Records")
        .column("Partition")
        .number("Offset")
        .column("Time")
        .column("Key")
        .column("Value")
        .if_empty("There are no committed records at these offsets.");
    table.rows(records.map(|(partition, record)| {
        html! {
            td { (partition) }
            td.num { (record.offset) }
            td.nowrap {
                @if let Ok(time) = Timestamp::from_millisecond(record.timestamp) { (format!("{time:.3}")) }
            }
            td { (payload("Key", record.key.as_ref(), record.decoded_key.as_ref())) }
            td {
                (payload("Value", record.value.as_ref(), record.decoded_value.as_ref()))
                @if let Some(size) = record.value_bytes { div.muted { "Truncated from " (bytes(size)) } }
            }
        }
    }))
}

fn payload(label: &str, raw: Option<&Payload>, decoded: Option<&Decoded>) -> Markup {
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_page_that_begins_in_a_gap_starts_at_the_requested_offset() {
        let records = json!([{ "offset": 63, "timestamp": 0 }]);
        let page = json!({ "partition": 0, "start": 0, "end": 64, "next": 64, "records": records });
        let mut found: PartitionRecords = serde_json::from_value(page).unwrap();
        assert_eq!(found.page_start(None), 63);
        assert_eq!(found.page_start(Some(13)), 13);
        found.records.clear();
        assert_eq!(found.page_start(Some(13)), 13);
        assert_eq!(found.page_start(Some(500)), 64);
    }
}
