//! Consumer group membership: the coordinator's handlers for Kafka's JoinGroup, SyncGroup, Heartbeat and LeaveGroup.

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use super::{GroupCoordinator, reply};
use crate::Millis;
use crate::clients::{Clients, RequestContext};
use crate::groups::{Group, Replies, Reply, join_error, sync_error};
use crate::replica_manager::ReplicaManager;

/// Above this memory use of all groups, new members are rejected.
pub const SOFT_LIMIT_BYTES: usize = 32 << 20;
/// Above this, JoinGroup and SyncGroup are rejected for existing members too.
pub const HARD_LIMIT_BYTES: usize = 2 * SOFT_LIMIT_BYTES;

/// Calls `act` on a group and also returns how much its memory use grew.
fn with_memory_growth(
    group: &mut Group,
    act: impl FnOnce(&mut Group) -> Replies,
) -> (Replies, usize) {
    let before = group.bytes();
    let replies = act(group);
    (replies, group.bytes().saturating_sub(before))
}

impl GroupCoordinator {
    /// Handles JoinGroup. Returns the response only if the request is rejected.
    pub fn join_group(
        &mut self,
        replicas: &mut ReplicaManager,
        clients: &mut Clients,
        request: JoinGroupRequest,
        call: &RequestContext,
        now: Millis,
    ) -> Option<JoinGroupResponse> {
        let max_bytes = match request.member.is_empty() {
            true => SOFT_LIMIT_BYTES,
            false => HARD_LIMIT_BYTES,
        };
        let allowed = if request.group.is_empty() {
            Err(ErrorCode::INVALID_GROUP_ID)
        } else {
            self.check_coordinator(replicas, &request.group)
        };
        if let Err(error) = allowed.and(self.check_group_memory(max_bytes)) {
            return Some(JoinGroupResponse {
                error,
                protocol: Some(String::new()),
                ..JoinGroupResponse::default()
            });
        }
        let name = format!("{}-{:032x}", call.client, self.rng.u128(..));
        let id = request.group.clone();
        if let Some(group) = self.served_consumer_group(replicas, &id) {
            let (before, host) = (group.bytes(), clients.host(call.request_id));
            let reply =
                match group.classic_join(request, name, call, host, replicas.metadata(), now) {
                    Ok(response) => Reply::Join(call.clone(), response),
                    Err(error) => join_error(call.clone(), error),
                };
            self.group_bytes += group.bytes().saturating_sub(before);
            self.reply_when_stored(replicas, clients, id, call.request_id, vec![reply], now);
            return None;
        }
        let delay = self.settings.initial_rebalance_delay;
        let is_new = !self.groups.contains_key(&request.group);
        self.group_bytes += if is_new { request.group.len() } else { 0 };

        let group = self.groups.entry(id.clone()).or_default();
        let (replies, more) =
            with_memory_growth(group, |group| group.join(call, request, name, delay, now));
        self.group_bytes += more;
        self.reply_when_stored(replicas, clients, id, call.request_id, replies, now);
        None
    }

    /// Handles SyncGroup. Returns the response only if the request is rejected.
    pub fn sync_group(
        &mut self,
        replicas: &mut ReplicaManager,
        clients: &mut Clients,
        request: SyncGroupRequest,
        call: &RequestContext,
        now: Millis,
    ) -> Option<SyncGroupResponse> {
        let id = request.group.clone();
        if let Some(group) = self.served_consumer_group(replicas, &id) {
            let response = group
                .classic_sync(request, replicas.metadata(), now)
                .unwrap_or_else(sync_error);
            let replies = vec![Reply::Sync(call.clone(), response)];
            self.reply_when_stored(replicas, clients, id, call.request_id, replies, now);
            return None;
        }
        let group = self
            .check_group_memory(HARD_LIMIT_BYTES)
            .and(self.group(replicas, &request.group));
        let (replies, more) = match group {
            Ok(group) => with_memory_growth(group, |group| group.sync(call, request, now)),
            Err(error) => {
                return Some(SyncGroupResponse {
                    error,
                    ..SyncGroupResponse::default()
                });
            }
        };
        self.group_bytes += more;
        self.reply_when_stored(replicas, clients, id, call.request_id, replies, now);
        None
    }

    /// Handles Heartbeat.
    pub fn heartbeat(
        &mut self,
        replicas: &ReplicaManager,
        request: HeartbeatRequest,
        now: Millis,
    ) -> HeartbeatResponse {
        let error = match self.served_consumer_group(replicas, &request.group) {
            Some(group) => group
                .classic_heartbeat(&request, replicas.metadata(), now)
                .err()
                .unwrap_or(ErrorCode::NONE),
            None => self
                .group(replicas, &request.group)
                .map_or_else(|error| error, |group| group.heartbeat(&request, now)),
        };
        HeartbeatResponse {
            throttle_ms: 0,
            error,
        }
    }

    /// Handles LeaveGroup.
    pub fn leave_group(
        &mut self,
        replicas: &mut ReplicaManager,
        clients: &mut Clients,
        request: LeaveGroupRequest,
        call: &RequestContext,
        now: Millis,
    ) -> LeaveGroupResponse {
        if let Err(error) = self.check_coordinator(replicas, &request.group) {
            return LeaveGroupResponse {
                error,
                ..LeaveGroupResponse::default()
            };
        }
        let mut members = request.members;
        if call.version < 3 {
            members.push(LeavingMember {
                member: request.member,
                ..LeavingMember::default()
            });
        }
        let mut left = Vec::new();
        for LeavingMember {
            member, instance, ..
        } in members
        {
            let gone = match self.served_consumer_group(replicas, &request.group) {
                Some(group) => group
                    .leave(&member, instance.as_deref())
                    .map(|()| Replies::new()),
                None => self
                    .group(replicas, &request.group)
                    .and_then(|group| group.leave(&member, instance.as_deref(), now)),
            };
            let error = gone.map_or_else(
                |error| error,
                |replies| {
                    reply(clients, replies);
                    ErrorCode::NONE
                },
            );
            left.push(LeftMember {
                member,
                instance,
                error,
            });
        }
        self.store_group(replicas, clients, &request.group, now);
        let only = left.first().filter(|_| call.version < 3);
        LeaveGroupResponse {
            throttle_ms: 0,
            error: only.map_or(ErrorCode::NONE, |only| only.error),
            members: left,
        }
    }

    pub(super) fn check_group_memory(&self, max_bytes: usize) -> Result<(), ErrorCode> {
        let fits = self.group_bytes <= max_bytes;
        fits.then_some(()).ok_or(ErrorCode::GROUP_MAX_SIZE_REACHED)
    }

    /// A group that this broker coordinates.
    fn group(&mut self, replicas: &ReplicaManager, name: &str) -> Result<&mut Group, ErrorCode> {
        self.check_coordinator(replicas, name)?;
        let group = self.groups.get_mut(name);
        group.ok_or(ErrorCode::UNKNOWN_MEMBER_ID)
    }

    /// Expires sessions and rebalance timeouts. Returns the next deadline.
    pub(super) fn tick_groups(
        &mut self,
        replicas: &mut ReplicaManager,
        clients: &mut Clients,
        now: Millis,
    ) -> Millis {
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
            self.store_group(replicas, clients, &name, now);
        }
        self.groups.retain(|_, group| !group.is_empty());
        let groups = self.groups.iter();
        self.group_bytes = groups.map(|(name, group)| name.len() + group.bytes()).sum();
        reply(clients, replies);
        let due = self.groups.values().filter_map(Group::deadline).min();
        due.unwrap_or(Millis::MAX)
    }
}
