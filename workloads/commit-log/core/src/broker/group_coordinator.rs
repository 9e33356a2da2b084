//! The group coordinator: FindCoordinator, JoinGroup, SyncGroup, Heartbeat and LeaveGroup. A group's coordinator is the leader of
//! its `__consumer_offsets` partition.

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use super::dispatch::Serve;
use super::{Broker, offsets};
use crate::Millis;
use crate::clients::RequestContext;
use crate::cluster::BrokerRegistration;
use crate::groups::{Group, Replies, Reply};

/// Above this memory use of all groups, new members are rejected.
const SOFT_LIMIT_BYTES: usize = 32 << 20;
/// Above this, JoinGroup and SyncGroup are rejected for existing members too.
const HARD_LIMIT_BYTES: usize = 2 * SOFT_LIMIT_BYTES;

impl Serve for FindCoordinatorRequest {
    fn serve(
        self,
        broker: &mut Broker,
        call: &RequestContext,
        now: Millis,
    ) -> Option<FindCoordinatorResponse> {
        if self.kind != Self::GROUP
            || broker
                .lifecycle
                .metadata
                .topics
                .contains_key(offsets::TOPIC)
        {
            return Some(broker.coordinators(self, call.version));
        }
        let call = call.clone();
        let then = move |broker: &mut Broker, _, _| {
            let response = broker.coordinators(self, call.version);
            broker.respond::<Self>(&call, &response);
        };
        let creation = broker.create_offsets_topic_command();
        broker.call_controller(vec![creation], now, Box::new(then));
        None
    }
}

impl Serve for JoinGroupRequest {
    fn serve(
        self,
        broker: &mut Broker,
        call: &RequestContext,
        now: Millis,
    ) -> Option<JoinGroupResponse> {
        if self.group.is_empty() {
            return Some(JoinGroupResponse {
                error: ErrorCode::INVALID_GROUP_ID,
                protocol: Some(String::new()),
                ..JoinGroupResponse::default()
            });
        }
        let max_bytes = match self.member.is_empty() {
            true => SOFT_LIMIT_BYTES,
            false => HARD_LIMIT_BYTES,
        };
        let allowed = broker
            .check_coordinator(&self.group)
            .and(broker.check_group_memory(max_bytes));
        if let Err(error) = allowed {
            return Some(JoinGroupResponse {
                error,
                protocol: Some(String::new()),
                ..JoinGroupResponse::default()
            });
        }
        let name = format!("{}-{:032x}", call.client, broker.rng.u128(..));
        let delay = broker.settings.initial_rebalance_delay;
        let is_new = !broker.groups.contains_key(&self.group);
        broker.group_bytes += if is_new { self.group.len() } else { 0 };
        let id = self.group.clone();
        let group = broker.groups.entry(id.clone()).or_default();
        let (replies, more) =
            with_memory_growth(group, |group| group.join(call, self, name, delay, now));
        broker.group_bytes += more;
        broker.reply_when_stored(id, call.request_id, replies, now);
        None
    }
}

impl Serve for SyncGroupRequest {
    fn serve(
        self,
        broker: &mut Broker,
        call: &RequestContext,
        now: Millis,
    ) -> Option<SyncGroupResponse> {
        let id = self.group.clone();
        let group = broker
            .check_group_memory(HARD_LIMIT_BYTES)
            .and(broker.group(&self.group));
        let (replies, more) = match group {
            Ok(group) => with_memory_growth(group, |group| group.sync(call, self, now)),
            Err(error) => {
                return Some(SyncGroupResponse {
                    error,
                    ..SyncGroupResponse::default()
                });
            }
        };
        broker.group_bytes += more;
        broker.reply_when_stored(id, call.request_id, replies, now);
        None
    }
}

impl Serve for HeartbeatRequest {
    fn serve(
        self,
        broker: &mut Broker,
        _: &RequestContext,
        now: Millis,
    ) -> Option<HeartbeatResponse> {
        let group = broker.group(&self.group);
        let error = group.map_or_else(|error| error, |group| group.heartbeat(&self, now));
        Some(HeartbeatResponse {
            throttle_ms: 0,
            error,
        })
    }
}

