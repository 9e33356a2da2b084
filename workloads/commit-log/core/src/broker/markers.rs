//! A leader's side of ending a transaction: appends markers, and reports them once they are committed.

use std::collections::{BTreeMap, VecDeque};

use quorate_kafka::apis::*;
use quorate_kafka::{ErrorCode, Marker};

use super::Broker;
use crate::clients::RequestContext;
use crate::cluster::{MarkersWritten, Message, PartitionEpoch, PartitionId, WriteMarkers};
use crate::{Millis, Offset, offsets_topic};

/// The markers that wait for each partition's high watermark, in log order.
pub type PendingMarkers = BTreeMap<PartitionId, VecDeque<PendingMarker>>;

/// A marker that is appended but not committed.
pub struct PendingMarker {
    end: Offset,
    leader_epoch: i32,
    /// Set if the group coordinator must apply it.
    for_groups: Option<Marker>,
    requester: Requester,
}

enum Requester {
    Coordinator(i32, MarkersWritten),
    Admin(RequestContext, WriteTxnMarkersRequest),
}

impl Broker {
    /// Handles a coordinator's markers. It retries those that are not reported.
    pub(super) fn write_markers(&mut self, from: i32, write: WriteMarkers, now: Millis) {
        if !self.is_coordinator_epoch(&write.transaction, write.marker.coordinator_epoch) {
            return;
        }
        for partition in write.partitions {
            let written = MarkersWritten {
                transaction: write.transaction.clone(),
                decision: write.decision,
                partition: partition.clone(),
            };
            let _ = self.append_marker(
                &partition,
                write.marker,
                Requester::Coordinator(from, written),
                now,
            );
        }
    }

    /// Handles WriteTxnMarkers as admin clients send it: the abort of one open transaction in one partition.
    pub(super) fn abort_transaction(
        &mut self,
        request: WriteTxnMarkersRequest,
        call: &RequestContext,
        now: Millis,
    ) -> Option<WriteTxnMarkersResponse> {
        let appended = self
            .validate_abort(&request)
            .and_then(|(partition, marker)| {
                self.append_marker(
                    &partition,
                    marker,
                    Requester::Admin(call.clone(), request.clone()),
                    now,
                )
            });
        appended.err().map(|error| request.response(error))
    }

    /// Reports the markers of a partition that are committed, and drops those of an earlier leader epoch.
    pub(super) fn complete_markers(&mut self, id: PartitionId) {
        let Some(queue) = self.markers.get_mut(&id) else {
            return;
        };
        let partition = self
            .replicas
            .partitions()
            .get(&id)
            .filter(|one| one.fault().is_none());
        let epoch = partition.and_then(|one| one.epoch().ok());
        let committed = partition.and_then(|one| one.high_watermark().ok());
        while let Some(done) =
            queue.pop_front_if(|one| Some(one.leader_epoch) != epoch || Some(one.end) <= committed)
        {
            let is_committed = Some(done.leader_epoch) == epoch;
            if let Some(marker) = done.for_groups.filter(|_| is_committed) {
                self.groups.end_transaction(id.index, marker);
            }
            match done.requester {
                Requester::Coordinator(to, written) if is_committed => {
                    self.channel.send(to, Message::MarkersWritten(written))
                }
                Requester::Coordinator(..) => {}
                Requester::Admin(call, request) => {
                    let error = if is_committed {
                        ErrorCode::NONE
                    } else {
                        ErrorCode::NOT_LEADER_OR_FOLLOWER
                    };
                    self.clients
                        .respond_with::<WriteTxnMarkersRequest>(&call, &request.response(error));
                }
            }
        }
        if queue.is_empty() {
            self.markers.remove(&id);
        }
    }

    fn validate_abort(
        &mut self,
        request: &WriteTxnMarkersRequest,
    ) -> Result<(PartitionEpoch, Marker), ErrorCode> {
        let [one @ WritableTxnMarker { commits: false, .. }] = &request.markers[..] else {
            return Err(ErrorCode::INVALID_REQUEST);
        };
        let (topic, index) = match &one.topics[..] {
            [topic] if topic.partitions.len() == 1 => (topic.name.clone(), topic.partitions[0]),
            _ => return Err(ErrorCode::INVALID_REQUEST),
        };
        let (_, partition) = self.replicas.partition(&topic, index)?;
        let (leader_epoch, log) = (partition.epoch()?, partition.log()?);
        if log
            .open_transaction(one.producer)
            .ok_or(ErrorCode::INVALID_TXN_STATE)?
            != one.epoch
        {
            return Err(ErrorCode::INVALID_PRODUCER_EPOCH);
        }
        if log
            .producer(one.producer)
            .is_some_and(|known| known.coordinator_epoch > one.coordinator_epoch)
        {
            return Err(ErrorCode::TRANSACTION_COORDINATOR_FENCED);
        }
        let marker = Marker {
            producer: one.producer,
            epoch: one.epoch,
            commits: false,
            coordinator_epoch: one.coordinator_epoch,
        };
        Ok((
            PartitionEpoch {
                topic,
                index,
                leader_epoch,
            },
            marker,
        ))
    }

    fn append_marker(
        &mut self,
        target: &PartitionEpoch,
        marker: Marker,
        requester: Requester,
        now: Millis,
    ) -> Result<(), ErrorCode> {
        let is_offsets = target.topic == offsets_topic::NAME;
        if is_offsets && !self.groups.has_loaded(target.index) {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        let (id, partition) = self.replicas.partition(&target.topic, target.index)?;
        partition.check_epoch(target.leader_epoch)?;
        let is_new = partition.append_marker(marker, now)?;
        let (end, queue) = (
            partition.log()?.end_offset(),
            self.markers.entry(id).or_default(),
        );
        let is_same = |other: &PendingMarker| matches!((&other.requester, &requester), (Requester::Coordinator(a, x), Requester::Coordinator(b, y)) if (a, x) == (b, y));
        if is_new || !queue.iter().any(is_same) {
            queue.push_back(PendingMarker {
                end,
                leader_epoch: target.leader_epoch,
                for_groups: (is_offsets && is_new).then_some(marker),
                requester,
            });
        }
        self.replicas.on_append(id);
        Ok(())
    }
}
