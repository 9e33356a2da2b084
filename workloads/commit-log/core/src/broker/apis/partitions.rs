//! The broker's handlers for Kafka's CreatePartitions and ElectLeaders.

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use super::outcome::{rejected, timed_out};
use crate::broker::{Broker, Outcomes};
use crate::clients::RequestContext;
use crate::cluster::{AddAssigned, AddPartitions, Command, Elect};
use crate::{Millis, internal_topics};

/// Handles CreatePartitions.
pub fn create_partitions(
    broker: &mut Broker,
    request: CreatePartitionsRequest,
    call: &RequestContext,
    now: Millis,
) -> Option<CreatePartitionsResponse> {
    let (mut growth, mut refused) = (Vec::new(), Vec::new());
    for topic in &request.topics {
        let validated = validate_add_partitions(broker, topic, request.validate_only);
        refused.push(validated.as_ref().err().cloned());
        growth.extend(validated.map(|growth| match &topic.assignments {
            Some(assigned) if !assigned.is_empty() => Command::AddAssigned(AddAssigned {
                growth,
                replicas: assigned.iter().map(|one| one.brokers.clone()).collect(),
            }),
            _ => Command::AddPartitions(growth),
        }));
    }
    let then = move |_: &mut Broker, mut outcomes: Outcomes| {
        let topics = request.topics.into_iter().zip(refused);
        let topics = topics.map(|(topic, refused)| {
            let outcome = match refused {
                Some((error, reason)) => rejected(error, Some(reason)),
                None => outcomes.next().unwrap_or_else(timed_out),
            };
            CreatePartitionsTopicResult {
                name: topic.name,
                error: outcome.error,
                message: outcome.message,
            }
        });
        CreatePartitionsResponse {
            throttle_ms: 0,
            topics: topics.collect(),
        }
    };
    broker.forward::<CreatePartitionsRequest>(call, growth, now, then);
    None
}

/// Handles ElectLeaders.
pub fn elect_leaders(
    broker: &mut Broker,
    request: ElectLeadersRequest,
    call: &RequestContext,
    now: Millis,
) -> Option<ElectLeadersResponse> {
    let election = match request.kind {
        ElectLeadersRequest::PREFERRED => Command::ElectPreferred,
        ElectLeadersRequest::UNCLEAN => Command::ElectUnclean,
        _ => {
            return Some(ElectLeadersResponse {
                error: ErrorCode::INVALID_REQUEST,
                ..ElectLeadersResponse::default()
            });
        }
    };
    let is_all_topics = request.topics.is_none();
    let topics = request.topics.unwrap_or_else(|| all_partitions(broker));
    let (mut elections, mut known) = (Vec::new(), Vec::new());
    for topic in &topics {
        for index in &topic.partitions {
            let id = broker.cluster_metadata().partition_id(&topic.name, *index);
            known.push(id.is_ok());
            elections.extend(id.map(|id| {
                election(Elect {
                    topic: id.topic,
                    index: id.index,
                })
            }));
        }
    }
    let is_unclean = request.kind == ElectLeadersRequest::UNCLEAN;
    let then = move |broker: &mut Broker, mut outcomes: Outcomes| {
        let has_elected = (outcomes.as_slice().iter()).any(|it| it.error == ErrorCode::NONE);
        broker.clients.has_unclean_election |= is_unclean && has_elected;
        let mut known = known.into_iter();
        let topics = topics.into_iter().map(|topic| {
            let partitions = topic.partitions.into_iter().map(|index| {
                let outcome = match known.next() {
                    Some(true) => outcomes.next().unwrap_or_else(timed_out),
                    _ => rejected(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, None),
                };
                ElectedPartition {
                    index,
                    error: outcome.error,
                    message: outcome.message,
                }
            });
            let mut partitions: Vec<_> = partitions.collect();
            // An election of all partitions reports only those that needed one.
            let should_report =
                |one: &ElectedPartition| one.error != ErrorCode::ELECTION_NOT_NEEDED;
            partitions.retain(|one| !is_all_topics || should_report(one));
            ElectedTopic {
                name: topic.name,
                partitions,
            }
        });
        let mut topics: Vec<_> = topics.collect();
        topics.retain(|topic| !is_all_topics || !topic.partitions.is_empty());
        ElectLeadersResponse {
            topics,
            ..ElectLeadersResponse::default()
        }
    };
    broker.forward::<ElectLeadersRequest>(call, elections, now, then);
    None
}

pub fn validate_add_partitions(
    broker: &Broker,
    wanted: &CreatePartitionsTopic,
    validate_only: bool,
) -> Result<AddPartitions, (ErrorCode, String)> {
    let topic = broker.cluster_metadata().topics.get(&wanted.name);
    let Some(topic) = topic else {
        let reason = "the topic does not exist".into();
        return Err((ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, reason));
    };
    if internal_topics::contains(&wanted.name) {
        let reason =
            "the partition count of an internal topic is fixed, because ids are hashed onto it"
                .into();
        return Err((ErrorCode::INVALID_PARTITIONS, reason));
    }

    let has = topic.partitions.len();
    if wanted.partitions <= has as i32 {
        let reason = format!("the topic has {has} partitions; the new count must be higher");
        return Err((ErrorCode::INVALID_PARTITIONS, reason));
    }
    Ok(AddPartitions {
        topic: topic.id,
        partitions: wanted.partitions,
        max_partitions_per_broker: i32::try_from(broker.settings.max_partitions)
            .unwrap_or(i32::MAX),
        validate_only,
    })
}

fn all_partitions(broker: &Broker) -> Vec<TopicPartitions> {
    let topics = broker.cluster_metadata().topics.iter();
    let topics = topics.map(|(name, topic)| TopicPartitions {
        name: name.clone(),
        partitions: (0..topic.partitions.len() as i32).collect(),
    });
    topics.collect()
}
