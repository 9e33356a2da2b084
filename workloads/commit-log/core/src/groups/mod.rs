//! The group coordinator's state machine for one consumer group, using Kafka's classic rebalance protocol.
//!
//! ```text
//! Empty, Stable, CompletingRebalance --(a member joins or leaves)--> PreparingRebalance
//! PreparingRebalance --(all members have rejoined)--> CompletingRebalance
//! CompletingRebalance --(the leader sends the assignments)--> Stable
//! ```
//! Each rebalance raises the generation. Requests with another generation are rejected.
//!
//! # Invariants
//! A JoinGroup waits only in `PreparingRebalance`, and a SyncGroup only in `CompletingRebalance`.
//! Leaving the state answers them, so no request is answered with a later generation's result.

mod describe;
mod member;
mod metadata;

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use crate::Millis;
use crate::clients::RequestContext;
use crate::planted::planted;
use member::{Member, OVERHEAD};

pub use describe::EMPTY;
pub use metadata::{GroupMetadata, MemberMetadata};

/// `group.max.session.timeout.ms`, at Kafka's default.
pub const MAX_SESSION_TIMEOUT_MS: i32 = 30 * 60 * 1000;
/// The least time by which a rebalance without any joined member is extended.
const MIN_REBALANCE_EXTENSION: Millis = 100;

/// A response and the request that it completes.
#[derive(Debug)]
pub enum Reply {
    /// A JoinGroup response.
    Join(RequestContext, JoinGroupResponse),
    /// A SyncGroup response.
    Sync(RequestContext, SyncGroupResponse),
    /// A ConsumerGroupHeartbeat response.
    Heartbeat(RequestContext, ConsumerGroupHeartbeatResponse),
}

impl Reply {
    /// Replaces the response by an error.
    pub fn failed(self, error: ErrorCode) -> Self {
        match self {
            Self::Join(call, _) => join_error(call, error),
            Self::Sync(call, _) => Self::Sync(call, sync_error(error)),
            Self::Heartbeat(call, _) => Self::Heartbeat(
                call,
                ConsumerGroupHeartbeatResponse {
                    error,
                    ..Default::default()
                },
            ),
        }
    }
}

/// The responses that an event completes.
pub type Replies = Vec<Reply>;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum GroupState {
    /// The group has no members.
    #[default]
    Empty,
    /// Waiting for members to join or rejoin.
    PreparingRebalance {
        /// Dynamic members that have not rejoined by then are removed.
        until: Millis,
        /// Whether this is the initial rebalance, which always waits for the full delay.
        is_initial: bool,
    },
    /// Waiting for the leader's assignments.
    CompletingRebalance,
    /// Every member has its assignment.
    Stable,
}

/// A consumer group.
#[derive(Debug, Default)]
pub struct Group {
    state: GroupState,
    generation: i32,
    protocol_type: String,
    /// The selected assignor.
    protocol: String,
    leader: String,
    members: BTreeMap<String, Member>,
    /// Member ids sent with `MEMBER_ID_REQUIRED` whose clients have not rejoined yet, with their deadlines.
    pending_members: BTreeMap<String, Millis>,
    /// Whether the offsets topic has a metadata record of this group.
    is_stored: bool,
    /// Whether the generation or a member id has changed since that record.
    is_dirty: bool,
}

impl Group {
    /// Whether it has neither members nor pending members.
    pub fn is_empty(&self) -> bool {
        self.members.is_empty() && self.pending_members.is_empty()
    }

    /// Estimated memory use.
    pub fn bytes(&self) -> usize {
        let members = self.members.iter();
        let members = members.map(|(name, member)| name.len() + member.bytes());
        let pending = self
            .pending_members
            .keys()
            .map(|name| OVERHEAD + name.len());
        self.protocol_type.len() + members.chain(pending).sum::<usize>()
    }

    /// Handles JoinGroup. A new member gets the id `name`. The initial rebalance waits `delay` for more members.
    pub fn join(
        &mut self,
        call: &RequestContext,
        request: JoinGroupRequest,
        name: String,
        delay: Millis,
        now: Millis,
    ) -> Replies {
        match self.admit(call, &request, name, now) {
            Ok(member) => self.joined(call, member, request, delay, now),
            Err((error, member)) => {
                let response = JoinGroupResponse {
                    error,
                    protocol: Some(String::new()),
                    member,
                    ..JoinGroupResponse::default()
                };
                vec![Reply::Join(call.clone(), response)]
            }
        }
    }

