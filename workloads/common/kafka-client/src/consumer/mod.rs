//! A consumer of assigned partitions of one topic. It fetches ahead, and retries without a limit.

mod partition;
mod start;

use std::collections::BTreeMap;

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::MetadataTopic;

pub use partition::{Consumed, PartitionReader, Position};
pub use start::StartOffset;

use crate::backoff::RetryTask;
use crate::client::{Client, Partition};
use crate::error::{Error, Result};
use crate::fetch::{FetchOptions, Fetched};

/// How soon new partitions, and the successor of an isolated leader, are noticed.
const METADATA_INTERVAL_MS: i64 = 5000;
const LONG_POLL_MS: i32 = 500;
const SHORT_POLL_MS: i32 = 50;
/// The read-ahead of all partitions together, and the bounds of one partition's share.
const BUFFER_BYTES: usize = 8 << 20;
const MIN_PARTITION_BYTES: usize = 64 << 10;
const MAX_PARTITION_BYTES: usize = 1 << 20;

/// The two fetches that may be in flight to a leader. With only one, a partition with a backlog
/// would wait for the long poll of the others whenever its buffer had been full.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum FetchKind {
    /// For partitions that have been fetched to their end.
    LongPoll,
    /// For partitions that are not in the long poll.
    Backlog,
}

#[derive(Default)]
struct Fetch {
    task: RetryTask<Vec<(i32, Result<Outcome>)>>,
    /// The offsets of the request in flight.
    offsets: BTreeMap<i32, i64>,
    requested_at: i64,
    count: usize,
}

enum Outcome {
    Fetched(Fetched),
    /// The log starts at this later offset.
    Deleted(i64),
}

/// The partitions' readers and their fetches.
pub struct Consumer {
    client: Client,
    topic: String,
    isolation: i8,
    decompressed_bytes: usize,
    metadata: Option<MetadataTopic>,
    /// `None` if the metadata is known to be stale.
    refreshed_at: Option<i64>,
    refresh: RetryTask<MetadataTopic>,
    partitions: BTreeMap<i32, PartitionReader>,
    fetches: BTreeMap<(i32, FetchKind), Fetch>,
}

impl Consumer {
    /// A consumer without partitions. It waits for the topic, and does not create it.
    ///
    /// The partitions share `decompressed_bytes` for the records of compressed batches. A batch
    /// beyond its partition's share is decompressed again for each further part.
    pub fn new(client: Client, topic: &str, isolation: i8, decompressed_bytes: usize) -> Self {
        Self {
            client,
            topic: topic.into(),
            isolation,
            decompressed_bytes,
            metadata: None,
            refreshed_at: None,
            refresh: RetryTask::default(),
            partitions: BTreeMap::new(),
            fetches: BTreeMap::new(),
        }
    }

    /// The latest description of the topic.
    pub fn metadata(&self) -> Option<&MetadataTopic> {
        self.metadata.as_ref()
    }

