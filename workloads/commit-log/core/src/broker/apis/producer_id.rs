//! The broker's handler for Kafka's InitProducerId: allocates unique ids to idempotent producers. A broker gets them in blocks,
//! and unused ids are never reused.

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::{InitProducerIdRequest, InitProducerIdResponse};

use crate::Millis;
use crate::broker::{Broker, Outcomes};
use crate::clients::RequestContext;
use crate::cluster::{AllocateProducerIds, Command};

/// Handles InitProducerId.
pub fn init_producer_id(
    broker: &mut Broker,
    request: InitProducerIdRequest,
    call: &RequestContext,
    now: Millis,
) -> Option<InitProducerIdResponse> {
    if request.transaction.is_some() {
        return broker
            .transactions
            .init_producer_id(&mut broker.replicas, request, call, now);
    }
    if let Some(producer) = broker.producer_ids.next() {
        return Some(success(producer));
    }
    let then = move |broker: &mut Broker, mut outcomes: Outcomes| {
        let outcome = outcomes.next_back();
        if let Some(ids) = outcome.and_then(|it| it.producer_ids()) {
            // A concurrent request may have fetched a block too. The rest of that one is discarded.
            broker.producer_ids = ids;
        }
        let next = broker.producer_ids.next();
        next.map_or(failure(ErrorCode::COORDINATOR_NOT_AVAILABLE), success)
    };
    let take = Command::AllocateProducerIds(AllocateProducerIds {});
    broker.forward::<InitProducerIdRequest>(call, vec![take], now, then);
    None
}

fn success(producer: i64) -> InitProducerIdResponse {
    InitProducerIdResponse {
        producer,
        epoch: 0,
        ..InitProducerIdResponse::default()
    }
}

fn failure(error: ErrorCode) -> InitProducerIdResponse {
    InitProducerIdResponse {
        error,
        ..InitProducerIdResponse::default()
    }
}