    /// Validates a join and returns the member id. An error carries the id for the response.
    fn admit(
        &mut self,
        call: &RequestContext,
        request: &JoinGroupRequest,
        name: String,
        now: Millis,
    ) -> Result<String, (ErrorCode, String)> {
        let refuse = |error| Err((error, request.member.clone()));
        if !(1..=MAX_SESSION_TIMEOUT_MS).contains(&request.session_timeout_ms) {
            return refuse(ErrorCode::INVALID_SESSION_TIMEOUT);
        }
        let is_only = self.members.keys().all(|member| *member == request.member);
        let is_supported = |protocol: &JoinProtocol| {
            self.members
                .values()
                .all(|member| member.supports(&protocol.name))
        };
        let fits = is_only
            || request.protocol_type == self.protocol_type
                && request.protocols.iter().any(is_supported);
        if request.protocols.is_empty() || !fits {
            return refuse(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
        }
        let known = request
            .instance
            .as_ref()
            .and_then(|instance| self.static_member_id(instance));
        match (request.member.as_str(), known) {
            // A static member has restarted: the new id replaces and fences the old one.
            ("", Some(old)) => {
                if let Some(member) = self.members.remove(&old) {
                    if self.leader == old {
                        self.leader.clone_from(&name);
                    }
                    self.members.insert(name.clone(), member);
                    self.is_dirty = true;
                }
                Ok(name)
            }
            ("", None) if call.version >= 4 && request.instance.is_none() => {
                let until = now + Millis::from(request.session_timeout_ms);
                self.pending_members.insert(name.clone(), until);
                Err((ErrorCode::MEMBER_ID_REQUIRED, name))
            }
            ("", None) => Ok(name),
            (member, Some(known)) if member != known => refuse(self.instance_conflict(&known)),
            (member, _) => {
                let was_pending = self.pending_members.remove(member).is_some();
                match was_pending || self.members.contains_key(member) {
                    true => Ok(member.to_owned()),
                    false => refuse(ErrorCode::UNKNOWN_MEMBER_ID),
                }
            }
        }
    }

    fn joined(
        &mut self,
        call: &RequestContext,
        name: String,
        request: JoinGroupRequest,
        delay: Millis,
        now: Millis,
    ) -> Replies {
        let known = self.members.get(&name);
        let is_unchanged = known.is_some_and(|member| member.has_protocols(&request.protocols));
        let instance = known.and_then(|member| member.instance.as_ref());
        // In a stable group only the leader's rejoin triggers a rebalance. A restarted static member does not.
        let is_settled = match self.state {
            GroupState::Stable => {
                self.leader != name || instance.is_some() && request.member.is_empty()
            }
            GroupState::CompletingRebalance if planted!(RestartMissesAssignment) => true,
            // The leader is assigning partitions to a restarted member's old id.
            GroupState::CompletingRebalance => !request.member.is_empty(),
            GroupState::Empty | GroupState::PreparingRebalance { .. } => false,
        };
        self.protocol_type.clone_from(&request.protocol_type);
        let member = self.members.entry(name.clone()).or_default();
        member.update(request, now);
        member.client.clone_from(&call.client);
        member.caller = Some(call.request_id);
        if is_unchanged && is_settled {
            let response = self.join_response(&name);
            return vec![Reply::Join(call.clone(), response)];
        }
        let old = member.pending_join.replace(call.clone());
        let mut replies: Replies = old.into_iter().map(superseded).collect();
        if !matches!(self.state, GroupState::PreparingRebalance { .. }) {
            replies.extend(self.prepare_rebalance(delay, now));
        }
        replies.extend(self.try_complete_join(now));
        replies
    }

    fn rebalance_timeout(&self) -> Millis {
        let timeouts = self.members.values().map(|member| member.rebalance_timeout);
        timeouts.max().unwrap_or(0)
    }

    /// Starts a rebalance.
    pub fn prepare_rebalance(&mut self, delay: Millis, now: Millis) -> Replies {
        let is_first = self.state == GroupState::Empty;
        let timeout = if is_first {
            delay
        } else {
            self.rebalance_timeout()
        };
        self.state = GroupState::PreparingRebalance {
            until: now + timeout,
            is_initial: is_first,
        };
        let waiting = self
            .members
            .values_mut()
            .filter_map(|member| member.pending_sync.take());
        let refused =
            waiting.map(|call| Reply::Sync(call, sync_error(ErrorCode::REBALANCE_IN_PROGRESS)));
        refused.collect()
    }

    /// Starts the next generation once all members have rejoined or the rebalance timeout has passed.
    fn try_complete_join(&mut self, now: Millis) -> Replies {
        let GroupState::PreparingRebalance {
            until,
            is_initial: is_first,
        } = self.state
        else {
            return Replies::new();
        };
        let are_all = self.pending_members.is_empty()
            && self
                .members
                .values()
                .all(|member| member.pending_join.is_some());
        if until > now && (is_first || !are_all) {
            return Replies::new();
        }
        assert!(
            self.members.values().all(|it| it.pending_sync.is_none()),
            "the start of a rebalance has answered every SyncGroup"
        );
        // Static members stay even if they did not rejoin.
        self.members
            .retain(|_, member| member.pending_join.is_some() || member.instance.is_some());
        let Some(first) = self
            .members
            .iter()
            .find(|(_, member)| member.pending_join.is_some())
        else {
            self.state = if self.members.is_empty() {
                GroupState::Empty
            } else if planted!(RebalanceEndsWithoutLeader) {
                GroupState::Stable
            } else {
                // Only a member can compute the assignment. Wait until one rejoins or their sessions expire.
                GroupState::PreparingRebalance {
                    until: now + self.rebalance_timeout().max(MIN_REBALANCE_EXTENSION),
                    is_initial: false,
                }
            };
            return Replies::new();
        };
        self.generation = self.generation.checked_add(1).unwrap_or(1);
        self.is_dirty = true;
        let leads = self
            .members
            .get(&self.leader)
            .is_some_and(|leader| leader.pending_join.is_some());
        if !leads {
            self.leader = first.0.clone();
        }
        self.protocol = self.select_protocol();
        self.state = GroupState::CompletingRebalance;
        let names: Vec<_> = self.members.keys().cloned().collect();
        let mut replies = Replies::new();
        for name in names {
            let response = self.join_response(&name);
            if let Some(member) = self.members.get_mut(&name) {
                member.renew_session(now);
                let call = member.pending_join.take();
                replies.extend(call.map(|call| Reply::Join(call, response)));
            }
        }
        replies
    }

    /// Selects the assignor by vote, among those that all members support.
    fn select_protocol(&self) -> String {
        let mut votes = BTreeMap::<&str, usize>::new();
        for member in self.members.values() {
            let mut known = member
                .protocols
                .iter()
                .map(|protocol| protocol.name.as_str());
            let best = known.find(|name| self.members.values().all(|member| member.supports(name)));
            *votes.entry(best.unwrap_or_default()).or_default() += 1;
        }
        let max = votes.into_iter().max_by_key(|(_, votes)| *votes);
        max.map_or_else(String::new, |(name, _)| name.to_owned())
    }

    fn join_response(&self, name: &str) -> JoinGroupResponse {
        let members = self.members.iter().filter(|_| name == self.leader);
        let members = members.map(|(name, member)| JoinedMember {
            member: name.clone(),
            instance: member.instance.clone(),
            metadata: member.metadata(&self.protocol),
        });
        JoinGroupResponse {
            generation: self.generation,
            protocol_type: Some(self.protocol_type.clone()),
            protocol: Some(self.protocol.clone()),
            leader: self.leader.clone(),
            skip_assignment: self.state == GroupState::Stable && name == self.leader,
            member: name.to_owned(),
            members: members.collect(),
            ..JoinGroupResponse::default()
        }
    }

    /// Handles SyncGroup. The leader's request carries all assignments.
    pub fn sync(
        &mut self,
        call: &RequestContext,
        request: SyncGroupRequest,
        now: Millis,
    ) -> Replies {
        let SyncGroupRequest {
            generation,
            member,
            instance,
            ..
        } = &request;
        if let Err(error) = self.validate_member(*generation, member, instance.as_deref(), now) {
            return vec![Reply::Sync(call.clone(), sync_error(error))];
        }
        if matches!(self.state, GroupState::PreparingRebalance { .. }) {
            let response = sync_error(ErrorCode::REBALANCE_IN_PROGRESS);
            return vec![Reply::Sync(call.clone(), response)];
        }
        let differs = |named: &Option<String>, own| named.as_ref().is_some_and(|it| it != own);
        if differs(&request.protocol_type, &self.protocol_type)
            || differs(&request.protocol, &self.protocol)
        {
            let response = sync_error(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
            return vec![Reply::Sync(call.clone(), response)];
        }
        let earlier = self
            .members
            .get_mut(member)
            .and_then(|member| member.pending_sync.replace(call.clone()));
        if self.state == GroupState::CompletingRebalance {
            if *member != self.leader {
                // Only this case delays a SyncGroup, so no other can have replaced one.
                let response = sync_error(ErrorCode::REBALANCE_IN_PROGRESS);
                return Vec::from_iter(earlier.map(|call| Reply::Sync(call, response)));
            }
            assert!(
                self.members.values().all(|it| it.pending_join.is_none()),
                "the start of a generation has answered every JoinGroup"
            );
            self.state = GroupState::Stable;
            self.members
                .values_mut()
                .for_each(|member| member.assignment.clear());
            for Assignment {
                member,
                assignment: part,
            } in request.assignments
            {
                if let Some(member) = self.members.get_mut(&member) {
                    member.assignment = Bytes::copy_from_slice(&part);
                }
            }
        }
        let (kind, protocol) = (&self.protocol_type, &self.protocol);
        let waiting = self.members.values_mut().filter_map(|member| {
            let response = SyncGroupResponse {
                protocol_type: Some(kind.clone()),
                protocol: Some(protocol.clone()),
                assignment: member.assignment.clone(),
                ..SyncGroupResponse::default()
            };
            Some(Reply::Sync(member.pending_sync.take()?, response))
        });
        waiting.collect()
    }

    /// Handles Heartbeat.
    pub fn heartbeat(&mut self, request: &HeartbeatRequest, now: Millis) -> ErrorCode {
        let HeartbeatRequest {
            generation,
            member,
            instance,
            ..
        } = request;
        match (
            self.validate_member(*generation, member, instance.as_deref(), now),
            self.state,
        ) {
            (Err(error), _) => error,
            (Ok(()), GroupState::PreparingRebalance { .. }) => ErrorCode::REBALANCE_IN_PROGRESS,
            (Ok(()), _) => ErrorCode::NONE,
        }
    }

    /// Handles LeaveGroup, by member id or instance id.
    pub fn leave(
        &mut self,
        member: &str,
        instance: Option<&str>,
        now: Millis,
    ) -> Result<Replies, ErrorCode> {
        let known = instance.and_then(|instance| self.static_member_id(instance));
        let name = match known {
            Some(known) if member.is_empty() || member == known => known,
            Some(_) => return Err(ErrorCode::FENCED_INSTANCE_ID),
            None => member.to_owned(),
        };
        let was_pending = self.pending_members.remove(&name).is_some();
        match self.members.remove(&name) {
            Some(member) => {
                let mut replies = fail_delayed(member, ErrorCode::UNKNOWN_MEMBER_ID);
                replies.extend(self.on_member_removed(now));
                Ok(replies)
            }
            None if was_pending => Ok(self.try_complete_join(now)),
            None => Err(ErrorCode::UNKNOWN_MEMBER_ID),
        }
    }

    /// Validates the sender of an OffsetCommit. Generation -1 is a consumer without membership, allowed only in an empty group.
    pub fn may_commit(
        &mut self,
        generation: i32,
        member: &str,
        instance: Option<&str>,
        now: Millis,
    ) -> Result<(), ErrorCode> {
        if generation < 0 && self.members.is_empty() {
            return Ok(());
        }
        self.validate_member(generation, member, instance, now)?;
        match self.state {
            GroupState::CompletingRebalance => Err(ErrorCode::REBALANCE_IN_PROGRESS),
            _ => Ok(()),
        }
    }

    /// Removes all members. Their delayed requests fail with `error`.
    pub fn clear(&mut self, error: ErrorCode) -> Replies {
        self.state = GroupState::Empty;
        self.pending_members.clear();
        std::mem::take(&mut self.members)
            .into_values()
            .flat_map(|member| fail_delayed(member, error))
            .collect()
    }

    /// Expires sessions, pending members and the rebalance timeout.
    pub fn tick(&mut self, now: Millis) -> Replies {
        self.pending_members.retain(|_, until| *until > now);
        let before = self.members.len();
        self.members.retain(|_, member| member.is_alive(now));
        match self.members.len() < before {
            true => self.on_member_removed(now),
            false => self.try_complete_join(now),
        }
    }

    /// When to call [`Group::tick`].
    pub fn deadline(&self) -> Option<Millis> {
        let joining = match self.state {
            GroupState::PreparingRebalance { until, .. } => Some(until),
            _ => None,
        };
        let members = self.members.values().filter_map(Member::deadline);
        members
            .chain(self.pending_members.values().copied())
            .chain(joining)
            .min()
    }

    /// Rebalances after a member was removed.
    fn on_member_removed(&mut self, now: Millis) -> Replies {
        let mut replies = Replies::new();
        if self.members.is_empty() {
            self.state = GroupState::Empty;
        } else if matches!(
            self.state,
            GroupState::Stable | GroupState::CompletingRebalance
        ) {
            replies = self.prepare_rebalance(0, now);
        }
        replies.extend(self.try_complete_join(now));
        replies
    }

    fn validate_member(
        &mut self,
        generation: i32,
        member: &str,
        instance: Option<&str>,
        now: Millis,
    ) -> Result<(), ErrorCode> {
        let known = instance.and_then(|instance| self.static_member_id(instance));
        if let Some(known) = known.filter(|known| known != member) {
            return Err(self.instance_conflict(&known));
        }
        let found = self
            .members
            .get_mut(member)
            .ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
        found.is_unconfirmed = false;
        if generation != self.generation {
            return Err(ErrorCode::ILLEGAL_GENERATION);
        }
        found.renew_session(now);
        Ok(())
    }

    /// The error for a request whose instance id belongs to `holder`. Ids that change during a rebalance are not stored, so an
    /// unconfirmed holder may be the sender's predecessor. The sender then rejoins, whereas fencing would stop it.
    fn instance_conflict(&self, holder: &str) -> ErrorCode {
        if planted!(FencesByStoredMemberId) {
            return ErrorCode::FENCED_INSTANCE_ID;
        }
        match self.members[holder].is_unconfirmed {
            true => ErrorCode::UNKNOWN_MEMBER_ID,
            false => ErrorCode::FENCED_INSTANCE_ID,
        }
    }

    fn static_member_id(&self, instance: &str) -> Option<String> {
        let mut members = self.members.iter();
        let found = members.find(|(_, member)| member.instance.as_deref() == Some(instance));
        found.map(|(name, _)| name.clone())
    }
}

/// The response to a JoinGroup that a newer one has replaced.
fn superseded(call: RequestContext) -> Reply {
    join_error(call, ErrorCode::REBALANCE_IN_PROGRESS)
}

pub fn join_error(call: RequestContext, error: ErrorCode) -> Reply {
    let response = JoinGroupResponse {
        error,
        protocol: Some(String::new()),
        ..JoinGroupResponse::default()
    };
    Reply::Join(call, response)
}

pub fn sync_error(error: ErrorCode) -> SyncGroupResponse {
    SyncGroupResponse {
        error,
        ..SyncGroupResponse::default()
    }
}

/// Fails the delayed JoinGroup and SyncGroup of a removed member.
fn fail_delayed(member: Member, error: ErrorCode) -> Replies {
    let joins = member.pending_join.map(|call| join_error(call, error));
    let syncs = member
        .pending_sync
        .map(|call| Reply::Sync(call, sync_error(error)));
    joins.into_iter().chain(syncs).collect()
}