    /// Whether a broker has just reported that the topic does not exist, and none has described it.
    pub fn is_topic_missing(&self) -> bool {
        let is_unknown = |error: &Error| error.has_code(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        self.metadata.is_none() && self.refresh.last_error().is_some_and(is_unknown)
    }

    /// Starts to fetch a partition.
    pub fn assign(&mut self, index: i32, position: Position) {
        self.partitions
            .insert(index, PartitionReader::new(position));
    }

    /// Drops a partition and its buffer.
    pub fn unassign(&mut self, index: i32) {
        self.partitions.remove(&index);
    }

    /// An assigned partition.
    pub fn partition(&self, index: i32) -> Option<&PartitionReader> {
        self.partitions.get(&index)
    }

    /// An assigned partition, to consume from.
    pub fn partition_mut(&mut self, index: i32) -> Option<&mut PartitionReader> {
        let share = self.decompressed_bytes / self.partitions.len().max(1);
        let reader = self.partitions.get_mut(&index)?;
        reader.max_decompressed_bytes = share.max(MIN_PARTITION_BYTES);
        Some(reader)
    }

    /// An error that has outlasted an ordinary failover.
    pub fn error(&self) -> Option<&Error> {
        let now = self.client.reactor().now();
        let of_fetch = || {
            self.fetches
                .values()
                .find_map(|it| it.task.lasting_error(now))
        };
        self.refresh.lasting_error(now).or_else(of_fetch)
    }

    /// Handles the replies that have arrived, and starts the next requests.
    pub fn poll(&mut self) {
        let now = self.client.reactor().now();
        loop {
            self.finish_fetches(now);
            self.refresh_metadata(now);
            if !self.start_fetches(now) {
                return;
            }
        }
    }

    fn refresh_metadata(&mut self, now: i64) {
        loop {
            if !self.refresh.is_running() {
                if self
                    .refreshed_at
                    .is_some_and(|at| (now - at).abs() < METADATA_INTERVAL_MS)
                {
                    return;
                }
                self.client.invalidate();
                let (client, topic) = (self.client.clone(), self.topic.clone());
                self.refresh.start(self.client.reactor(), async move {
                    client.topic(&topic, false).await
                });
            }
            match self.refresh.poll(now) {
                None => return,
                Some(Err(_)) => {}
                Some(Ok(topic)) => {
                    self.refresh.succeed();
                    // An isolated broker still names itself, and would serve empty fetches.
                    let is_working = self.refreshed_at.replace(now).is_some();
                    if !is_working
                        || self
                            .metadata
                            .as_ref()
                            .is_none_or(|known| !is_older(&topic, known))
                    {
                        self.metadata = Some(topic);
                    }
                }
            }
        }
    }

    fn finish_fetches(&mut self, now: i64) {
        for fetch in self.fetches.values_mut() {
            let Some(result) = fetch.task.poll(now) else {
                continue;
            };
            let mut offsets = std::mem::take(&mut fetch.offsets);
            let mut failure = None;
            for (index, outcome) in result.into_iter().flatten() {
                let Ok(outcome) = outcome.map_err(|error| failure = Some(error)) else {
                    continue;
                };
                // The other fetch may have delivered these records already.
                let requested = offsets.remove(&index);
                let reader = self
                    .partitions
                    .get_mut(&index)
                    .filter(|it| Some(it.fetch_offset) == requested);
                match (reader, outcome) {
                    (Some(reader), Outcome::Fetched(fetched)) => {
                        reader.append(fetched, fetch.requested_at, now);
                    }
                    (Some(reader), Outcome::Deleted(start)) => reader.append_gap(start),
                    (None, _) => {}
                }
            }
            if let Some(error) = failure {
                fetch.task.fail(error, now);
            } else if offsets.is_empty() {
                fetch.task.succeed();
            }
            // What remains are the partitions that failed.
            for index in offsets.keys() {
                self.refreshed_at = None;
                if let Some(reader) = self.partitions.get_mut(index) {
                    reader.quiet = None;
                }
            }
        }
    }

    fn start_fetches(&mut self, now: i64) -> bool {
        let Some(metadata) = &self.metadata else {
            return false;
        };
        let share = (BUFFER_BYTES / self.partitions.len().max(1))
            .clamp(MIN_PARTITION_BYTES, MAX_PARTITION_BYTES);
        for (index, reader) in self.partitions.iter().filter(|(_, it)| it.has_room(share)) {
            let leader = metadata
                .partitions
                .get(*index as usize)
                .map_or(-1, |it| it.leader);
            let kind = match self.fetches.get(&(leader, FetchKind::LongPoll)) {
                Some(poll) if poll.offsets.contains_key(index) => continue,
                Some(poll) if poll.task.is_running() => FetchKind::Backlog,
                _ if reader.has_fetched_all() => FetchKind::LongPoll,
                _ => FetchKind::Backlog,
            };
            let fetch = self.fetches.entry((leader, kind)).or_default();
            if !fetch.task.is_running() {
                fetch.offsets.insert(*index, reader.fetch_offset);
            }
        }
        self.fetches.retain(|_, fetch| !fetch.offsets.is_empty());
        let mut has_started = false;
        for (&(leader, kind), fetch) in self
            .fetches
            .iter_mut()
            .filter(|(_, it)| !it.task.is_running())
        {
            let mut offsets: Vec<_> = fetch
                .offsets
                .iter()
                .map(|(index, offset)| ((self.topic.clone(), *index), *offset))
                .collect();
            // Only the first partition may exceed its size limit, so each must come first in turn.
            offsets.rotate_left(fetch.count % fetch.offsets.len());
            let options = FetchOptions {
                wait_ms: if kind == FetchKind::LongPoll {
                    LONG_POLL_MS
                } else {
                    SHORT_POLL_MS
                },
                partition_bytes: share as i32,
                isolation: self.isolation,
            };
            fetch.task.start(
                self.client.reactor(),
                fetch_from(self.client.clone(), leader, offsets, options),
            );
            (fetch.requested_at, fetch.count, has_started) = (now, fetch.count + 1, true);
        }
        has_started
    }
}

fn is_older(topic: &MetadataTopic, known: &MetadataTopic) -> bool {
    let mut pairs = topic.partitions.iter().zip(&known.partitions);
    topic.id == known.id && pairs.any(|(new, known)| new.leader_epoch < known.leader_epoch)
}

async fn fetch_from(
    client: Client,
    leader: i32,
    offsets: Vec<(Partition, i64)>,
    options: FetchOptions,
) -> Result<Vec<(i32, Result<Outcome>)>> {
    let mut outcomes = Vec::new();
    for (id, fetched) in client.fetch(leader, &offsets, options).await? {
        let mut outcome = fetched.map(Outcome::Fetched);
        if outcome
            .as_ref()
            .is_err_and(|error| error.has_code(ErrorCode::OFFSET_OUT_OF_RANGE))
        {
            let start = client
                .positions(&id.0, &[id.1], &StartOffset::Earliest, options.isolation)
                .await?[&id.1]
                .next;
            if offsets
                .iter()
                .any(|(other, offset)| *other == id && *offset < start)
            {
                outcome = Ok(Outcome::Deleted(start));
            }
        }
        outcomes.push((id.1, outcome));
    }
    Ok(outcomes)
}
