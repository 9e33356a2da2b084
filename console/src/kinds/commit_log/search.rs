//! Search and seek by time: reads forward through a topic's partitions, merged by timestamp.
//!
//! One request reads for a bounded time. Its cursor holds the first unexamined offset of each
//! partition, so the next request neither skips nor repeats a record.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;

use super::api::{self, Topic};
use super::fetch::{Record, read_from_leader};
use super::time;
use crate::page::Page;
use crate::widgets::PAGE_SIZE;
use crate::widgets::format::counted;

const TIME_BUDGET: Duration = Duration::from_secs(3);
/// The merge holds a response of each partition.
const MAX_PARTITIONS: usize = 128;
const MAX_BUFFERED_RECORDS: usize = 8_000;
/// The broker's limit.
const MAX_RECORDS_PER_READ: usize = 1_000;

/// An offset for each partition index.
type Positions = BTreeMap<usize, i64>;

#[derive(Default)]
pub struct Matches {
    /// Each with its partition.
    pub records: Vec<(usize, Record)>,
    pub scanned: usize,
    /// Records that the broker truncated or could not decompress.
    pub incomplete: usize,
    /// The number of offsets after the cursor.
    pub remaining: i64,
    pub cursor: String,
}

struct PartitionReader {
    index: usize,
    buffer: VecDeque<Record>,
    /// The offset after the buffer.
    next: i64,
    end: i64,
}

impl PartitionReader {
    fn position(&self) -> i64 {
        self.buffer.front().map_or(self.next, |it| it.offset)
    }

    fn needs_read(&self) -> bool {
        self.buffer.is_empty() && self.next < self.end
    }

    /// Returns the number of unreadable records.
    async fn read(&mut self, page: &Page, topic: &Topic, limit: usize) -> Result<usize> {
        let from = u64::try_from(self.next).context("an offset cannot be negative")?;
        let found = read_from_leader(page, topic, self.index, Some(from), limit).await?;
        // The first end is kept, so that a search finishes while producers write.
        self.end = self.end.min(found.end);
        // Compaction may leave no batch in the last offsets.
        self.next = if found.next > self.next {
            found.next
        } else {
            self.end
        };
        self.buffer = found.records.into();
        Ok(found.unreadable)
    }
}

pub async fn run(page: &Page, mut topic: Topic) -> Result<Matches> {
    let positions = match page.params.get("cursor") {
        Some(cursor) => parse_cursor(cursor).context("the cursor is not valid; search again")?,
        None => start_positions(page, &mut topic).await?,
    };
    ensure!(
        positions.len() <= MAX_PARTITIONS,
        "a search covers at most {MAX_PARTITIONS} partitions with records; enter a partition"
    );
    let needle = page.params.get("contains").map(str::to_lowercase);
    let limit = match needle {
        Some(_) => (MAX_BUFFERED_RECORDS / positions.len().max(1)).min(MAX_RECORDS_PER_READ),
        None => PAGE_SIZE,
    };
    let started = Instant::now();
    let mut found = Matches::default();
    let mut readers = Vec::new();
    for (index, next) in positions {
        let mut reader = PartitionReader {
            index,
            buffer: VecDeque::new(),
            next,
            end: i64::MAX,
        };
        found.incomplete += reader.read(page, &topic, limit).await?;
        readers.push(reader);
    }
    while found.records.len() < PAGE_SIZE {
        if let Some(reader) = readers.iter_mut().find(|it| it.needs_read()) {
            if started.elapsed() >= TIME_BUDGET {
                break;
            }
            found.incomplete += reader.read(page, &topic, limit).await?;
            continue;
        }
        let Some((index, record)) = pop_oldest(&mut readers) else {
            break;
        };
        found.scanned += 1;
        if needle.as_ref().is_none_or(|it| contains(&record, it)) {
            found.records.push((index, record));
        } else if record.value_bytes.or(record.omitted_header_bytes).is_some() {
            found.incomplete += 1;
        }
    }
    found.remaining = readers
        .iter()
        .map(|it| (it.end - it.position()).max(0))
        .sum();
    let cursor = readers
        .iter()
        .map(|it| format!("{}.{}", it.index, it.position()));
    found.cursor = Vec::from_iter(cursor).join("_");
    Ok(found)
}

fn pop_oldest(readers: &mut [PartitionReader]) -> Option<(usize, Record)> {
    let filled = readers.iter_mut().filter(|it| !it.buffer.is_empty());
    let oldest = filled.min_by_key(|it| it.buffer[0].timestamp)?;
    Some((oldest.index, oldest.buffer.pop_front()?))
}

fn parse_cursor(cursor: &str) -> Option<Positions> {
    let positions = cursor.split('_').map(|position| {
        let (index, offset) = position.split_once('.')?;
        Some((index.parse::<usize>().ok()?, offset.parse::<i64>().ok()?))
    });
    positions.collect()
}

async fn start_positions(page: &Page, topic: &mut Topic) -> Result<Positions> {
    let from = page.params.number::<i64>("from")?;
    let total = topic.partitions.len();
    let indexes: Vec<usize> = match page.params.number::<usize>("partition")? {
        Some(index) => {
            ensure!(
                index < total,
                "the topic has {}, numbered from 0",
                counted(total, "partition")
            );
            vec![index]
        }
        None => {
            ensure!(from.is_none(), "an offset needs a partition");
            topic.complete_offsets(page, 0..total).await;
            (0..total)
                .filter(|it| topic.partitions[*it].may_have_records())
                .collect()
        }
    };
    let Some(since) = page.params.get("since") else {
        return Ok(indexes
            .into_iter()
            .map(|index| (index, from.unwrap_or(0)))
            .collect());
    };
    ensure!(from.is_none(), "enter an offset or a time, not both");
    seek(
        page,
        &topic.name,
        indexes,
        time::parse(since, Timestamp::now())?,
    )
    .await
}

/// The first offset at or after a time, in those of the partitions that have one.
async fn seek(page: &Page, topic: &str, indexes: Vec<usize>, time: Timestamp) -> Result<Positions> {
    let names = [topic.to_owned()];
    api::with_kafka(page, move |client| {
        let topics = client.topics(Some(&names), false)?;
        // Negative timestamps are the protocol's constants.
        let offsets = client.offsets(&topics, time.as_millisecond().max(0))?;
        let mut positions = Positions::new();
        for index in indexes {
            let offset = offsets.get(&(names[0].clone(), i32::try_from(index)?));
            let offset = *offset.with_context(|| format!("partition {index} has no leader"))?;
            positions.extend((offset >= 0).then_some((index, offset)));
        }
        Ok(positions)
    })
    .await
}

/// Whether the key, the value or a header has this lowercase text, raw or decoded.
fn contains(record: &Record, needle: &str) -> bool {
    let headers = record
        .headers
        .iter()
        .flat_map(|it| it.value.iter().chain([&it.key]));
    let raw = record.key.iter().chain(&record.value).chain(headers);
    let decoded = record.decoded_key.iter().chain(&record.decoded_value);
    raw.map(|it| it.bytes())
        .chain(decoded.filter_map(|it| it.text.as_deref().map(str::as_bytes)))
        .any(|bytes| {
            String::from_utf8_lossy(bytes)
                .to_lowercase()
                .contains(needle)
        })
}
