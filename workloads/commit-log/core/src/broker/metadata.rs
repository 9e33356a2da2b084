//! Metadata. As in Kafka, a missing topic is created if both the request and the broker's settings allow it.

use std::collections::BTreeSet;

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use super::dispatch::{Serve, dedup_by_key};
use super::topics::{TopicSpec, is_valid_topic_name};
use super::{Broker, offsets};
use crate::Millis;
use crate::clients::RequestContext;
use crate::cluster::PartitionState;

impl Serve for MetadataRequest {
    fn serve(
        self,
        broker: &mut Broker,
        call: &RequestContext,
        now: Millis,
    ) -> Option<MetadataResponse> {
        if broker.version() > 0 {
            return broker.look_up(self, call, now);
        }
        // Wait for the first metadata. Reporting a topic as unknown would make producers drop their records.
        let call = call.clone();
        let then = move |broker: &mut Broker, now| {
            if let Some(response) = broker.look_up(self, &call, now) {
                broker.respond::<Self>(&call, &response);
            }
        };
        broker.await_metadata(now, Box::new(then));
        None
    }
}

impl Broker {
    /// Responds from the current metadata, or later, after missing topics are auto-created.
    fn look_up(
        &mut self,
        request: MetadataRequest,
        call: &RequestContext,
        now: Millis,
    ) -> Option<MetadataResponse> {
        let requested = request
            .topics
            .filter(|topics| call.version > 0 || !topics.is_empty());
        let Some(requested) = requested else {
            let all: Vec<_> = self.lifecycle.metadata.topics.keys().cloned().collect();
            return Some(self.metadata(&all));
        };
        let ids: BTreeSet<_> = requested
            .iter()
            .map(|topic| topic.id)
            .filter(|id| *id != 0)
            .collect();
        // As in Kafka, a request with any id is answered by ids alone.
        if !ids.is_empty() {
            return Some(self.metadata_by_id(ids));
        }
        let names = requested
            .into_iter()
            .map(|topic| topic.name.unwrap_or_default());
        let names = dedup_by_key(names.collect(), String::clone);
        let topics = &self.lifecycle.metadata.topics;
        let missing = names.iter().filter(|name| !topics.contains_key(*name));
        let creates = request.allow_auto_topic_creation && self.settings.auto_create_topics;
        let missing = missing.filter(|name| creates && is_valid_topic_name(name));
        let missing: Vec<_> = missing.cloned().map(TopicSpec::named).collect();
        if missing.is_empty() {
            return Some(self.metadata(&names));
        }
        let creations = missing
            .into_iter()
            .map(|wanted| match wanted.name == offsets::TOPIC {
                true => self.create_offsets_topic_command(),
                false => self.create_topic_command(wanted),
            });
        let creations = creations.collect();
        let call = call.clone();
        let then = move |broker: &mut Broker, _, _| {
            let response = broker.metadata(&names);
            broker.respond::<MetadataRequest>(&call, &response);
        };
        self.call_controller(creations, now, Box::new(then));
        None
    }

    fn metadata_by_id(&self, mut ids: BTreeSet<u128>) -> MetadataResponse {
        let known = self
            .lifecycle
            .metadata
            .topics
            .iter()
            .filter(|(_, topic)| ids.remove(&topic.id));
        let names: Vec<_> = known.map(|(name, _)| name.clone()).collect();
        let mut response = self.metadata(&names);
        response
            .topics
            .extend(ids.into_iter().map(|id| MetadataTopic {
                error: ErrorCode::UNKNOWN_TOPIC_ID,
                id,
                ..MetadataTopic::default()
            }));
        response
    }

    fn metadata(&self, names: &[String]) -> MetadataResponse {
        let (state, own) = (&self.lifecycle.metadata, &self.settings);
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
            topics: names.iter().map(|name| self.describe(name)).collect(),
            ..MetadataResponse::default()
        }
    }

    fn describe(&self, name: &str) -> MetadataTopic {
        let topic = self.lifecycle.metadata.topics.get(name);
        let error = match topic {
            Some(_) => ErrorCode::NONE,
            None if is_valid_topic_name(name) => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            None => ErrorCode::INVALID_TOPIC,
        };
        let partitions = topic.into_iter().flat_map(|topic| &topic.partitions);
        MetadataTopic {
            error,
            id: topic.map_or(0, |topic| topic.id),
            is_internal: name == offsets::TOPIC,
            partitions: (0..)
                .zip(partitions)
                .map(|(index, partition_state)| {
                    self.describe_partition(index, partition_state, name)
                })
                .collect(),
            name: name.to_owned(),
            ..MetadataTopic::default()
        }
    }

    fn describe_partition(
        &self,
        index: i32,
        partition_state: &PartitionState,
        topic: &str,
    ) -> MetadataPartition {
        let state = &self.lifecycle.metadata;
        let here = self.partition_id(topic, index).ok();
        let here = here.and_then(|id| self.partitions.get(&id));
        // Report an offline log as leaderless. If another replica could lead, the controller would have elected it.
        let is_damaged = here.is_some_and(|here| here.epoch().is_ok() && here.fault().is_some());
        let leader = match is_damaged {
            true => PartitionState::NO_LEADER,
            false => partition_state.leader,
        };
        let gone = partition_state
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
            offline: gone.copied().collect(),
        }
    }
}
