//! The replica manager's part in transactions: which batches need the coordinator's verification, and DescribeProducers.

use std::collections::BTreeSet;

use quorate_kafka::apis::*;
use quorate_kafka::{BatchHeader, ErrorCode};

use super::ReplicaManager;
use crate::cluster::PartitionEpoch;

/// The producer id and epoch that the transaction coordinator has confirmed for a request, or the error for unverified batches.
pub type Verdict = Result<(i64, i16), ErrorCode>;

impl ReplicaManager {
    /// The partition, if this broker leads it and the producer has no open transaction in it.
    pub fn unverified(
        &self,
        topic: &str,
        index: i32,
        (producer, epoch): (i64, i16),
    ) -> Option<PartitionEpoch> {
        let partition = self.replica(topic, index)?;
        let leader_epoch = partition.epoch().ok()?;
        let is_open = partition.log().ok()?.open_transaction(producer) == Some(epoch);
        (!is_open).then(|| PartitionEpoch {
            topic: topic.to_owned(),
            index,
            leader_epoch,
        })
    }

    /// Checks that a transactional batch continues a transaction, or is verified to begin one.
    pub(super) fn check_transaction(
        &self,
        topic: &str,
        index: i32,
        header: &BatchHeader,
        verdict: Verdict,
    ) -> Result<(), ErrorCode> {
        let producer = (header.producer_id, header.producer_epoch);
        match header.base_sequence >= 0
            && (self.unverified(topic, index, producer).is_none() || verdict? == producer)
        {
            true => Ok(()),
            false => Err(ErrorCode::INVALID_RECORD),
        }
    }

    /// Handles DescribeProducers.
    pub fn describe_producers(
        &mut self,
        request: DescribeProducersRequest,
    ) -> DescribeProducersResponse {
        let (mut response, mut seen) = (DescribeProducersResponse::default(), BTreeSet::new());
        for TopicPartitions { name, partitions } in request.topics {
            let partitions = partitions.into_iter().map(|index| {
                let found = self.partition(&name, index).and_then(|(id, partition)| {
                    match seen.insert(id) {
                        true => Ok(partition.log()?.producers()),
                        false => Err(ErrorCode::INVALID_REQUEST),
                    }
                });
                ProducersPartition {
                    index,
                    error: found.as_ref().err().copied().unwrap_or_default(),
                    message: None,
                    producers: found.unwrap_or_default(),
                }
            });
            response.topics.push(ProducersTopic {
                partitions: partitions.collect(),
                name,
            });
        }
        response
    }
}
