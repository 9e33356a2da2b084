//! Read-only views of a group that uses the consumer protocol.

use std::collections::BTreeMap;

use quorate_kafka::apis::*;
use quorate_kafka::{CONSUMER_PROTOCOL_TYPE, encode_assignment, encode_subscription};

use super::{ConsumerGroup, by_topic};
use crate::cluster::ClusterMetadata;

impl ConsumerGroup {
    /// The group state, by its Kafka name.
    pub fn state(&self) -> &'static str {
        match self
            .members
            .values()
            .all(|one| one.record.epoch == self.epoch && one.record.assigned == one.target)
        {
            _ if self.assigned_at.is_none() => "Assigning",
            true => "Stable",
            false => "Reconciling",
        }
    }

    pub fn is_subscribed_to(&self, topic: &str) -> bool {
        self.members
            .values()
            .any(|one| one.record.names.contains(topic) || one.record.matched.contains(topic))
    }

    /// The ConsumerGroupDescribe entry.
    pub fn describe(&self, group: String, metadata: &ClusterMetadata) -> DescribedConsumerGroup {
        let members = self.members.iter().map(|(id, member)| {
            let record = &member.record;
            let names: BTreeMap<_, _> = record
                .topics()
                .filter_map(|name| Some((metadata.topics.get(name)?.id, name)))
                .collect();
            let [assignment, target] = [&record.assigned, &member.target].map(|partitions| {
                let topics = by_topic(partitions).into_iter().filter_map(|one| {
                    Some(AssignedTopic {
                        id: one.topic,
                        name: (*names.get(&one.topic)?).clone(),
                        partitions: one.partitions,
                    })
                });
                DescribedAssignment {
                    topics: topics.collect(),
                }
            });
            DescribedConsumer {
                member: id.clone(),
                instance: record.instance.clone(),
                epoch: record.epoch,
                client: record.client.clone(),
                host: record.host.clone(),
                topics: record.names.iter().cloned().collect(),
                regex: Some(record.regex.clone()),
                assignment,
                target,
                member_type: i8::from(!record.is_classic()),
                ..Default::default()
            }
        });
        DescribedConsumerGroup {
            group,
            state: self.state().into(),
            epoch: self.epoch,
            assignment_epoch: self.epoch,
            assignor: self.assignor().into(),
            members: members.collect(),
            ..Default::default()
        }
    }

    /// The DescribeGroups entry, for tools that know only the classic protocol.
    pub fn describe_as_classic(&self, group: String, metadata: &ClusterMetadata) -> DescribedGroup {
        let described = self.describe(group, metadata);
        let members = described.members.into_iter().map(|one| {
            let topics = one
                .assignment
                .topics
                .into_iter()
                .map(|topic| TopicPartitions {
                    name: topic.name,
                    partitions: topic.partitions,
                });
            DescribedMember {
                member: one.member,
                instance: one.instance,
                client: one.client,
                host: one.host,
                metadata: encode_subscription(one.topics),
                assignment: encode_assignment(topics.collect()),
            }
        });
        DescribedGroup {
            group: described.group,
            state: described.state,
            kind: CONSUMER_PROTOCOL_TYPE.into(),
            protocol: described.assignor,
            members: members.collect(),
            ..Default::default()
        }
    }
}
