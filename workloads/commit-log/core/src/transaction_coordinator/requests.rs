//! The transaction coordinator's handlers for InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn, EndTxn and leaders'
//! verifications. Every response is an [`Output`].

use quorate_kafka::apis::*;
use quorate_kafka::{ErrorCode, Request};

use super::TransactionCoordinator;
use super::metadata::{ProducerEpoch, ProducerIds, TransactionMetadata};
use super::shard::{Deferred, Outcome, Output, Responder};
use crate::Millis;
use crate::clients::RequestContext;
use crate::cluster::{Message, TransactionVerified, VerifyTransaction};
use crate::offsets_topic::{self, partition_for};
use crate::replica_manager::ReplicaManager;

/// `transaction.max.timeout.ms`.
pub const MAX_TRANSACTION_TIMEOUT_MS: i32 = 15 * 60 * 1000;
/// Limit on the length of a transactional id.
const MAX_ID_BYTES: usize = 1024;

impl TransactionCoordinator {
    /// Handles InitProducerId with a transactional id.
    pub fn init_producer_id(
        &mut self,
        replicas: &mut ReplicaManager,
        request: InitProducerIdRequest,
        call: &RequestContext,
        now: Millis,
    ) -> Option<InitProducerIdResponse> {
        let responder =
            responder::<InitProducerIdRequest>(call, 4, |error, next| InitProducerIdResponse {
                throttle_ms: 0,
                error,
                producer: next.id,
                epoch: next.epoch,
            });
        let (name, caller) = (
            request.transaction.unwrap_or_default(),
            caller(request.producer, request.epoch),
        );
        self.serve(replicas, &name, responder, now, |metadata, ids| {
            if !(1..=MAX_ID_BYTES).contains(&name.len()) {
                return Err(ErrorCode::INVALID_REQUEST);
            }
            if !(1..=MAX_TRANSACTION_TIMEOUT_MS).contains(&request.transaction_timeout_ms) {
                return Err(ErrorCode::INVALID_TRANSACTION_TIMEOUT);
            }
            metadata.init(caller, request.transaction_timeout_ms, ids)
        });
        None
    }

    /// Handles AddPartitionsToTxn. It adds all partitions or none.
    pub fn add_partitions(
        &mut self,
        replicas: &mut ReplicaManager,
        request: AddPartitionsToTxnRequest,
        call: &RequestContext,
        now: Millis,
    ) -> Option<AddPartitionsToTxnResponse> {
        let partitions = request.topics.iter().flat_map(|topic| {
            topic
                .partitions
                .iter()
                .map(|index| (topic.name.as_str(), *index))
        });
        let partitions: Vec<_> = partitions.collect();
        if check_known(replicas, &partitions).is_err() {
            let error = |topic: &str, index| {
                replicas
                    .metadata()
                    .partition_id(topic, index)
                    .err()
                    .unwrap_or(ErrorCode::OPERATION_NOT_ATTEMPTED)
            };
            return Some(AddPartitionsToTxnResponse {
                throttle_ms: 0,
                topics: CommittedTopic::results(&request.topics, error),
            });
        }
        let topics = request.topics.clone();
        let responder = responder::<AddPartitionsToTxnRequest>(call, 2, move |error, _| {
            AddPartitionsToTxnResponse {
                throttle_ms: 0,
                topics: CommittedTopic::results(&topics, |_, _| error),
            }
        });
        self.serve(
            replicas,
            &request.transaction,
            responder,
            now,
            |metadata, _| metadata.add(caller(request.producer, request.epoch), &partitions, now),
        );
        None
    }

    /// Handles AddOffsetsToTxn.
    pub fn add_offsets(
        &mut self,
        replicas: &mut ReplicaManager,
        request: AddOffsetsToTxnRequest,
        call: &RequestContext,
        now: Millis,
    ) -> Option<AddOffsetsToTxnResponse> {
        let responder =
            responder::<AddOffsetsToTxnRequest>(call, 2, |error, _| AddOffsetsToTxnResponse {
                throttle_ms: 0,
                error,
            });
        let partitions = [(offsets_topic::NAME, partition_for(&request.group))];
        self.serve(
            replicas,
            &request.transaction,
            responder,
            now,
            |metadata, _| metadata.add(caller(request.producer, request.epoch), &partitions, now),
        );
        None
    }

