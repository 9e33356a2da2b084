//! The group coordinator's handler for Kafka's TxnOffsetCommit. The offsets take effect with the transaction's marker.

use quorate_kafka::apis::*;
use quorate_kafka::{ErrorCode, Marker, ProducerStamp};

use super::GroupCoordinator;
use crate::Millis;
use crate::clients::{Clients, RequestContext};
use crate::planted::planted;
use crate::replica_manager::ReplicaManager;

impl GroupCoordinator {
    /// Handles TxnOffsetCommit, given the transaction coordinator's verdict.
    pub fn txn_offset_commit(
        &mut self,
        replicas: &mut ReplicaManager,
        clients: &mut Clients,
        request: TxnOffsetCommitRequest,
        verified: Result<(), ErrorCode>,
        call: &RequestContext,
        now: Millis,
    ) {
        let stamp = ProducerStamp {
            producer: request.producer,
            epoch: request.epoch,
            sequence: -1,
        };
        let topics = request.topics.into_iter().map(|topic| {
            let partitions = topic.partitions.into_iter().map(|one| CommitPartition {
                index: one.index,
                offset: one.offset,
                leader_epoch: one.leader_epoch,
                metadata: one.metadata,
            });
            CommitTopic {
                name: topic.name,
                partitions: partitions.collect(),
            }
        });
        let request = OffsetCommitRequest {
            group: request.group,
            generation: request.generation,
            member: request.member,
            instance: request.instance,
            retention_ms: -1,
            topics: topics.collect(),
        };
        // A producer that names its consumer is fenced together with it (KIP-447).
        let allowed = match self.may_commit(replicas, &request, now) {
            Err(ErrorCode::UNKNOWN_MEMBER_ID)
                if request.generation < 0 && request.member.is_empty() =>
            {
                verified
            }
            Ok(()) | Err(ErrorCode::REBALANCE_IN_PROGRESS) => verified,
            Err(ErrorCode::ILLEGAL_GENERATION | ErrorCode::STALE_MEMBER_EPOCH)
                if planted!(TxnCommitIgnoresGeneration) =>
            {
                verified
            }
            Err(ErrorCode::STALE_MEMBER_EPOCH) => Err(ErrorCode::ILLEGAL_GENERATION),
            refused => refused,
        };
        let commit = self.prepare_commit(replicas, request, allowed, Some(stamp), call, now);
        self.write_commit(replicas, clients, commit, now);
    }

    /// Applies a marker that is committed in an offsets partition.
    pub fn end_transaction(&mut self, index: i32, marker: Marker) {
        for ((group, partition), offset) in self.pending.end(index, marker.producer, marker.commits)
        {
            self.offsets
                .entry(group)
                .or_default()
                .insert(partition, offset);
        }
    }
}
