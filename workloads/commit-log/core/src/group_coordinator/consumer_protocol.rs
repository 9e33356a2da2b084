//! The group coordinator's handlers for Kafka's ConsumerGroupHeartbeat and ConsumerGroupDescribe, and the members' records.

use quorate_kafka::apis::*;
use quorate_kafka::{DecodeError, ErrorCode, Record};

use super::GroupCoordinator;
use super::membership::{HARD_LIMIT_BYTES, SOFT_LIMIT_BYTES};
use super::records::append;
use crate::clients::{Clients, RequestContext};
use crate::consumer_group::{ConsumerGroup, MemberRecord, validate};
use crate::dedup::dedup_by_key;
use crate::groups::Reply;
use crate::internal_topics::{decode, encode};
use crate::replica_manager::ReplicaManager;
use crate::security::Access;
use crate::{Millis, Offset};

/// The key version of a member's record. Kafka does not use it, and older brokers skip it.
pub const KEY_VERSION: i16 = 1000;
const NOT_CONVERTIBLE: &str =
    "the classic group has a custom protocol or assignor; stop its members first";

quorate_kafka::message! {
    /// The key of a member's record.
    struct MemberKey {
        /// Always [`KEY_VERSION`].
        version: i16,
        /// The group id.
        group: String,
        /// The member id.
        member: String,
    }
}

impl GroupCoordinator {
    /// Handles ConsumerGroupHeartbeat. Returns the response only if the request is rejected.
    pub fn consumer_heartbeat(
        &mut self,
        access: &Access,
        replicas: &mut ReplicaManager,
        clients: &mut Clients,
        mut request: ConsumerGroupHeartbeatRequest,
        call: &RequestContext,
        now: Millis,
    ) -> Option<ConsumerGroupHeartbeatResponse> {
        if request.member.is_empty() {
            request.member = format!("{:032x}", self.rng.u128(..));
        }
        let (name, member) = (request.group.clone(), request.member.clone());
        let max_bytes = match request.epoch {
            0 => SOFT_LIMIT_BYTES,
            1.. if request.topics.is_some() || request.regex.is_some() => HARD_LIMIT_BYTES,
            _ => usize::MAX,
        };
        let served = self
            .check_coordinator(replicas, &name)
            .and(self.check_group_memory(max_bytes))
            .and_then(|()| {
                validate(&request)?;
                if request.epoch == 0 {
                    self.upgrade_group(replicas, clients, &name, now)?;
                }
                let group = self.consumer_groups.entry(name.clone()).or_default();
                let before = group.record(&member).map_or(0, MemberRecord::bytes);
                let response =
                    group.heartbeat(request, &call.client, access, replicas.metadata(), now);
                self.group_bytes += group
                    .record(&member)
                    .map_or(0, MemberRecord::bytes)
                    .saturating_sub(before);
                response
            });
        match served {
            Ok(response) => self.reply_when_stored(
                replicas,
                clients,
                name,
                call.request_id,
                vec![Reply::Heartbeat(call.clone(), response)],
                now,
            ),
            Err(error) => {
                return Some(ConsumerGroupHeartbeatResponse {
                    error,
                    message: (error == ErrorCode::GROUP_ID_NOT_FOUND)
                        .then(|| NOT_CONVERTIBLE.into()),
                    ..Default::default()
                });
            }
        }
        None
    }

    /// Handles ConsumerGroupDescribe. Clients fall back to DescribeGroups for a group that is not found.
    pub fn describe_consumer_groups(
        &self,
        replicas: &ReplicaManager,
        request: ConsumerGroupDescribeRequest,
    ) -> ConsumerGroupDescribeResponse {
        let groups =
            dedup_by_key(request.groups, String::clone)
                .into_iter()
                .map(|group| {
                    match self.check_coordinator(replicas, &group).and(
                        self.consumer_group(&group)
                            .ok_or(ErrorCode::GROUP_ID_NOT_FOUND),
                    ) {
                        Ok(found) => found.describe(group, replicas.metadata()),
                        Err(error) => DescribedConsumerGroup {
                            error,
                            group,
                            ..Default::default()
                        },
                    }
                });
        ConsumerGroupDescribeResponse {
            throttle_ms: 0,
            groups: groups.collect(),
        }
    }

    /// The group, if it has members that use the consumer protocol.
    pub(super) fn consumer_group(&self, name: &str) -> Option<&ConsumerGroup> {
        self.consumer_groups
            .get(name)
            .filter(|group| !group.is_empty())
    }

    /// Like [`Self::consumer_group`], if this broker coordinates it.
    pub(super) fn served_consumer_group(
        &mut self,
        replicas: &ReplicaManager,
        name: &str,
    ) -> Option<&mut ConsumerGroup> {
        self.consumer_group(name)?;
        self.check_coordinator(replicas, name).ok()?;
        self.consumer_groups.get_mut(name)
    }

    /// Expires members, and retries failed writes.
    pub(super) fn tick_consumer_groups(&mut self, replicas: &mut ReplicaManager, now: Millis) {
        self.consumer_groups.retain(|name, group| {
            group.tick(now);
            store_members(replicas, name, group, now);
            self.group_bytes += name.len() + group.bytes();
            !group.is_empty() || !group.unstored.is_empty()
        });
    }

    /// Applies a member's record while the coordinator loads its partition.
    pub(super) fn load_member(
        &mut self,
        record: &Record<'_>,
        now: Millis,
    ) -> Result<(), DecodeError> {
        let key: MemberKey = decode(record.key.unwrap_or_default())?;
        self.consumer_groups.entry(key.group).or_default().restore(
            key.member,
            record.value.map(MemberRecord::decode).transpose()?,
            now,
        );
        Ok(())
    }
}

/// Appends the records that are out of date, if any, and returns the offset after them.
pub fn store_members(
    replicas: &mut ReplicaManager,
    name: &str,
    group: &mut ConsumerGroup,
    now: Millis,
) -> Option<Offset> {
    group.unstored.first()?;
    let records = group.unstored.iter().map(|member| {
        (
            encode(&MemberKey {
                version: KEY_VERSION,
                group: name.into(),
                member: member.clone(),
            }),
            group.record(member).map(MemberRecord::encode),
        )
    });
    let end = append(replicas, name, &records.collect::<Vec<_>>(), now).ok()?;
    group.unstored.clear();
    Some(end)
}
