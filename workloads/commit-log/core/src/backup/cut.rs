//! Takes the cut of a backup: the high watermarks of all partitions, while no transaction ends.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_kafka::ErrorCode;

use super::client::ClusterClient;
use crate::cluster::ClusterMetadata;
use crate::internal_apis::*;
use crate::internal_topics::TRANSACTION_STATE;
use crate::{Millis, SCHEMAS_TOPIC, offsets_topic};

/// The longest that an attempt delays a transaction's markers.
const MARKER_PAUSE: Millis = 2000;
const DRAIN_POLL_INTERVAL: Duration = Duration::from_millis(2);
/// How long compaction stays paused after this broker dies. It covers one upload with its retries.
const COMPACTION_PAUSE: Millis = 300_000;
const RENEWAL_INTERVAL: Millis = 30_000;

/// What a backup is to contain.
pub struct Cut<'a, C: ClusterClient> {
    pub metadata: ClusterMetadata,
    pub logs: Vec<LogCut>,
    pub pause: Pause<'a, C>,
}

/// A partition at the cut.
pub struct LogCut {
    pub name: String,
    pub topic: u128,
    pub index: i32,
    pub log: LogDescription,
}

impl<'a, C: ClusterClient> Cut<'a, C> {
    /// Makes one attempt. Compaction is still paused afterwards.
    pub fn take(client: &'a C, pause_id: i64) -> Result<Self> {
        let metadata = client.metadata()?;
        let brokers = metadata
            .brokers
            .keys()
            .copied()
            .filter(|it| metadata.is_live(*it));
        let pause = Pause {
            client,
            id: pause_id,
            brokers: brokers.collect(),
            renewed: client.now(),
        };
        // An attempt that cannot succeed must not delay transactions.
        read_high_watermarks(client, &metadata)?;

        let states = metadata
            .topics
            .get(TRANSACTION_STATE)
            .filter(|_| metadata.has_transactions);
        let coordinators: BTreeMap<_, _> = (0..)
            .zip(
                states
                    .into_iter()
                    .flat_map(|it| &it.partitions)
                    .map(|it| it.epoch),
            )
            .collect();
        let (deadline, mut begins) = (client.now() + MARKER_PAUSE, true);
        while pause.send(std::mem::take(&mut begins), MARKER_PAUSE)? != coordinators {
            ensure!(
                client.now() < deadline,
                "a decided transaction cannot write its markers"
            );
            client.sleep(DRAIN_POLL_INTERVAL);
        }
        let logs = read_high_watermarks(client, &metadata)?;
        ensure!(
            pause.send(false, 0)? == coordinators,
            "a transaction coordinator did not stay paused"
        );

        // A deposed leader or coordinator may have responded, or a transaction may have a new partition.
        let latest = client.latest_metadata()?;
        ensure!(
            epochs(&latest).eq(epochs(&metadata)),
            "partitions or their leaders keep changing"
        );
        Ok(Self {
            metadata: ClusterMetadata::clone(&latest),
            logs,
            pause,
        })
    }
}

fn epochs(metadata: &ClusterMetadata) -> impl Iterator<Item = (u128, i32)> {
    metadata
        .topics
        .values()
        .flat_map(|topic| topic.partitions.iter().map(|it| (topic.id, it.epoch)))
}

/// The order in which high watermarks are read, from 0 to 2. A group's offsets refer to earlier
/// records, and those to earlier schemas.
fn cut_stage(topic: &str) -> u8 {
    match topic {
        offsets_topic::NAME => 0,
        SCHEMAS_TOPIC => 2,
        _ => 1,
    }
}

fn read_high_watermarks(
    client: &impl ClusterClient,
    metadata: &ClusterMetadata,
) -> Result<Vec<LogCut>> {
    let mut requests = BTreeMap::<_, (Vec<_>, DescribeLogsRequest)>::new();
    for (name, topic) in &metadata.topics {
        for (index, state) in (0..).zip(&topic.partitions) {
            ensure!(
                state.leader >= 0,
                "partition {index} of {name} has no leader"
            );
            let (names, request) = requests.entry((cut_stage(name), state.leader)).or_default();
            names.push(name.clone());
            request.logs.push(LogQuery {
                topic: topic.id,
                index,
                leader_epoch: state.epoch,
                ends: Vec::new(),
            });
        }
    }
    let mut cuts = Vec::new();
    for ((_, leader), (names, request)) in requests {
        let logs = client.request(leader, &request)?;
        for ((name, LogQuery { topic, index, .. }), log) in
            names.into_iter().zip(request.logs).zip(logs)
        {
            ensure!(
                log.error == ErrorCode::NONE,
                "partition {index} of {name} is not available: {}",
                log.error
            );
            if name != TRANSACTION_STATE {
                cuts.push(LogCut {
                    name,
                    topic,
                    index,
                    log,
                });
            }
        }
    }
    Ok(cuts)
}

/// A pause on the brokers that were live at the cut. It ends when it is dropped.
pub struct Pause<'a, C: ClusterClient> {
    client: &'a C,
    pub id: i64,
    brokers: Vec<i32>,
    renewed: Millis,
}

impl<C: ClusterClient> Pause<'_, C> {
    /// Keeps compaction paused.
    pub fn renew(&mut self) {
        if self.client.now() - self.renewed > RENEWAL_INTERVAL {
            self.set_compaction_pause(COMPACTION_PAUSE);
            self.renewed = self.client.now();
        }
    }

    /// Lets compaction resume.
    pub fn end(&mut self) {
        self.set_compaction_pause(0);
        self.brokers.clear();
    }

    fn set_compaction_pause(&self, compaction_ms: Millis) {
        let request = PauseRequest {
            pause: self.id,
            compaction_ms,
            ..Default::default()
        };
        for broker in &self.brokers {
            // The pause expires by itself, and every read checks that it has not.
            let _ = self.client.request(*broker, &request);
        }
    }

    /// Returns the epochs of the coordinators that have drained.
    fn send(&self, begins: bool, markers_ms: Millis) -> Result<BTreeMap<i32, i32>> {
        let request = PauseRequest {
            pause: self.id,
            begins,
            markers_ms,
            compaction_ms: COMPACTION_PAUSE,
        };
        let mut drained = BTreeMap::new();
        for broker in &self.brokers {
            drained.extend(self.client.request(*broker, &request)?.drained);
        }
        Ok(drained)
    }
}

impl<C: ClusterClient> Drop for Pause<'_, C> {
    fn drop(&mut self) {
        self.end();
    }
}
