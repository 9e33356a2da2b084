//! Fetches Kafka record batches from partitions, for `quorate kafka` and the demos.

use std::collections::BTreeSet;

use anyhow::{Context, Result, bail, ensure};
use quorate_kafka::apis::*;
use quorate_kafka::{Batch, Record};
use quorate_kafka_client::{Error, FetchOptions};

use super::client::Client;

/// The size limit of a decompressed batch.
pub const MAX_DECOMPRESSED_BYTES: usize = 1 << 30;

/// The read position in a partition.
#[derive(Clone, Debug)]
pub struct Cursor {
    /// The topic's name.
    pub topic: String,
    /// The partition index.
    pub index: i32,
    leader: i32,
    /// The log start offset.
    pub start: i64,
    /// The next offset to fetch.
    pub next: i64,
    /// The last stable offset when the cursor was created. It is fixed, so that a read up to it ends while producers write.
    pub end: i64,
}

impl Cursor {
    /// A cursor at `offset`, which is also its start and its end.
    pub fn at(topic: &str, index: i32, leader: i32, offset: i64) -> Self {
        Self {
            topic: topic.to_owned(),
            index,
            leader,
            start: offset,
            next: offset,
            end: offset,
        }
    }
}

/// A cursor at the start of each partition of these topics.
pub fn start_cursors(client: &mut Client, topics: &[MetadataTopic]) -> Result<Vec<Cursor>> {
    let starts = client.offsets(topics, ListOffsetsPartition::EARLIEST)?;
    let ends = client.offsets(topics, ListOffsetsPartition::LATEST)?;
    let partitions = topics.iter().flat_map(|topic| {
        let partitions = topic.partitions.iter();
        partitions.map(move |partition| (topic.name.clone(), partition))
    });
    let cursors = partitions.map(|(topic, partition)| {
        let index = partition.index;
        let id = (topic, index);
        let (start, end) = (starts.get(&id), ends.get(&id));
        let (Some(start), Some(end)) = (start.copied(), end.copied()) else {
            bail!(Error::Unavailable(format!(
                "partition {index} of {} has no leader",
                id.0
            )));
        };
        Ok(Cursor {
            topic: id.0,
            index,
            leader: partition.leader,
            start,
            next: start,
            end,
        })
    });
    cursors.collect()
}

/// Like [`start_cursors`] for one topic, but waits for a failover.
pub fn topic_cursors(client: &mut Client, topic: &str) -> Result<Vec<Cursor>> {
    client.retry(|client| {
        let topics = client.topics(Some(&[topic.to_owned()]), false)?;
        start_cursors(client, &topics)
    })
}

/// Like [`fetch_once`], but follows partitions to their new leaders. No batch is visited twice.
pub fn fetch(
    client: &mut Client,
    cursors: &mut [Cursor],
    wait_ms: i32,
    mut visit: impl FnMut(&Cursor, &Batch<'_>) -> Result<()>,
) -> Result<()> {
    let mut is_retry = false;
    client.retry(|client| {
        if std::mem::replace(&mut is_retry, true) {
            refresh_leaders(client, cursors)?;
        }
        fetch_once(client, cursors, wait_ms, &mut visit)
    })
}

fn refresh_leaders(client: &mut Client, cursors: &mut [Cursor]) -> Result<()> {
    let names: BTreeSet<_> = cursors.iter().map(|cursor| cursor.topic.clone()).collect();
    for topic in client.topics(Some(&Vec::from_iter(names)), false)? {
        for cursor in cursors.iter_mut().filter(|it| it.topic == topic.name) {
            let partition = topic.partitions.iter().find(|it| it.index == cursor.index);
            cursor.leader = partition.map_or(-1, |it| it.leader);
        }
    }
    Ok(())
}

/// Fetches once from each leader and visits the batches. A leader without new records waits up to `wait_ms`.
/// Aborted batches and markers are visited as empty batches.
pub fn fetch_once(
    client: &mut Client,
    cursors: &mut [Cursor],
    wait_ms: i32,
    mut visit: impl FnMut(&Cursor, &Batch<'_>) -> Result<()>,
) -> Result<()> {
    let leaders: BTreeSet<_> = cursors.iter().map(|cursor| cursor.leader).collect();
    for leader in leaders {
        let led = cursors.iter().filter(|cursor| cursor.leader == leader);
        let offsets: Vec<_> = led
            .map(|it| ((it.topic.clone(), it.index), it.next))
            .collect();
        let options = FetchOptions {
            wait_ms,
            ..FetchOptions::default()
        };
        for ((topic, index), fetched) in
            client.run(client.inner.fetch(leader, &offsets, options))?
        {
            let cursor = cursors
                .iter_mut()
                .find(|it| it.topic == topic && it.index == index)
                .context("the response contains a partition that was not requested")?;
            for batch in fetched?.batches {
                visit(cursor, &batch.batch())
                    .with_context(|| format!("partition {index} of {topic}"))?;
                cursor.next = batch.next_offset();
            }
        }
    }
    Ok(())
}

/// Visits the records of a batch until `visit` fails.
pub fn for_each_record(
    batch: &Batch<'_>,
    mut visit: impl FnMut(&Record<'_>) -> Result<()>,
) -> Result<()> {
    let mut visited = Ok(());
    let is_readable = batch.for_each_record(MAX_DECOMPRESSED_BYTES, |record, _| {
        if visited.is_ok() {
            visited = visit(record);
        }
    });
    ensure!(
        is_readable,
        "cannot decompress the batch at offset {}",
        batch.header.base_offset
    );
    visited
}
