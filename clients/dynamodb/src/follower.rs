//! Learns from a table's stream which items have changed, and copies those again.
//!
//! The items are read from the table, not from the records. So every view type works, and the order
//! of records and shards does not matter.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use serde_json::{Value as Json, json};

use crate::checkpoint::StreamProgress;
use crate::client::{Client, has_code, take_list};
use crate::items::{self, MAX_BATCH_ITEMS};

/// The rate at which Lambda polls a shard.
pub const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// An hour less than a stream's retention.
const MAX_PAUSE_SECONDS: i64 = 23 * 3600;

pub struct Follower<'a> {
    source: &'a Client,
    pub table: &'a str,
    /// It may be saved only while no change is waiting.
    pub progress: StreamProgress,
    /// The unfinished shards. The iterator is null until it is needed.
    iterators: BTreeMap<String, Json>,
    closed_shards: BTreeSet<String>,
    /// The keys as JSON text.
    changed: BTreeSet<String>,
}

/// What a poll has found.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Activity {
    None,
    /// Only TTL deletions or closed shards, which writes may still follow.
    Background,
    Writes,
}

impl<'a> Follower<'a> {
    /// Continues at `saved`, or starts at the stream's end.
    pub async fn open(
        source: &'a Client,
        table: &'a str,
        arn: &str,
        saved: Option<StreamProgress>,
    ) -> Result<Self> {
        let now = Timestamp::now().as_second();
        let is_new = saved.is_none();
        let progress = saved.unwrap_or_else(|| StreamProgress {
            arn: arn.into(),
            read_at: now,
            ..StreamProgress::default()
        });
        ensure!(
            progress.arn == arn && now - progress.read_at < MAX_PAUSE_SECONDS,
            "its stream no longer has all changes since the checkpoint: delete the checkpoint and the copied tables, and start again"
        );
        let mut follower = Self {
            source,
            table,
            progress,
            iterators: BTreeMap::new(),
            closed_shards: BTreeSet::new(),
            changed: BTreeSet::new(),
        };
        follower.discover_shards().await?;
        if is_new {
            follower.progress.finished_shards = std::mem::take(&mut follower.closed_shards);
            for shard in std::mem::take(&mut follower.iterators).into_keys() {
                if !follower.progress.finished_shards.contains(&shard) {
                    let iterator = follower.iterator(&shard, "LATEST").await?;
                    follower.iterators.insert(shard, iterator);
                }
            }
        }
        Ok(follower)
    }

    /// Reads one page of each shard.
    pub async fn poll(&mut self, parallel: usize) -> Result<Activity> {
        let reads =
            stream::iter(&self.iterators).map(|(shard, iterator)| self.read(shard, iterator));
        let pages: Vec<_> = reads.buffered(parallel).try_collect().await?;
        let mut activity = Activity::None;
        for (shard, mut page) in std::mem::take(&mut self.iterators).into_keys().zip(pages) {
            for record in take_list(&mut page["Records"]) {
                let is_expiry = record["userIdentity"].is_object();
                activity = activity.max(if is_expiry {
                    Activity::Background
                } else {
                    Activity::Writes
                });
                self.changed.insert(record["dynamodb"]["Keys"].to_string());
                self.progress
                    .positions
                    .insert(shard.clone(), record["dynamodb"]["SequenceNumber"].clone());
            }
            match page["NextShardIterator"].take() {
                Json::Null => {
                    self.progress.positions.remove(&shard);
                    self.progress.finished_shards.insert(shard.clone());
                    self.closed_shards.insert(shard);
                }
                next => drop(self.iterators.insert(shard, next)),
            }
        }
        self.progress.read_at = Timestamp::now().as_second();
        if !self.closed_shards.is_empty() {
            activity = activity.max(Activity::Background);
            self.discover_shards().await?;
        }
        Ok(activity)
    }

    /// Copies the changed items, and returns their number.
    pub async fn apply(&mut self, target: &Client, parallel: usize) -> Result<usize> {
        let keys = Vec::from_iter(std::mem::take(&mut self.changed));
        stream::iter(keys.chunks(MAX_BATCH_ITEMS))
            .map(Ok)
            .try_for_each_concurrent(parallel, |keys| {
                items::synchronize(self.source, target, self.table, keys)
            })
            .await?;
        Ok(keys.len())
    }

    /// Adds the new shards. A finished one counts as closed until a child of it is listed.
    async fn discover_shards(&mut self) -> Result<()> {
        let mut after = Json::Null;
        loop {
            let request = json!({ "StreamArn": self.progress.arn, "ExclusiveStartShardId": after });
            let mut stream =
                self.source.call_streams("DescribeStream", request).await?["StreamDescription"]
                    .take();
            match stream["StreamStatus"].as_str() {
                Some("ENABLED") => {}
                Some("ENABLING") => {
                    tokio::time::sleep(POLL_INTERVAL).await;
                    continue;
                }
                _ => bail!(
                    "the stream of {} was disabled, so changes may be missing",
                    self.table
                ),
            }
            for shard in take_list(&mut stream["Shards"]) {
                let finished = &self.progress.finished_shards;
                if let Some(parent) = shard["ParentShardId"]
                    .as_str()
                    .filter(|it| finished.contains(*it))
                {
                    self.closed_shards.remove(parent);
                }
                let id = shard["ShardId"].as_str().context("a shard has no ID")?;
                if !finished.contains(id) {
                    self.iterators.entry(id.into()).or_default();
                    if shard["SequenceNumberRange"]["EndingSequenceNumber"].is_string() {
                        self.closed_shards.insert(id.into());
                    }
                }
            }
            after = stream["LastEvaluatedShardId"].take();
            if after.is_null() {
                return Ok(());
            }
        }
    }

    async fn read(&self, shard: &str, iterator: &Json) -> Result<Json> {
        let get = |iterator: &Json| {
            self.source
                .call_streams("GetRecords", json!({ "ShardIterator": iterator }))
        };
        if !iterator.is_null() {
            match get(iterator).await {
                Err(error) if has_code(&error, "ExpiredIteratorException") => {}
                result => return result,
            }
        }
        get(&self.iterator(shard, "TRIM_HORIZON").await?).await
    }

    /// An iterator after the shard's last record that was read, or else of the type `fallback`.
    async fn iterator(&self, shard: &str, fallback: &str) -> Result<Json> {
        let position = self.progress.positions.get(shard);
        let request = json!({
            "StreamArn": self.progress.arn,
            "ShardId": shard,
            "ShardIteratorType": position.map_or(fallback, |_| "AFTER_SEQUENCE_NUMBER"),
            "SequenceNumber": position,
        });
        Ok(self
            .source
            .call_streams("GetShardIterator", request)
            .await?["ShardIterator"]
            .take())
    }
}
