//! The broker's handler for Kafka's FindCoordinator. The first request creates the coordinator's topic.

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use super::topics::{create_offsets_topic_command, internal_topic};
use crate::broker::{Broker, Outcomes};
use crate::clients::RequestContext;
use crate::cluster::Command;
use crate::internal_topics::{TRANSACTION_STATE, transaction_partition};
use crate::{Millis, offsets_topic};

/// Handles FindCoordinator.
pub fn find_coordinator(
    broker: &mut Broker,
    request: FindCoordinatorRequest,
    call: &RequestContext,
    now: Millis,
) -> Option<FindCoordinatorResponse> {
    let mut creations = Vec::new();
    if !broker
        .cluster_metadata()
        .topics
        .contains_key(offsets_topic::NAME)
    {
        creations.push(create_offsets_topic_command(broker));
    }
    if request.kind == FindCoordinatorRequest::TRANSACTION
        && !broker.cluster_metadata().has_transactions
    {
        creations.push(Command::EnableTransactions(internal_topic(
            broker,
            TRANSACTION_STATE,
        )));
    }
    let version = call.version;
    let then = move |broker: &mut Broker, _: Outcomes| coordinators(broker, request, version);

    broker.forward::<FindCoordinatorRequest>(call, creations, now, then);
    None
}

/// Builds the FindCoordinator response.
fn coordinators(
    broker: &Broker,
    requested: FindCoordinatorRequest,
    version: i16,
) -> FindCoordinatorResponse {
    let found = |key: String| {
        let found = match requested.kind {
            FindCoordinatorRequest::GROUP => {
                offsets_topic::coordinator(broker.cluster_metadata(), &key)
            }
            FindCoordinatorRequest::TRANSACTION => {
                let metadata = broker.cluster_metadata();
                let found = transaction_partition(metadata, &key)
                    .and_then(|state| Some((state.leader, metadata.brokers.get(&state.leader)?)));
                found.ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)
            }
            _ => Err(ErrorCode::INVALID_REQUEST),
        };
        let error = found.as_ref().err().copied().unwrap_or_default();
        let (broker, host, port) = found.map_or((-1, String::new(), -1), |(broker, member)| {
            (broker, member.host.clone(), member.port)
        });
        Coordinator {
            key,
            broker,
            host,
            port,
            error,
            message: None,
        }
    };
    if version >= 4 {
        return FindCoordinatorResponse {
            coordinators: requested.keys.into_iter().map(found).collect(),
            ..FindCoordinatorResponse::default()
        };
    }
    let one = found(requested.key);
    FindCoordinatorResponse {
        error: one.error,
        broker: one.broker,
        host: one.host,
        port: one.port,
        ..FindCoordinatorResponse::default()
    }
}
