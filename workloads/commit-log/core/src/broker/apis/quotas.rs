//! The broker's handlers for Kafka's quota APIs, and the throttling of Produce and Fetch. As in KIP-219, the response names the
//! throttle time at once, and the connection is muted for that long.

use quorate_kafka::apis::*;
use quorate_kafka::{ErrorCode, Float64};

use super::outcome::{rejected, timed_out};
use crate::Millis;
use crate::broker::verification::Write;
use crate::broker::{Broker, Outcomes};
use crate::clients::RequestContext;
use crate::cluster::Command;
use crate::cluster::quotas::{CONSUMER_BYTE_RATE, PRODUCER_BYTE_RATE, invalid_reason};
use crate::security::Quota;

fn quota(broker: &Broker, name: &'static str, call: &RequestContext) -> Option<Quota> {
    let identity = &broker.clients.session(call.request_id.client)?.identity;
    if identity.is_broker {
        return None;
    }
    Quota::find(
        &broker.cluster_metadata().quotas,
        name,
        identity,
        &call.client,
    )
}

/// Handles Produce. Records over the quota are still appended.
pub fn produce(
    broker: &mut Broker,
    request: ProduceRequest,
    call: &RequestContext,
    now: Millis,
) -> Option<ProduceResponse> {
    let is_broker = broker
        .clients
        .session(call.request_id.client)
        .is_some_and(|session| session.identity.is_broker);
    if is_broker && let Some(conflict) = broker.replicas.offset_conflict(&request) {
        return Some(conflict);
    }
    let Some(quota) = quota(broker, PRODUCER_BYTE_RATE, call) else {
        return broker.write(Write::Produce(request), call, now);
    };
    let batches = request
        .topics
        .iter()
        .flat_map(|topic| &topic.partitions)
        .flat_map(|one| &one.records);
    let throttle_ms = broker.clients.throttle(
        call.request_id,
        &quota,
        batches.map(|batch| batch.len()).sum(),
        now,
    );
    let call =
        call.amended(move |response: &mut ProduceResponse| response.throttle_ms = throttle_ms);
    broker.write(Write::Produce(request), &call, now)
}

/// Handles Fetch. A client over its quota gets an empty response.
pub fn fetch(
    broker: &mut Broker,
    mut request: FetchRequest,
    call: &RequestContext,
    now: Millis,
) -> Option<FetchResponse> {
    if let Some(quota) = quota(broker, CONSUMER_BYTE_RATE, call) {
        let throttle_ms = broker.clients.throttle(call.request_id, &quota, 0, now);
        if throttle_ms > 0 {
            return Some(FetchResponse {
                throttle_ms,
                ..Default::default()
            });
        }
        request.max_bytes = request.max_bytes.min(quota.burst());
        broker.clients.charge_response(call.request_id, quota, now);
    }
    broker.replicas.fetch(request, call, now)
}

/// Handles DescribeClientQuotas.
pub fn describe_quotas(
    broker: &Broker,
    request: &DescribeClientQuotasRequest,
) -> DescribeClientQuotasResponse {
    let filters = &request.components;
    if filters.len() > 2 || filters.iter().any(|one| !(0..=2).contains(&one.match_type)) {
        return DescribeClientQuotasResponse {
            error: ErrorCode::INVALID_REQUEST,
            ..Default::default()
        };
    }
    let matches = |filter: &QuotaFilter, one: &QuotaComponent| {
        filter.kind == one.kind
            && match filter.match_type {
                0 => filter.name == one.name,
                1 => one.name.is_none(),
                _ => true,
            }
    };
    let found = broker
        .cluster_metadata()
        .quotas
        .iter()
        .filter(|(entity, _)| {
            filters
                .iter()
                .all(|filter| entity.iter().any(|one| matches(filter, one)))
                && (!request.is_strict || entity.len() == filters.len())
        });
    let entries = found.map(|(entity, rates)| {
        let values = rates.iter().map(|(name, rate)| QuotaValue {
            name: name.clone(),
            value: Float64((*rate as f64).to_bits()),
        });
        DescribedQuota {
            entity: entity.iter().cloned().collect(),
            values: values.collect(),
        }
    });
    DescribeClientQuotasResponse {
        entries: Some(entries.collect()),
        ..Default::default()
    }
}

/// Handles AlterClientQuotas.
pub fn alter_quotas(
    broker: &mut Broker,
    request: AlterClientQuotasRequest,
    call: &RequestContext,
    now: Millis,
) -> Option<AlterClientQuotasResponse> {
    let valid = request
        .entries
        .iter()
        .filter(|one| !request.validate_only && invalid_reason(one).is_none());
    let commands = valid.cloned().map(Command::AlterQuota).collect();
    broker.forward::<AlterClientQuotasRequest>(
        call,
        commands,
        now,
        move |_, mut outcomes: Outcomes| {
            let entries = request.entries.into_iter().map(|one| {
                let outcome = match invalid_reason(&one) {
                    Some(reason) => rejected(ErrorCode::INVALID_REQUEST, Some(reason.into())),
                    None if request.validate_only => Default::default(),
                    None => outcomes.next().unwrap_or_else(timed_out),
                };
                AlteredQuota {
                    error: outcome.error,
                    message: outcome.message,
                    entity: one.entity,
                }
            });
            AlterClientQuotasResponse {
                throttle_ms: 0,
                entries: entries.collect(),
            }
        },
    );
    None
}
