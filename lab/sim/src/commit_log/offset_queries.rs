//! The queries with which a consumer finds its position after a failover. The latest offset covers
//! all acknowledged records (KIP-207), and no epoch ends below what it had committed (KIP-320).

use bytes::Bytes;
use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use super::classic_group;
use super::client::state::TOPIC;
use super::codec::{encode, read};
use super::state::{Event, World};
use crate::queue::ms;

/// The client's connection on every broker.
pub const CONNECTION: usize = classic_group::FIRST_CONNECTION - 1;
/// Correlation ids, which identify the type of a response.
const LATEST: i32 = 1;
const EPOCH_END: i32 = 2;

impl World {
    /// Queries the leader of partition 0, which responds at once.
    pub(super) fn query_offsets(&mut self) {
        let pause = self.rng.u64(..ms(30));
        self.after(pause, Event::QueryOffsets);
        let Some(partition) = self.kind.metadata.partition(TOPIC, 0) else {
            return;
        };
        let leader_epoch = partition.epoch;
        let leader = usize::try_from(partition.leader).ok();
        let Some(at) = leader.filter(|at| !self.nodes[*at].is_paused()) else {
            return;
        };
        if let Some((epoch, _)) = self.kind.oracle.latest_offset
            && epoch < leader_epoch
        {
            let partitions = vec![EpochPartition {
                index: 0,
                leader_epoch,
                epoch,
            }];
            let topics = vec![EpochTopic {
                name: TOPIC.into(),
                partitions,
            }];
            let request = OffsetForLeaderEpochRequest {
                replica: -1,
                topics,
            };
            self.reconnect_and_deliver(CONNECTION, at, encode(EPOCH_END, 3, &request));
        }
        let partitions = vec![ListOffsetsPartition {
            index: 0,
            leader_epoch,
            timestamp: -1,
        }];
        let topics = vec![ListOffsetsTopic {
            name: TOPIC.into(),
            partitions,
        }];
        let request = ListOffsetsRequest {
            topics,
            ..Default::default()
        };
        self.reconnect_and_deliver(CONNECTION, at, encode(LATEST, 5, &request));
    }

    pub(super) fn on_offsets_response(&mut self, frame: Bytes) {
        let oracle = &mut self.kind.oracle;
        if frame.starts_with(&LATEST.to_be_bytes()) {
            let response = &read::<ListOffsetsRequest>(frame, 5).topics[0].partitions[0];
            if response.error == ErrorCode::NONE {
                oracle.check_log_end(0, response.offset);
                let epoch = self.kind.metadata.topics[TOPIC].partitions[0].epoch;
                oracle.latest_offset = Some((epoch, response.offset));
            }
            return;
        }
        let response = &read::<OffsetForLeaderEpochRequest>(frame, 3).topics[0].partitions[0];
        if let (ErrorCode::NONE, Some((epoch, committed @ 1..))) =
            (response.error, oracle.latest_offset)
        {
            assert!(
                response.end >= committed,
                "truncation: epoch {epoch} had committed {committed} records, but {response:?}"
            );
            self.counters.add("ends of leader epochs checked");
        }
    }
}
