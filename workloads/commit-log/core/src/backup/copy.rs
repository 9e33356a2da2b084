//! Copies a partition up to the cut, a chunk at a time, from whichever broker leads it.

use anyhow::{Context, Result, ensure};
use quorate_kafka::apis::{FetchPartition, FetchRequest, FetchTopic};
use quorate_kafka::{Batch, ErrorCode};

use super::client::ClusterClient;
use super::cut::{LogCut, Pause};
use super::index::{Chunk, LogBackup};
use crate::Offset;
use crate::cluster::{LogEnd, PartitionState};
use crate::internal_apis::{DescribeLogsRequest, LogDescription, LogQuery};

/// Stores a chunk and returns its name.
pub type ChunkSink<'a> = &'a dyn Fn(&[u8]) -> Result<String>;

/// Small, because replication shares the connection.
const FETCH_BYTES: i32 = 1 << 20;

enum Step {
    Read(Vec<u8>, Chunk),
    Done,
    TopicDeleted,
}

/// Extends an earlier backup's copy. `None` if the topic has been deleted since the cut.
pub fn copy<C: ClusterClient>(
    client: &C,
    pause: &mut Pause<'_, C>,
    cut: &LogCut,
    mut copy: LogBackup,
    chunk_bytes: usize,
    put: ChunkSink<'_>,
) -> Result<Option<LogBackup>> {
    copy.reuse_for(&cut.log);
    loop {
        pause.renew();
        let step = || {
            let metadata = client.metadata()?;
            let Some(topic) = metadata
                .topics
                .get(&cut.name)
                .filter(|it| it.id == cut.topic)
            else {
                return Ok(Step::TopicDeleted);
            };
            let state = &topic.partitions[cut.index as usize];
            ensure!(state.leader >= 0, "it has no leader");
            Leader {
                client,
                pause: pause.id,
                cut,
                state,
            }
            .read_chunk(&mut copy, chunk_bytes)
        };
        match client.retry(step)? {
            Step::Read(batches, chunk) => copy.chunks.push(Chunk {
                name: put(&batches)?,
                ..chunk
            }),
            Step::Done => return Ok(Some(copy)),
            Step::TopicDeleted => return Ok(None),
        }
    }
}

/// A partition's leader in one epoch.
struct Leader<'a, C> {
    client: &'a C,
    pause: i64,
    cut: &'a LogCut,
    state: &'a PartitionState,
}

impl<C: ClusterClient> Leader<'_, C> {
    fn read_chunk(&self, copy: &mut LogBackup, chunk_bytes: usize) -> Result<Step> {
        let (before, end) = (self.describe(copy)?, self.cut.log.committed.end);
        copy.reconcile(&before);
        if copy.end() >= end {
            // Retention may have passed the cut, where the restored groups continue.
            copy.start = copy.start.min(end);
            return Ok(Step::Done);
        }
        let (mut batches, mut log_end) = (
            Vec::new(),
            LogEnd {
                last_epoch: -1,
                end: copy.end(),
            },
        );
        while log_end.end < end && batches.len() < chunk_bytes {
            log_end = self.fetch(log_end.end, &mut batches)?;
        }
        let after = self.describe(copy)?;
        ensure!(
            after.is_paused || !after.is_compacted,
            "broker {} may have compacted it since the backup began",
            self.state.leader
        );
        ensure!(
            after.tombstone_horizon == before.tombstone_horizon,
            "its tombstones are being removed"
        );
        let chunk = Chunk {
            name: String::new(),
            bytes: batches.len() as i64,
            log_end,
            tombstone_horizon: after.tombstone_horizon,
        };
        Ok(Step::Read(batches, chunk))
    }

    fn describe(&self, copy: &LogBackup) -> Result<LogDescription> {
        let cut = self.cut;
        let ends = copy
            .chunks
            .last()
            .map(|it| &it.log_end)
            .into_iter()
            .chain([&cut.log.committed]);
        let query = LogQuery {
            topic: cut.topic,
            index: cut.index,
            leader_epoch: self.state.epoch,
            ends: ends.cloned().collect(),
        };
        let request = DescribeLogsRequest {
            pause: self.pause,
            logs: vec![query],
        };
        let log = self
            .client
            .request(self.state.leader, &request)?
            .pop()
            .context("the response is empty")?;
        ensure!(
            log.error == ErrorCode::NONE,
            "it is not available: {}",
            log.error
        );
        ensure!(
            !log.diverged.contains(&cut.log.committed),
            "an unclean election has truncated it"
        );
        Ok(log)
    }

    /// Appends batches below the cut, and returns where they end.
    fn fetch(&self, offset: Offset, batches: &mut Vec<u8>) -> Result<LogEnd> {
        let partitions = vec![FetchPartition {
            index: self.cut.index,
            leader_epoch: self.state.epoch,
            offset,
            max_bytes: FETCH_BYTES,
            ..Default::default()
        }];
        let topics = vec![FetchTopic {
            id: self.cut.topic,
            partitions,
            ..Default::default()
        }];
        let request = FetchRequest {
            max_bytes: FETCH_BYTES,
            topics,
            ..Default::default()
        };
        let mut response = self.client.request(self.state.leader, &request)?;
        let found = response
            .topics
            .pop()
            .and_then(|mut it| it.partitions.pop())
            .context("the response is empty")?;
        ensure!(
            found.error == ErrorCode::NONE,
            "offset {offset} cannot be read: {}",
            found.error
        );
        let (records, mut log_end) = (found.records.unwrap_or_default(), None);
        for batch in Batch::all(&records)
            .take_while(|it| it.header.last_offset() < self.cut.log.committed.end)
        {
            batches.extend_from_slice(batch.bytes);
            log_end = Some(LogEnd {
                last_epoch: batch.header.leader_epoch,
                end: batch.header.last_offset() + 1,
            });
        }
        log_end.with_context(|| format!("its leader returned nothing at offset {offset}"))
    }
}
