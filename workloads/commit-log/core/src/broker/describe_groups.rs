//! ListGroups and DescribeGroups. Each broker reports only the groups that it coordinates.

use quorate_kafka::apis::*;
use quorate_kafka::{CONSUMER_PROTOCOL_TYPE, ErrorCode};

use super::dispatch::{Serve, dedup_by_key};
use super::{Broker, offsets};
use crate::Millis;
use crate::clients::RequestContext;
use crate::groups::{EMPTY, Group};

/// The only supported group type.
const CLASSIC: &str = "classic";

impl Serve for ListGroupsRequest {
    fn serve(
        self,
        broker: &mut Broker,
        _: &RequestContext,
        _: Millis,
    ) -> Option<ListGroupsResponse> {
        let is_wanted = |wanted: &[String], has: &str| {
            wanted.is_empty() || wanted.iter().any(|one| one.eq_ignore_ascii_case(has))
        };
        let groups = broker.known_groups().into_iter().map(|(name, group)| {
            let (kind, state) = group.map_or((CONSUMER_PROTOCOL_TYPE, EMPTY), |one| {
                (one.protocol_type(), one.state())
            });
            ListedGroup {
                group: name.to_owned(),
                kind: kind.to_owned(),
                state: state.to_owned(),
                group_type: CLASSIC.to_owned(),
            }
        });
        let groups = groups.filter(|one| {
            is_wanted(&self.states, &one.state) && is_wanted(&self.types, &one.group_type)
        });
        Some(ListGroupsResponse {
            throttle_ms: 0,
            error: match broker.is_loading() {
                true => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
                false => ErrorCode::NONE,
            },
            groups: groups.collect(),
        })
    }
}

impl Serve for DescribeGroupsRequest {
    fn serve(
        self,
        broker: &mut Broker,
        _: &RequestContext,
        _: Millis,
    ) -> Option<DescribeGroupsResponse> {
        let groups = dedup_by_key(self.groups, String::clone).into_iter();
        let groups = groups.map(|name| broker.describe_group(name));
        Some(DescribeGroupsResponse {
            throttle_ms: 0,
            groups: groups.collect(),
        })
    }
}

impl Broker {
    /// The groups that this broker coordinates. `None` is a group with only committed offsets.
    pub(super) fn known_groups(&self) -> Vec<(&str, Option<&Group>)> {
        let left = self
            .offsets
            .keys()
            .filter(|name| !self.groups.contains_key(*name));
        let left = left.map(|name| (name.as_str(), None));
        let groups = self.groups.iter();
        let groups = groups.map(|(name, group)| (name.as_str(), Some(group)));
        groups.chain(left).collect()
    }

    /// Whether an offsets partition led by this broker is not loaded yet.
    fn is_loading(&self) -> bool {
        let is_led = |index| {
            let id = self.partition_id(offsets::TOPIC, index).ok();
            let partition = id.and_then(|id| self.partitions.get(&id));
            partition.is_some_and(|partition| partition.epoch().is_ok())
        };
        (0..offsets::PARTITIONS).any(|index| is_led(index) && !self.loaded.contains_key(&index))
    }

    pub(super) fn describe_group(&self, name: String) -> DescribedGroup {
        if let Err(error) = self.check_coordinator(&name) {
            return DescribedGroup {
                error,
                group: name,
                ..DescribedGroup::default()
            };
        }
        if let Some(group) = self.groups.get(&name) {
            return group.describe(&name, |caller| self.clients.host(caller));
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
