//! Read-only views of a group, for DescribeGroups, ListGroups and monitoring.

use std::collections::BTreeSet;

use quorate_kafka::apis::*;
use quorate_kafka::{CONSUMERS, shared, subscribed};

use super::{Group, State};
use crate::clients::Ticket;

/// The state of a group that has only committed offsets.
pub const EMPTY: &str = "Empty";

impl Group {
    /// The group state, by its Kafka name.
    pub fn state(&self) -> &'static str {
        match self.state {
            State::Empty => EMPTY,
            State::Joining { .. } => "PreparingRebalance",
            State::Sharing => "CompletingRebalance",
            State::Stable => "Stable",
        }
    }

    /// The protocol type.
    pub fn kind(&self) -> &str {
        &self.kind
    }

    /// Whether any member is subscribed to a topic.
    pub fn reads(&self, topic: &str) -> bool {
        self.topics().contains(topic)
    }

    /// The DescribeGroups entry. `host` resolves a request to its client's host.
    pub fn described(&self, name: &str, host: impl Fn(Ticket) -> String) -> DescribedGroup {
        // Assignments are valid only in a stable group.
        let is_settled = self.state == State::Stable;
        let members = self.members.iter().map(|(name, member)| DescribedMember {
            member: name.clone(),
            instance: member.instance.clone(),
            client: member.client.clone(),
            host: member.host(&host),
            metadata: match is_settled {
                true => member.metadata(&self.protocol),
                false => Default::default(),
            },
            part: match is_settled {
                true => member.part.clone(),
                false => Default::default(),
            },
        });
        DescribedGroup {
            group: name.to_owned(),
            state: self.state().to_owned(),
            kind: self.kind.clone(),
            members: members.collect(),
            protocol: match is_settled {
                true => self.protocol.clone(),
                false => String::new(),
            },
            ..DescribedGroup::default()
        }
    }

    /// The subscribed topics.
    pub fn topics(&self) -> BTreeSet<String> {
        if self.kind != CONSUMERS {
            return BTreeSet::new();
        }
        let members = self.members.values();
        let told = members.flat_map(|member| member.protocols.first());
        let topics = told.flat_map(|protocol| subscribed(&protocol.metadata));
        topics.collect()
    }

    /// The assigned partitions.
    pub fn owned(&self) -> BTreeSet<(String, i32)> {
        let members = self.members.values();
        let owned = members.filter(|_| self.state == State::Stable);
        owned.flat_map(|member| shared(&member.part)).collect()
    }
}
