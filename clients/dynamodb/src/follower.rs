//! Learns from a table's stream which items have changed, and copies those again.
//!
//! The items are read from the table, not from the records. So every view type works, and the order
//! of records and shards does not matter.
//!
//! No listing of the shards is known to be complete: AWS lists a new shard some time after its
//! parent has closed. So listings are repeated, and each only adds to what is known.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use serde_json::{Value as Json, json};

use crate::checkpoint::StreamProgress;
use crate::client::{Client, has_code, take_list};
use crate::items::{self, MAX_BATCH_ITEMS};

/// The rate at which Lambda polls a shard.
pub const POLL_INTERVAL: Duration = Duration::from_millis(250);
const LIST_INTERVAL: Duration = Duration::from_secs(5);
/// An hour less than a stream's retention.
const MAX_PAUSE_SECONDS: i64 = 23 * 3600;

pub struct Follower<'a> {
    source: &'a Client,
    pub table: &'a str,
    /// It may be saved only while no change is waiting.
    pub progress: StreamProgress,
    /// The unfinished shards. The iterator is null until it is needed.
    iterators: BTreeMap<String, Json>,
    /// The shards that a listing or their last page has shown to be closed.
    closed_shards: BTreeSet<String>,
    /// The shards that a listed one names as its parent.
    parents: BTreeSet<String>,
    listed_at: Instant,
    /// The keys as JSON text.
    changed: BTreeSet<String>,
}

/// What a poll has found.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Activity {
    None,
    /// Only TTL deletions or a change of shards, which writes may still follow.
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
            parents: BTreeSet::new(),
            listed_at: Instant::now(),
            changed: BTreeSet::new(),
        };
        follower.discover_shards().await?;
        if is_new {
            // Their records are older than the scan.
            follower.progress.finished_shards = follower.closed_shards.clone();
            for shard in std::mem::take(&mut follower.iterators).into_keys() {
                if !follower.progress.finished_shards.contains(&shard) {
                    let iterator = follower.iterator(&shard, "LATEST").await?;
                    follower.iterators.insert(shard, iterator);
                }
            }
        }
        Ok(follower)
    }

    /// Reads one page of each shard. A poll that may be the last one lists the shards first.
    pub async fn poll(&mut self, parallel: usize, may_be_last: bool) -> Result<Activity> {
        if may_be_last || self.gap().is_some() || self.listed_at.elapsed() >= LIST_INTERVAL {
            self.discover_shards().await?;
        }
        let is_changing = self
            .iterators
            .iter()
            .any(|(shard, iterator)| iterator.is_null() || self.closed_shards.contains(shard));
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
                    // It may have a child that the last listing lacked.
                    activity = activity.max(Activity::Background);
                }
                next => drop(self.iterators.insert(shard, next)),
            }
        }
        self.progress.read_at = Timestamp::now().as_second();
        if is_changing || self.gap().is_some() {
            activity = activity.max(Activity::Background);
        }
        Ok(activity)
    }

    /// Describes a shard that must exist, but has not been listed. Writes may be going to it.
    pub fn gap(&self) -> Option<String> {
        match self.closed_shards.difference(&self.parents).next() {
            Some(shard) => Some(format!("the successor of the closed shard {shard}")),
            None => self.iterators.is_empty().then(|| "an open shard".into()),
        }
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

    /// Adds the shards of a new listing.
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
                let id = shard["ShardId"].as_str().context("a shard has no ID")?;
                self.parents
                    .extend(shard["ParentShardId"].as_str().map(str::to_owned));
                let is_finished = self.progress.finished_shards.contains(id);
                if is_finished || shard["SequenceNumberRange"]["EndingSequenceNumber"].is_string() {
                    self.closed_shards.insert(id.into());
                }
                if !is_finished {
                    self.iterators.entry(id.into()).or_default();
                }
            }
            after = stream["LastEvaluatedShardId"].take();
            if after.is_null() {
                self.listed_at = Instant::now();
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