impl Serve for LeaveGroupRequest {
    fn serve(
        self,
        broker: &mut Broker,
        call: &RequestContext,
        now: Millis,
    ) -> Option<LeaveGroupResponse> {
        let mut members = self.members;
        if call.version < 3 {
            members.push(LeavingMember {
                member: self.member,
                ..LeavingMember::default()
            });
        }
        let mut left = Vec::new();
        for LeavingMember {
            member, instance, ..
        } in members
        {
            let group = broker.group(&self.group);
            let gone = group.and_then(|group| group.leave(&member, instance.as_deref(), now));
            let error = gone.map_or_else(
                |error| error,
                |replies| {
                    broker.reply(replies);
                    ErrorCode::NONE
                },
            );
            left.push(LeftMember {
                member,
                instance,
                error,
            });
        }
        broker.store_group(&self.group, now);
        let only = left.first().filter(|_| call.version < 3);
        Some(LeaveGroupResponse {
            throttle_ms: 0,
            error: only.map_or(ErrorCode::NONE, |only| only.error),
            members: left,
        })
    }
}

/// Calls `act` on a group and also returns how much its memory use grew.
fn with_memory_growth(
    group: &mut Group,
    act: impl FnOnce(&mut Group) -> Replies,
) -> (Replies, usize) {
    let before = group.bytes();
    let replies = act(group);
    (replies, group.bytes().saturating_sub(before))
}

impl Broker {
    fn check_group_memory(&self, max_bytes: usize) -> Result<(), ErrorCode> {
        let fits = self.group_bytes <= max_bytes;
        fits.then_some(()).ok_or(ErrorCode::GROUP_MAX_SIZE_REACHED)
    }

    /// A group that this broker coordinates.
    fn group(&mut self, name: &str) -> Result<&mut Group, ErrorCode> {
        self.check_coordinator(name)?;
        let group = self.groups.get_mut(name);
        group.ok_or(ErrorCode::UNKNOWN_MEMBER_ID)
    }

    /// Builds the FindCoordinator response.
    fn coordinators(
        &self,
        requested: FindCoordinatorRequest,
        version: i16,
    ) -> FindCoordinatorResponse {
        let found = |key: String| {
            let found = match requested.kind {
                FindCoordinatorRequest::GROUP => self.coordinator(&key),
                _ => Err(ErrorCode::INVALID_REQUEST),
            };
            let error = found.as_ref().err().copied().unwrap_or_default();
            let (broker, host, port) = found.map_or((-1, String::new(), -1), |(broker, member)| {
                (broker, member.host.clone(), member.port)
            });
            Coordinator {
                key,
                broker,
                host,
                port,
                error,
                message: None,
            }
        };
        if version >= 4 {
            return FindCoordinatorResponse {
                coordinators: requested.keys.into_iter().map(found).collect(),
                ..FindCoordinatorResponse::default()
            };
        }
        let one = found(requested.key);
        FindCoordinatorResponse {
            error: one.error,
            broker: one.broker,
            host: one.host,
            port: one.port,
            ..FindCoordinatorResponse::default()
        }
    }

    pub(super) fn coordinator(&self, group: &str) -> Result<(i32, &BrokerRegistration), ErrorCode> {
        let state = &self.lifecycle.metadata;
        let topic = state.topics.get(offsets::TOPIC);
        let home = offsets::partition_for(group) as usize;
        let partition_state = topic.and_then(|topic| topic.partitions.get(home));
        let leader = partition_state.map(|partition_state| partition_state.leader);
        let found = leader.and_then(|leader| Some((leader, state.brokers.get(&leader)?)));
        found.ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)
    }

    /// Unloads the groups that have moved to another coordinator.
    pub(super) fn unload_groups(&mut self, should_unload: impl Fn(&str) -> bool) {
        let ended = self.groups.extract_if(.., |name, _| should_unload(name));
        let replies: Replies = ended.flat_map(|(_, group)| group.unload()).collect();
        self.reply(replies);
    }

    /// Expires sessions and rebalance timeouts. Returns the next deadline.
    pub(super) fn tick_groups(&mut self, now: Millis) -> Millis {
        let mut replies = Replies::new();
        let is_due = |group: &&mut Group| group.deadline().is_some_and(|due| due <= now);
        for group in self.groups.values_mut().filter(is_due) {
            replies.extend(group.tick(now));
        }
        let stale = self
            .groups
            .iter()
            .filter(|(_, group)| group.needs_storing());
        for name in stale.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            self.store_group(&name, now);
        }
        self.groups.retain(|_, group| !group.is_empty());
        let groups = self.groups.iter();
        self.group_bytes = groups.map(|(name, group)| name.len() + group.bytes()).sum();
        self.reply(replies);
        let due = self.groups.values().filter_map(Group::deadline).min();
        due.unwrap_or(Millis::MAX)
    }

    pub(super) fn reply(&mut self, replies: Replies) {
        for reply in replies {
            match reply {
                Reply::Join(call, response) => self.respond::<JoinGroupRequest>(&call, &response),
                Reply::Sync(call, response) => self.respond::<SyncGroupRequest>(&call, &response),
            }
        }
    }
}
