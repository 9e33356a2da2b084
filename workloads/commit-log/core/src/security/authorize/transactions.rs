//! The permissions of the APIs for producers and transactions.

use super::*;
use crate::internal_topics;

rule!(InitProducerIdRequest, |request, access| {
    let (is_allowed, error) = match &request.transaction {
        Some(id) => (access.transaction(Write, id), TRANSACTION_DENIED),
        None => (access.may_produce(), CLUSTER_DENIED),
    };
    require(is_allowed, || InitProducerIdResponse {
        error,
        ..Default::default()
    })
});

rule!(AddPartitionsToTxnRequest, |request, access| {
    let may_transact = access.transaction(Write, &request.transaction);
    let may_write = |topic: &str| access.topic(Write, topic) && !internal_topics::contains(topic);
    let error = |topic: &str, _| match (may_transact, may_write(topic)) {
        (false, _) => TRANSACTION_DENIED,
        (true, false) => TOPIC_DENIED,
        (true, true) => ErrorCode::OPERATION_NOT_ATTEMPTED,
    };
    require(
        may_transact && request.topics.iter().all(|topic| may_write(&topic.name)),
        || AddPartitionsToTxnResponse {
            throttle_ms: 0,
            topics: CommittedTopic::results(&request.topics, error),
        },
    )
});

/// Why a transaction may not commit a group's offsets, if so.
fn offsets_denial(access: &Access, transaction: &str, group: &str) -> Option<ErrorCode> {
    match access.transaction(Write, transaction) {
        true => (!access.group(Read, group)).then_some(GROUP_DENIED),
        false => Some(TRANSACTION_DENIED),
    }
}

rule!(AddOffsetsToTxnRequest, |request, access| {
    let denial = offsets_denial(access, &request.transaction, &request.group);
    denial.map_or(Decision::Allow, |error| {
        Decision::Deny(AddOffsetsToTxnResponse {
            throttle_ms: 0,
            error,
        })
    })
});

rule!(TxnOffsetCommitRequest, |request, access| {
    let denial = offsets_denial(access, &request.transaction, &request.group);
    let topics = remove(
        &mut request.topics,
        |topic| denial.is_none() && access.topic(Read, &topic.name),
        |topic| {
            denied_topic(
                topic.name,
                topic.partitions.iter().map(|one| one.index),
                denial.unwrap_or(TOPIC_DENIED),
            )
        },
    );
    match denial {
        Some(_) => Decision::Deny(TxnOffsetCommitResponse {
            throttle_ms: 0,
            topics,
        }),
        None => report(topics, |response| &mut response.topics),
    }
});

rule!(EndTxnRequest, |request, access| {
    require(access.transaction(Write, &request.transaction), || {
        EndTxnResponse {
            error: TRANSACTION_DENIED,
            ..Default::default()
        }
    })
});

rule!(WriteTxnMarkersRequest, |request, access| {
    require(
        access.cluster(Alter) || access.cluster(ClusterAction),
        || request.response(CLUSTER_DENIED),
    )
});

rule!(DescribeProducersRequest, |request, access| {
    let denied = remove(
        &mut request.topics,
        |topic| access.topic(Read, &topic.name),
        |topic| {
            let partitions = topic.partitions.iter().map(|&index| ProducersPartition {
                index,
                error: TOPIC_DENIED,
                ..Default::default()
            });
            ProducersTopic {
                partitions: partitions.collect(),
                name: topic.name,
            }
        },
    );
    report(denied, |response| &mut response.topics)
});

rule!(DescribeTransactionsRequest, |request, access| {
    let denied = remove(
        &mut request.transactions,
        |id| access.transaction(Describe, id),
        |transaction| DescribedTransaction {
            transaction,
            error: TRANSACTION_DENIED,
            ..Default::default()
        },
    );
    amend(
        access,
        move |response: &mut DescribeTransactionsResponse, access| {
            for one in &mut response.transactions {
                one.topics
                    .retain(|topic| access.topic(Describe, &topic.name));
            }
            response.transactions.extend_from_slice(&denied);
        },
    )
});

rule!(ListTransactionsRequest, |_, access| {
    amend(access, |response: &mut ListTransactionsResponse, access| {
        response
            .transactions
            .retain(|one| access.transaction(Describe, &one.transaction))
    })
});
