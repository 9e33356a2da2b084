//! The broker's handlers for Kafka's AlterPartitionReassignments and ListPartitionReassignments.

use std::collections::{BTreeMap, BTreeSet};

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use super::outcome::timed_out;
use crate::Millis;
use crate::broker::{Broker, Outcomes};
use crate::clients::RequestContext;
use crate::cluster::{Command, Reassign};

/// Handles AlterPartitionReassignments.
pub fn alter(
    broker: &mut Broker,
    request: AlterPartitionReassignmentsRequest,
    call: &RequestContext,
    now: Millis,
) -> Option<AlterPartitionReassignmentsResponse> {
    let (metadata, max) = (broker.cluster_metadata(), broker.settings.max_partitions);
    let mut replicas = BTreeMap::<i32, usize>::new();
    for state in metadata.topics.values().flat_map(|topic| &topic.partitions) {
        state
            .replicas
            .iter()
            .for_each(|one| *replicas.entry(*one).or_default() += 1);
    }
    let mut commands = Vec::new();
    for ReassignableTopic { name, partitions } in &request.topics {
        for one in partitions {
            let is_new = |id: &&i32| {
                metadata
                    .partition(name, one.index)
                    .is_some_and(|state| !state.replicas.contains(id))
            };
            for id in one.replicas.iter().flatten().filter(is_new) {
                if *replicas
                    .entry(*id)
                    .and_modify(|count| *count += 1)
                    .or_insert(1)
                    > max
                {
                    let message =
                        Some(format!("broker {id} would host more than {max} partitions"));
                    return Some(AlterPartitionReassignmentsResponse {
                        error: ErrorCode::POLICY_VIOLATION,
                        message,
                        ..Default::default()
                    });
                }
            }
            // No topic has the id 0, so the controller reports an unknown name.
            let topic = metadata.topics.get(name).map_or(0, |topic| topic.id);
            commands.push(Command::Reassign(Reassign {
                topic,
                index: one.index,
                target: one.replicas.clone(),
            }));
        }
    }
    broker.forward::<AlterPartitionReassignmentsRequest>(
        call,
        commands,
        now,
        |_, mut outcomes: Outcomes| {
            let topics = request.topics.into_iter().map(|topic| {
                let partitions = topic.partitions.iter().map(|one| {
                    let outcome = outcomes.next().unwrap_or_else(timed_out);
                    ElectedPartition {
                        index: one.index,
                        error: outcome.error,
                        message: outcome.message,
                    }
                });
                ElectedTopic {
                    partitions: partitions.collect(),
                    name: topic.name,
                }
            });
            AlterPartitionReassignmentsResponse {
                topics: topics.collect(),
                ..Default::default()
            }
        },
    );
    None
}

/// Handles ListPartitionReassignments. It includes the replicas that leave in a scale-down.
pub fn list(
    broker: &Broker,
    request: &ListPartitionReassignmentsRequest,
) -> ListPartitionReassignmentsResponse {
    let metadata = broker.cluster_metadata();
    let wanted: BTreeSet<_> = request
        .topics
        .iter()
        .flatten()
        .flat_map(|topic| topic.partitions.iter().map(|index| (&topic.name, *index)))
        .collect();
    let topics = metadata.topics.iter().map(|(name, topic)| {
        let partitions = (0..)
            .zip(&topic.partitions)
            .filter(|(index, _)| request.topics.is_none() || wanted.contains(&(name, *index)));
        let moving = partitions.filter_map(|(index, state)| {
            let stays = |one: &i32| {
                metadata.size.includes(*one)
                    && (state.target.is_empty() || state.target.contains(one))
            };
            let removing: Vec<_> = state
                .replicas
                .iter()
                .copied()
                .filter(|one| !stays(one))
                .collect();
            (!state.target.is_empty() || !removing.is_empty()).then(|| PartitionReassignment {
                index,
                replicas: state.replicas.clone(),
                adding: state.adding.iter().copied().collect(),
                removing,
            })
        });
        TopicReassignment {
            name: name.clone(),
            partitions: moving.collect(),
        }
    });
    ListPartitionReassignmentsResponse {
        topics: topics
            .filter(|topic| !topic.partitions.is_empty())
            .collect(),
        ..Default::default()
    }
}
