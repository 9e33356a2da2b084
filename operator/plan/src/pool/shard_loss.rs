//! Records and describes the losses that members report for their shards. Volumes alone do not show
//! them: a shard may continue from an intact volume that is out of date, or have no volume at all.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use quorate_api::ShardLoss;
use quorate_wire::ShardLossReport;

use super::report::saturating;

/// How long a loss of data that was only in memory is shown as a condition.
const NOTICE_PERIOD: SignedDuration = SignedDuration::from_hours(1);
/// The number of shards that a message describes.
const MAX_DESCRIBED: usize = 3;

/// What the members of a resource report about its shards.
#[derive(Clone, Debug, Default)]
pub struct ShardReports {
    /// The reports of all members, which may repeat or be out of date.
    pub losses: Vec<ShardLossReport>,
    /// Whether the data is meant to outlast its processes. A loss then holds the backups until the
    /// user accepts it. Otherwise there is no backup, and nothing for the user to decide.
    pub is_persistent: bool,
    /// When each pod last gave up data in a salvage or an unclean election, in Unix milliseconds.
    pub salvages: BTreeMap<String, i64>,
}

impl ShardReports {
    /// Updates the latest salvage of each pod, and returns the pods that have a new one.
    pub(super) fn record_salvages(&self, recorded: &mut BTreeMap<String, i64>) -> Vec<String> {
        let mut pods = Vec::new();
        for (pod, &time) in &self.salvages {
            if recorded.insert(pod.clone(), time) != Some(time) {
                pods.push(pod.clone());
            }
        }
        pods
    }

    /// Updates the latest loss of each shard, and returns those that are new.
    pub(super) fn record(&self, recorded: &mut Vec<ShardLoss>, now: Timestamp) -> Vec<ShardLoss> {
        let mut reports: Vec<_> = self.losses.iter().collect();
        reports.sort_by_key(|it| (it.shard, Reverse(it.epoch)));
        let mut new = Vec::new();
        for report in reports {
            let loss = ShardLoss {
                shard: i32::try_from(report.shard).unwrap_or(i32::MAX),
                epoch: saturating(report.epoch),
                time: Time(now),
                members: report.members.clone(),
                source: report.source.clone(),
            };
            let covers = |it: &ShardLoss| it.shard == loss.shard && it.epoch >= loss.epoch;
            if !recorded.iter().any(covers) {
                recorded.retain(|it| it.shard != loss.shard);
                recorded.push(loss.clone());
                new.push(loss);
            }
        }
        recorded.sort_by_key(|it| it.shard);
        new
    }

    /// The message for recent losses of data that was only in memory.
    pub(super) fn notice(&self, recorded: &[ShardLoss], now: Timestamp) -> Option<String> {
        let is_recent = |it: &&ShardLoss| now.duration_since(it.time.0) < NOTICE_PERIOD;
        let recent = recorded.iter().filter(is_recent);
        describe(recent.filter(|_| !self.is_persistent))
    }
}

/// The cause and the effect of the latest of these losses. `None` if there are none.
pub(super) fn describe<'a>(losses: impl Iterator<Item = &'a ShardLoss>) -> Option<String> {
    let mut losses: Vec<_> = losses.collect();
    losses.sort_by_key(|it| Reverse(it.time.0.as_second()));
    let describe = |loss: &&ShardLoss| {
        let effect = loss.source.as_ref().map_or_else(
            || "restarted empty".to_owned(),
            |pod| format!("fell back to the out-of-sync copy on {pod}, which may lack writes,"),
        );
        format!(
            "shard {} {effect} at {}, because its in-sync members ({}) restarted without their data",
            loss.shard,
            loss.time.0.strftime("%Y-%m-%dT%H:%M:%SZ"),
            loss.members.join(", ")
        )
    };
    let mut parts: Vec<_> = losses.iter().take(MAX_DESCRIBED).map(describe).collect();
    if losses.len() > MAX_DESCRIBED {
        parts.push(format!(
            "status.data.shardLosses lists all {}",
            losses.len()
        ));
    }
    (!parts.is_empty()).then(|| parts.join("; "))
}
