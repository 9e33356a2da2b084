//! An administrator who aborts open transactions with `WriteTxnMarkers`.
//!
//! No transaction hangs in a correct cluster, and the abort of a live one would tear it. So a valid
//! request is sent only for a transaction that its coordinator is aborting too.

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::{TopicPartitions, WritableTxnMarker, WriteTxnMarkersRequest};

use super::producer::TOPIC;
use crate::commit_log::state::World;

impl World {
    /// Sends a request for an open transaction of a random partition, if it has one.
    pub(in crate::commit_log) fn abort_as_admin(&mut self) -> Option<()> {
        let index = self.rng.i32(0..self.kind.parameters.partitions);
        let at = self.current_leader(TOPIC, index)?;
        let id = self.kind.metadata.partition_id(TOPIC, index).ok()?;
        let producer = *self.rng.choice(self.kind.logs.get(&id)?.open.keys())?;
        let log = self.log(at, id)?;
        let epoch = log.open_transaction(producer)?;
        let mut marker = WritableTxnMarker {
            producer,
            epoch,
            commits: false,
            topics: vec![TopicPartitions {
                name: TOPIC.into(),
                partitions: vec![index],
            }],
            coordinator_epoch: log.producer(producer)?.coordinator_epoch,
        };
        let model = &mut self.kind.transactions.model;
        let is_valid = model.is_aborting(producer);
        if is_valid {
            model.admin_aborts.insert((producer, epoch));
        } else {
            match self.rng.u8(..4) {
                0 => marker.commits = true,
                1 => marker.epoch -= 1,
                2 => marker.epoch += 1,
                _ => marker.coordinator_epoch -= 1,
            }
        }
        let request = WriteTxnMarkersRequest {
            markers: vec![marker],
        };
        // There is no response yet if the marker was appended.
        let error = self.query(at, 1, &request);
        let error = error.map(|it| it.markers[0].topics[0].partitions[0].error);
        let is_open = self.log(at, id)?.open_transaction(producer).is_some();
        if is_valid {
            let is_unavailable = matches!(
                error,
                Some(ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::KAFKA_STORAGE_ERROR)
            );
            assert!(
                is_unavailable || error.is_none() && !is_open,
                "abort: {request:?} gets {error:?} before its marker is committed"
            );
            self.counters
                .add_if("transactions aborted by an administrator", !is_open);
        } else {
            assert!(
                is_open && error.is_some_and(|it| it != ErrorCode::NONE),
                "abort: the invalid {request:?} gets {error:?}"
            );
            self.counters.add("invalid aborts refused");
        }
        Some(())
    }
}
