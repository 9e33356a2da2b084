//! Read-only views of a consumer group, for DescribeGroups, ListGroups and monitoring.

use std::collections::BTreeSet;

use quorate_kafka::apis::*;
use quorate_kafka::{CONSUMER_PROTOCOL_TYPE, assigned_partitions, subscribed_topics};

use super::{Group, GroupState};
use crate::clients::RequestId;

/// The state of a group that has only committed offsets.
pub const EMPTY: &str = "Empty";

impl Group {
    /// The group state, by its Kafka name.
    pub fn state(&self) -> &'static str {
        match self.state {
            GroupState::Empty => EMPTY,
            GroupState::PreparingRebalance { .. } => "PreparingRebalance",
            GroupState::CompletingRebalance => "CompletingRebalance",
            GroupState::Stable => "Stable",
        }
    }

    pub fn protocol_type(&self) -> &str {
        &self.protocol_type
    }

    /// Whether any member is subscribed to a topic.
    pub fn is_subscribed_to(&self, topic: &str) -> bool {
        self.subscriptions().contains(topic)
    }

    /// The DescribeGroups entry. `host` resolves a request to its client's host.
    pub fn describe(&self, name: &str, host: impl Fn(RequestId) -> String) -> DescribedGroup {
        // Assignments are valid only in a stable group.
        let is_settled = self.state == GroupState::Stable;
        let members = self.members.iter().map(|(name, member)| DescribedMember {
            member: name.clone(),
            instance: member.instance.clone(),
            client: member.client.clone(),
            host: member.host(&host),
            metadata: match is_settled {
                true => member.metadata(&self.protocol),
                false => Default::default(),
            },
            assignment: match is_settled {
                true => member.assignment.clone(),
                false => Default::default(),
            },
        });
        DescribedGroup {
            group: name.to_owned(),
            state: self.state().to_owned(),
            kind: self.protocol_type.clone(),
            members: members.collect(),
            protocol: match is_settled {
                true => self.protocol.clone(),
                false => String::new(),
            },
            ..DescribedGroup::default()
        }
    }

    /// The subscribed topics.
    pub fn subscriptions(&self) -> BTreeSet<String> {
        if self.protocol_type != CONSUMER_PROTOCOL_TYPE {
            return BTreeSet::new();
        }
        let members = self.members.values();
        let first_protocols = members.flat_map(|member| member.protocols.first());
        let topics = first_protocols.flat_map(|protocol| subscribed_topics(&protocol.metadata));
        topics.collect()
    }

    /// The assigned partitions.
    pub fn assignments(&self) -> BTreeSet<(String, i32)> {
        let members = self.members.values();
        let owned = members.filter(|_| self.state == GroupState::Stable);
        owned
            .flat_map(|member| assigned_partitions(&member.assignment))
            .collect()
    }
}