    /// Handles EndTxn.
    pub fn end_txn(
        &mut self,
        replicas: &mut ReplicaManager,
        request: EndTxnRequest,
        call: &RequestContext,
        now: Millis,
    ) -> Option<EndTxnResponse> {
        let responder = responder::<EndTxnRequest>(call, 2, |error, next| EndTxnResponse {
            throttle_ms: 0,
            error,
            producer: next.id,
            epoch: next.epoch,
        });
        self.serve(
            replicas,
            &request.transaction,
            responder,
            now,
            |metadata, ids| {
                metadata.end(
                    caller(request.producer, request.epoch),
                    request.commits,
                    call.version >= 5,
                    ids,
                )
            },
        );
        None
    }

    /// Handles a leader's verification.
    pub fn verify(
        &mut self,
        replicas: &mut ReplicaManager,
        from: i32,
        request: &VerifyTransaction,
        now: Millis,
    ) {
        let (number, shard) = (
            request.number,
            self.shards.get(&partition_for(&request.transaction)),
        );
        let coordinator_epoch = shard.map_or(-1, |shard| shard.epoch);
        let encode = Box::new(move |outcome: Outcome| {
            let error = outcome.err().unwrap_or_default();
            Output::Send(
                from,
                Message::TransactionVerified(TransactionVerified {
                    number,
                    coordinator_epoch,
                    error,
                }),
            )
        });
        let partitions: Vec<_> = request
            .partitions
            .iter()
            .map(|one| (one.topic.as_str(), one.index))
            .collect();
        let (known, caller) = (
            check_known(replicas, &partitions),
            caller(request.producer, request.epoch),
        );
        self.serve(
            replicas,
            &request.transaction,
            Responder {
                request_id: None,
                encode,
            },
            now,
            |metadata, _| {
                known?;
                match request.adds {
                    true => metadata.add(caller, &partitions, now),
                    false => metadata.verify(caller, &partitions),
                }
            },
        );
    }

    /// Runs a transition, and responds once the state that it saw is committed.
    fn serve(
        &mut self,
        replicas: &mut ReplicaManager,
        name: &str,
        responder: Responder,
        now: Millis,
        transition: impl FnOnce(&mut TransactionMetadata, &mut ProducerIds) -> Result<(), ErrorCode>,
    ) {
        let index = partition_for(name);
        if let Err(error) = self.shard(replicas, index) {
            return self.outputs.push_back((responder.encode)(Err(error)));
        }
        self.with_shard(replicas, index, now, |shard, context| {
            let mut outcome = shard.update(context, name, transition);
            // A deposed coordinator lacks its successor's changes, and most errors are fatal for the producer.
            if !context.replicas.has_controller {
                outcome = outcome.map_err(|_| ErrorCode::NOT_COORDINATOR);
            }
            shard.defer(name, Deferred::Respond(responder, outcome));
            shard.release(context);
        });
    }
}

fn caller(id: i64, epoch: i16) -> ProducerEpoch {
    ProducerEpoch { id, epoch }
}

/// A partition that this broker does not know yet would be taken for deleted, and get no marker.
fn check_known(replicas: &ReplicaManager, partitions: &[(&str, i32)]) -> Result<(), ErrorCode> {
    partitions
        .iter()
        .try_for_each(|(topic, index)| replicas.metadata().partition_id(topic, *index).map(drop))
}

/// Responds to a client. API versions below `fenced_since` do not know `PRODUCER_FENCED`.
fn responder<R: Request>(
    call: &RequestContext,
    fenced_since: i16,
    response: impl FnOnce(ErrorCode, ProducerEpoch) -> R::Response + Send + 'static,
) -> Responder {
    let call = call.clone();
    Responder {
        request_id: Some(call.request_id),
        encode: Box::new(move |outcome| {
            let error = match outcome.err().unwrap_or_default() {
                ErrorCode::PRODUCER_FENCED if call.version < fenced_since => {
                    ErrorCode::INVALID_PRODUCER_EPOCH
                }
                error => error,
            };
            Output::Respond(
                call.request_id,
                call.encode::<R>(&response(error, outcome.unwrap_or_default())),
            )
        }),
    }
}
