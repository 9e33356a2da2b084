//! The transaction coordinator's handlers for Kafka's ListTransactions and DescribeTransactions.

use std::collections::BTreeSet;

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use super::TransactionCoordinator;
use super::metadata::State;
use crate::Millis;
use crate::dedup::dedup_by_key;
use crate::offsets_topic::{PARTITIONS, partition_for};
use crate::replica_manager::ReplicaManager;

impl TransactionCoordinator {
    /// Handles ListTransactions.
    pub fn list(
        &self,
        replicas: &ReplicaManager,
        request: ListTransactionsRequest,
        now: Millis,
    ) -> ListTransactionsResponse {
        let (states, producers) = (
            BTreeSet::from_iter(request.states),
            BTreeSet::from_iter(request.producers),
        );
        let all = self.shards.values().flat_map(|shard| &shard.transactions);
        let listed = all.filter_map(|(name, known)| {
            let metadata = &known.metadata;
            let (producer, state) = (metadata.current.id, format!("{:?}", metadata.state));
            let is_running = metadata.state == State::Ongoing || metadata.state.is_completing();
            let matches = (states.is_empty() || states.contains(&state))
                && (producers.is_empty() || producers.contains(&producer))
                && (request.min_duration_ms < 0
                    || is_running && now - metadata.started_at > request.min_duration_ms);
            matches.then(|| ListedTransaction {
                transaction: name.clone(),
                producer,
                state,
            })
        });
        let mut errors = (0..PARTITIONS).filter_map(|index| self.shard(replicas, index).err());
        let names = State::ALL.map(|state| format!("{state:?}"));
        ListTransactionsResponse {
            throttle_ms: 0,
            error: errors
                .find(|error| *error != ErrorCode::NOT_COORDINATOR)
                .unwrap_or_default(),
            transactions: listed.collect(),
            unknown_states: states
                .into_iter()
                .filter(|state| !names.contains(state))
                .collect(),
        }
    }

    /// Handles DescribeTransactions.
    pub fn describe(
        &self,
        replicas: &ReplicaManager,
        request: DescribeTransactionsRequest,
    ) -> DescribeTransactionsResponse {
        let described = dedup_by_key(request.transactions, String::clone)
            .into_iter()
            .map(|transaction| {
                let shard = self.shard(replicas, partition_for(&transaction));
                let metadata = match shard.and_then(|shard| {
                    shard
                        .transactions
                        .get(&transaction)
                        .ok_or(ErrorCode::TRANSACTIONAL_ID_NOT_FOUND)
                }) {
                    Ok(known) => &known.metadata,
                    Err(error) => {
                        return DescribedTransaction {
                            error,
                            transaction,
                            ..Default::default()
                        };
                    }
                };
                let topics = metadata
                    .partitions
                    .iter()
                    .map(|(name, indexes)| TopicPartitions {
                        name: name.clone(),
                        partitions: indexes.iter().copied().collect(),
                    });
                DescribedTransaction {
                    error: ErrorCode::NONE,
                    transaction,
                    state: format!("{:?}", metadata.state),
                    timeout_ms: metadata.timeout_ms,
                    start_time: metadata.started_at,
                    producer: metadata.current.id,
                    epoch: metadata.current.epoch,
                    topics: topics.collect(),
                }
            });
        DescribeTransactionsResponse {
            throttle_ms: 0,
            transactions: described.collect(),
        }
    }
}
