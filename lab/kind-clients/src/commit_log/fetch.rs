//! Fetches Kafka record batches from partitions, for `quorate kafka` and the demos.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, bail, ensure};
use quorate_kafka::apis::*;
use quorate_kafka::{AbortedFilter, Batch, BatchError, ErrorCode, READ_COMMITTED, Record};

use super::client::Client;
use super::error::RetriableError;

/// The size limit of one fetch.
const MAX_FETCH_BYTES: i32 = 8 << 20;
/// The size limit of a decompressed batch.
pub const MAX_DECOMPRESSED_BYTES: usize = 1 << 30;

/// The errors of a broker that does not lead the partition, or not yet.
const LEADER_ERRORS: [ErrorCode; 2] = [
    ErrorCode::LEADER_NOT_AVAILABLE,
    ErrorCode::NOT_LEADER_OR_FOLLOWER,
];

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
            bail!(RetriableError(format!(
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
        let mut wanted = BTreeMap::<String, Vec<FetchPartition>>::new();
        for cursor in cursors.iter().filter(|cursor| cursor.leader == leader) {
            let topic_partitions = wanted.entry(cursor.topic.clone()).or_default();
            topic_partitions.push(FetchPartition {
                index: cursor.index,
                offset: cursor.next,
                max_bytes: MAX_FETCH_BYTES,
                ..FetchPartition::default()
            });
        }
        let topics = wanted.into_iter();
        let request = FetchRequest {
            max_wait_ms: wait_ms,
            min_bytes: 1,
            isolation: READ_COMMITTED,
            max_bytes: MAX_FETCH_BYTES,
            topics: topics
                .map(|(name, partitions)| FetchTopic {
                    name,
                    id: 0,
                    partitions,
                })
                .collect(),
            ..FetchRequest::default()
        };
        for topic in client.request(leader, 12, &request)?.topics {
            for partition in topic.partitions {
                let mut cursors = cursors.iter_mut();
                let cursor = cursors
                    .find(|one| one.topic == topic.name && one.index == partition.index)
                    .context("the response contains a partition that was not requested")?;
                visit_batches(cursor, &partition, &mut visit)
                    .with_context(|| format!("partition {} of {}", partition.index, topic.name))?;
            }
        }
    }
    Ok(())
}

fn visit_batches(
    cursor: &mut Cursor,
    found: &FetchedPartition,
    visit: &mut impl FnMut(&Cursor, &Batch<'_>) -> Result<()>,
) -> Result<()> {
    if LEADER_ERRORS.contains(&found.error) {
        bail!(RetriableError(found.error.to_string()));
    }
    if found.error != ErrorCode::NONE {
        bail!("{}", found.error);
    }
    let mut aborted = AbortedFilter::new(found.aborted.clone().unwrap_or_default());
    let mut rest = found.records.as_deref().unwrap_or_default();
    loop {
        let batch = match Batch::parse(rest) {
            Ok(batch) => batch,
            // The last batch may be truncated.
            Err(BatchError::Truncated { .. }) => return Ok(()),
            Err(bad) => return Err(bad).with_context(|| format!("after offset {}", cursor.next)),
        };
        match aborted.is_visible(&batch) {
            true => visit(cursor, &batch)?,
            false => visit(cursor, &Batch::parse(&batch.header.empty_batch())?)?,
        }
        cursor.next = batch.header.last_offset() + 1;
        rest = &rest[batch.bytes.len()..];
    }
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

#[cfg(test)]
mod tests {
    use quorate_kafka::{NewRecord, ProducerStamp, build_batch};

    use super::*;

    #[test]
    fn a_cursor_reaches_its_end_across_a_compacted_tail_while_the_log_grows() {
        let record = NewRecord {
            timestamp: 0,
            key: None,
            value: None,
        };
        let stamp = ProducerStamp {
            producer: 1,
            epoch: 0,
            sequence: 0,
        };
        let batch = build_batch(&[record], stamp);
        // Compaction leaves an empty batch in place of offsets 0 to 9.
        let gap = Batch::parse(&batch).unwrap().header.spanning_to(9);
        let mut cursor = Cursor {
            topic: "t".into(),
            index: 0,
            leader: 0,
            start: 0,
            next: 0,
            end: 10,
        };
        let found = FetchedPartition {
            high_watermark: 50,
            records: Some(gap.empty_batch().into()),
            ..FetchedPartition::default()
        };
        visit_batches(&mut cursor, &found, &mut |_, _| Ok(())).unwrap();
        assert_eq!((cursor.next, cursor.end), (10, 10));
    }
}
