//! The group coordinator's handlers for Kafka's ListGroups and DescribeGroups, and views of consumer groups for the HTTP API and
//! metrics. Each broker reports only the groups that it coordinates.

use std::collections::BTreeMap;

use quorate_kafka::apis::*;
use quorate_kafka::{CONSUMER_PROTOCOL_TYPE, ErrorCode, assigned_partitions};

use super::GroupCoordinator;
use crate::Offset;
use crate::clients::Clients;
use crate::dedup::dedup_by_key;
use crate::groups::{EMPTY, Group};
use crate::replica_manager::ReplicaManager;

/// The group types. A group without members counts as classic.
const CONSUMER: &str = "consumer";
const CLASSIC: &str = "classic";

/// The state and offsets of a consumer group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupOverview {
    /// The group state, by its Kafka name.
    pub state: String,
    /// The number of members.
    pub members: usize,
    /// The assigned or committed partitions, by topic and index.
    pub partitions: BTreeMap<(String, i32), ConsumerPosition>,
}

/// A group's position in one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConsumerPosition {
    /// The committed offset, if any.
    pub committed: Option<Offset>,
    /// The end of the committed records, if this broker has a replica.
    pub end: Option<Offset>,
    /// The assigned member's client id and host.
    pub reader: Option<String>,
}

impl GroupCoordinator {
    /// Handles ListGroups.
    pub fn list_groups(
        &self,
        replicas: &ReplicaManager,
        request: ListGroupsRequest,
    ) -> ListGroupsResponse {
        let is_wanted = |wanted: &[String], has: &str| {
            wanted.is_empty() || wanted.iter().any(|one| one.eq_ignore_ascii_case(has))
        };
        let groups = self.known_groups().into_iter().map(|(name, group)| {
            let (kind, state) = group.map_or((CONSUMER_PROTOCOL_TYPE, EMPTY), |one| {
                (one.protocol_type(), one.state())
            });
            let (state, group_type) = self
                .consumer_group(name)
                .map_or((state, CLASSIC), |one| (one.state(), CONSUMER));
            ListedGroup {
                group: name.to_owned(),
                kind: kind.to_owned(),
                state: state.to_owned(),
                group_type: group_type.to_owned(),
            }
        });
        let groups = groups.filter(|one| {
            is_wanted(&request.states, &one.state) && is_wanted(&request.types, &one.group_type)
        });
        ListGroupsResponse {
            throttle_ms: 0,
            error: match self.is_loading(replicas) {
                true => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
                false => ErrorCode::NONE,
            },
            groups: groups.collect(),
        }
    }

    /// Handles DescribeGroups.
    pub fn describe_groups(
        &self,
        replicas: &ReplicaManager,
        clients: &Clients,
        request: DescribeGroupsRequest,
    ) -> DescribeGroupsResponse {
        let groups = dedup_by_key(request.groups, String::clone).into_iter();
        let groups = groups.map(|name| self.describe_group(replicas, clients, name));
        DescribeGroupsResponse {
            throttle_ms: 0,
            groups: groups.collect(),
        }
    }

    /// The groups that this broker coordinates. `None` is a group without classic members.
    pub fn known_groups(&self) -> Vec<(&str, Option<&Group>)> {
        let new = self
            .consumer_groups
            .keys()
            .filter(|name| !self.offsets.contains_key(*name) && self.knows(name));
        let left = self
            .offsets
            .keys()
            .chain(new)
            .filter(|name| !self.groups.contains_key(*name));
        let left = left.map(|name| (name.as_str(), None));
        let groups = self.groups.iter();
        let groups = groups.map(|(name, group)| (name.as_str(), Some(group)));
        groups.chain(left).collect()
    }

    /// The state and offsets of a group.
    pub fn group_overview(
        &self,
        replicas: &ReplicaManager,
        clients: &Clients,
        name: &str,
    ) -> Result<GroupOverview, ErrorCode> {
        self.check_coordinator(replicas, name)?;
        let known = self.offsets.get(name);
        if !self.knows(name) {
            return Err(ErrorCode::GROUP_ID_NOT_FOUND);
        }
        let described = self.describe_group(replicas, clients, name.to_owned());
        let mut partitions = BTreeMap::<_, ConsumerPosition>::new();
        for (topic_partition, committed) in known.into_iter().flatten() {
            let partition = partitions.entry(topic_partition.clone()).or_default();
            partition.committed = Some(committed.offset);
        }
        for member in &described.members {
            for topic_partition in assigned_partitions(&member.assignment) {
                let reader = format!("{} at {}", member.client, member.host);
                partitions.entry(topic_partition).or_default().reader = Some(reader);
            }
        }
        for ((topic, index), partition) in &mut partitions {
            partition.end = replicas
                .committed_range(topic, *index)
                .map(|there| there.end);
        }
        Ok(GroupOverview {
            state: described.state,
            members: described.members.len(),
            partitions,
        })
    }

    /// Group, topic, partition and committed offset, for the consumer groups that this broker coordinates.
    pub fn committed_offsets(&self) -> impl Iterator<Item = (&str, &str, i32, Offset)> {
        self.offsets.iter().flat_map(|(group, offsets)| {
            offsets.iter().map(move |((topic, index), committed)| {
                (group.as_str(), topic.as_str(), *index, committed.offset)
            })
        })
    }

    fn describe_group(
        &self,
        replicas: &ReplicaManager,
        clients: &Clients,
        name: String,
    ) -> DescribedGroup {
        if let Err(error) = self.check_coordinator(replicas, &name) {
            return DescribedGroup {
                error,
                group: name,
                ..DescribedGroup::default()
            };
        }
        if let Some(group) = self.consumer_group(&name) {
            return group.describe_as_classic(name, replicas.metadata());
        }
        if let Some(group) = self.groups.get(&name) {
            return group.describe(&name, |caller| clients.host(caller));
        }
        let (state, kind) = match self.offsets.contains_key(&name) {
            true => (EMPTY, CONSUMER_PROTOCOL_TYPE),
            false => ("Dead", ""),
        };
        DescribedGroup {
            group: name,
            state: state.into(),
            kind: kind.into(),
            ..DescribedGroup::default()
        }
    }
}
