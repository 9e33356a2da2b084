//! The broker's handler for Kafka's Metadata request. As in Kafka, a missing topic is created if both the request and the
//! broker's settings allow it.

use std::collections::BTreeSet;

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use super::topics::{
    TopicSpec, create_offsets_topic_command, create_topic_command, is_valid_topic_name,
};
use crate::broker::{Broker, Outcomes};
use crate::clients::RequestContext;
use crate::cluster::PartitionState;
use crate::dedup::dedup_by_key;
use crate::lifecycle::CONTROLLER_TIMEOUT;
use crate::{Millis, internal_topics, offsets_topic};

/// Handles Metadata.
pub fn metadata(
    broker: &mut Broker,
    request: MetadataRequest,
    call: &RequestContext,
    now: Millis,
) -> Option<MetadataResponse> {
    if broker.version() > 0 {
        return look_up(broker, request, call, now);
    }
    // Wait for the first metadata. Reporting a topic as unknown would make producers drop their records.
    broker
        .awaiting_metadata
        .push((now + CONTROLLER_TIMEOUT, call.clone(), request));
    None
}

/// Answers the waiting requests once the first metadata has arrived, or after their timeout.
pub fn complete_awaiting_metadata(broker: &mut Broker, now: Millis) {
    let is_known = broker.version() > 0;
    let ready = broker
        .awaiting_metadata
        .extract_if(.., |(due, ..)| is_known || *due <= now);
    for (_, call, request) in ready.collect::<Vec<_>>() {
        if let Some(response) = look_up(broker, request, &call, now) {
            broker
                .clients
                .respond_with::<MetadataRequest>(&call, &response);
        }
    }
}

/// Responds from the current metadata, or later, after missing topics are auto-created.
fn look_up(
    broker: &mut Broker,
    request: MetadataRequest,
    call: &RequestContext,
    now: Millis,
) -> Option<MetadataResponse> {
    let requested = request
        .topics
        .filter(|topics| call.version > 0 || !topics.is_empty());
    let Some(requested) = requested else {
        let all: Vec<_> = broker.cluster_metadata().topics.keys().cloned().collect();
        return Some(describe_topics(broker, &all));
    };
    let ids: BTreeSet<_> = requested
        .iter()
        .map(|topic| topic.id)
        .filter(|id| *id != 0)
        .collect();
    // As in Kafka, a request with any id is answered by ids alone.
    if !ids.is_empty() {
        return Some(metadata_by_id(broker, ids));
    }
    let names = requested
        .into_iter()
        .map(|topic| topic.name.unwrap_or_default());
    let names = dedup_by_key(names.collect(), String::clone);
    let topics = &broker.cluster_metadata().topics;
    let missing = names.iter().filter(|name| !topics.contains_key(*name));
    let creates = request.allow_auto_topic_creation && broker.settings.auto_create_topics;
    let missing = missing.filter(|name| {
        creates
            && is_valid_topic_name(name)
            && *name != internal_topics::TRANSACTION_STATE
            && !broker.declarations.deleted_topics.contains(*name)
    });
    let missing: Vec<_> = missing.cloned().map(TopicSpec::named).collect();
    if missing.is_empty() {
        return Some(describe_topics(broker, &names));
    }
    let creations = missing
        .into_iter()
        .map(|spec| match spec.name == offsets_topic::NAME {
            true => create_offsets_topic_command(broker),
            false => create_topic_command(broker, spec),
        });
    let creations = creations.collect();
    let then = move |broker: &mut Broker, _: Outcomes| describe_topics(broker, &names);
    broker.forward::<MetadataRequest>(call, creations, now, then);
    None
}

fn metadata_by_id(broker: &Broker, mut ids: BTreeSet<u128>) -> MetadataResponse {
    let known = broker
        .cluster_metadata()
        .topics
        .iter()
        .filter(|(_, topic)| ids.remove(&topic.id));
    let names: Vec<_> = known.map(|(name, _)| name.clone()).collect();
    let mut response = describe_topics(broker, &names);
    response
        .topics
        .extend(ids.into_iter().map(|id| MetadataTopic {
            error: ErrorCode::UNKNOWN_TOPIC_ID,
            id,
            ..MetadataTopic::default()
        }));
    response
}

fn describe_topics(broker: &Broker, names: &[String]) -> MetadataResponse {
    let (state, own) = (broker.cluster_metadata(), &broker.settings);
    let live = state.brokers.iter().filter(|(_, member)| !member.is_fenced);
    let mut brokers: Vec<_> = live
        .map(|(broker, member)| MetadataBroker {
            id: *broker,
            host: member.host.clone(),
            port: member.port,
            rack: Some(member.zone.clone()).filter(|zone| !zone.is_empty()),
        })
        .collect();
    // Always list this broker, so that a client that connects before it has registered can reach it again.
    if brokers.iter().all(|broker| broker.id != own.broker) {
        brokers.push(MetadataBroker {
            id: own.broker,
            host: own.host.clone(),
            port: own.port.into(),
            rack: None,
        });
    }
    MetadataResponse {
        brokers,
        cluster: Some(own.cluster.clone()),
        // Any broker accepts admin requests and forwards them to the controller.
        controller: own.broker,
        topics: names.iter().map(|name| describe(broker, name)).collect(),
        ..MetadataResponse::default()
    }
}

fn describe(broker: &Broker, name: &str) -> MetadataTopic {
    let topic = broker.cluster_metadata().topics.get(name);
    let error = match topic {
        Some(_) => ErrorCode::NONE,
        None if is_valid_topic_name(name) => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        None => ErrorCode::INVALID_TOPIC,
    };
    let partitions = topic.into_iter().flat_map(|topic| &topic.partitions);
    MetadataTopic {
        error,
        id: topic.map_or(0, |topic| topic.id),
        is_internal: internal_topics::contains(name),
        partitions: (0..)
            .zip(partitions)
            .map(|(index, partition_state)| {
                describe_partition(broker, index, partition_state, name)
            })
            .collect(),
        name: name.to_owned(),
        ..MetadataTopic::default()
    }
}

fn describe_partition(
    broker: &Broker,
    index: i32,
    partition_state: &PartitionState,
    topic: &str,
) -> MetadataPartition {
    let state = broker.cluster_metadata();
    let replica = broker.replicas.replica(topic, index);
    // Report an offline log as leaderless. If another replica could lead, the controller would have elected it.
    let is_damaged =
        replica.is_some_and(|replica| replica.epoch().is_ok() && replica.fault().is_some());
    let leader = match is_damaged {
        true => PartitionState::NO_LEADER,
        false => partition_state.leader,
    };
    let offline_replicas = partition_state
        .replicas
        .iter()
        .filter(|one| !state.is_live(**one));
    MetadataPartition {
        error: match leader {
            PartitionState::NO_LEADER => ErrorCode::LEADER_NOT_AVAILABLE,
            _ => ErrorCode::NONE,
        },
        index,
        leader,
        leader_epoch: partition_state.epoch,
        replicas: partition_state.replicas.clone(),
        isr: partition_state.isr.iter().copied().collect(),
        offline: offline_replicas.copied().collect(),
    }
}
