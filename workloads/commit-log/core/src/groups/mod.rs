//! The group coordinator's state machine for one consumer group, using Kafka's classic rebalance protocol.
//!
//! ```text
//! Empty, Stable, CompletingRebalance --(a member joins or leaves)--> PreparingRebalance
//! PreparingRebalance --(all members have rejoined)--> CompletingRebalance
//! CompletingRebalance --(the leader sends the assignments)--> Stable
//! ```
//! Each rebalance raises the generation. Requests with another generation are rejected.

mod member;
mod metadata;
mod told;

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use crate::Millis;
use crate::clients::Call;
use member::{Member, OVERHEAD};

pub use told::EMPTY;

/// `group.max.session.timeout.ms`, at Kafka's default.
const LONGEST_SESSION: i32 = 30 * 60 * 1000;

/// A response and the request that it completes.
#[derive(Debug)]
pub enum Reply {
    /// A JoinGroup response.
    Joined(Call, JoinGroupAnswer),
    /// A SyncGroup response.
    Shared(Call, SyncGroupAnswer),
}

impl Reply {
    /// Replaces the response by an error.
    pub fn failed(self, error: ErrorCode) -> Self {
        match self {
            Self::Joined(call, _) => refused(call, error),
            Self::Shared(call, _) => Self::Shared(call, refusal(error)),
        }
    }
}

/// The responses that an event completes.
pub type Replies = Vec<Reply>;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    /// The group has no members.
    #[default]
    Empty,
    /// Waiting for members to join or rejoin.
    Joining {
        /// Dynamic members that have not rejoined by then are removed.
        until: Millis,
        /// Whether this is the initial rebalance, which always waits for the full delay.
        is_first: bool,
    },
    /// Waiting for the leader's assignments.
    Sharing,
    /// Every member has its assignment.
    Stable,
}

/// A consumer group.
#[derive(Debug, Default)]
pub struct Group {
    state: State,
    generation: i32,
    /// The protocol type.
    kind: String,
    /// The selected assignor.
    protocol: String,
    leader: String,
    members: BTreeMap<String, Member>,
    /// Member ids sent with `MEMBER_ID_REQUIRED` whose clients have not rejoined yet, with their deadlines.
    promised: BTreeMap<String, Millis>,
    /// Whether the offsets topic has a metadata record of this group.
    is_stored: bool,
    /// Whether the generation or a member id has changed since that record.
    is_dirty: bool,
}

impl Group {
    /// Whether it has neither members nor pending members.
    pub fn is_empty(&self) -> bool {
        self.members.is_empty() && self.promised.is_empty()
    }

    /// Estimated memory use.
    pub fn bytes(&self) -> usize {
        let members = self.members.iter();
        let members = members.map(|(name, member)| name.len() + member.bytes());
        let promised = self.promised.keys().map(|name| OVERHEAD + name.len());
        self.kind.len() + members.chain(promised).sum::<usize>()
    }

    /// Handles JoinGroup. A new member gets the id `name`. The initial rebalance waits `delay` for more members.
    pub fn join(
        &mut self,
        call: &Call,
        request: JoinGroupRequest,
        name: String,
        delay: Millis,
        now: Millis,
    ) -> Replies {
        match self.admit(call, &request, name, now) {
            Ok(member) => self.joined(call, member, request, delay, now),
            Err((error, member)) => {
                let answer = JoinGroupAnswer {
                    error,
                    protocol: Some(String::new()),
                    member,
                    ..JoinGroupAnswer::default()
                };
                vec![Reply::Joined(call.clone(), answer)]
            }
        }
    }

    /// Validates a join and returns the member id. An error carries the id for the response.
    fn admit(
        &mut self,
        call: &Call,
        request: &JoinGroupRequest,
        name: String,
        now: Millis,
    ) -> Result<String, (ErrorCode, String)> {
        let refuse = |error| Err((error, request.member.clone()));
        if !(1..=LONGEST_SESSION).contains(&request.session_timeout_ms) {
            return refuse(ErrorCode::INVALID_SESSION_TIMEOUT);
        }
        let is_alone = self.members.keys().all(|member| *member == request.member);
        let speaks = |protocol: &JoinProtocol| {
            self.members
                .values()
                .all(|member| member.speaks(&protocol.name))
        };
        let fits = is_alone || request.kind == self.kind && request.protocols.iter().any(speaks);
        if request.protocols.is_empty() || !fits {
            return refuse(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
        }
        let known = request
            .instance
            .as_ref()
            .and_then(|instance| self.named(instance));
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
                self.promised.insert(name.clone(), until);
                Err((ErrorCode::MEMBER_ID_REQUIRED, name))
            }
            ("", None) => Ok(name),
            (member, Some(known)) if member != known => refuse(ErrorCode::FENCED_INSTANCE_ID),
            (member, _) => {
                let is_promised = self.promised.remove(member).is_some();
                match is_promised || self.members.contains_key(member) {
                    true => Ok(member.to_owned()),
                    false => refuse(ErrorCode::UNKNOWN_MEMBER_ID),
                }
            }
        }
    }

    fn joined(
        &mut self,
        call: &Call,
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
            State::Stable => self.leader != name || instance.is_some() && request.member.is_empty(),
            State::Sharing => true,
            State::Empty | State::Joining { .. } => false,
        };
        self.kind.clone_from(&request.kind);
        let member = self.members.entry(name.clone()).or_default();
        member.update(request, now);
        member.client.clone_from(&call.client);
        member.caller = Some(call.ticket);
        if is_unchanged && is_settled {
            let answer = self.answer(&name);
            return vec![Reply::Joined(call.clone(), answer)];
        }
        let old = member.joins.replace(call.clone());
        let mut replies: Replies = old.into_iter().map(superseded).collect();
        if !matches!(self.state, State::Joining { .. }) {
            replies.extend(self.begin_anew(delay, now));
        }
        replies.extend(self.complete(now));
        replies
    }

    fn begin_anew(&mut self, delay: Millis, now: Millis) -> Replies {
        let is_first = self.state == State::Empty;
        let patience = self.members.values().map(|member| member.patience).max();
        let patience = if is_first {
            delay
        } else {
            patience.unwrap_or(0)
        };
        self.state = State::Joining {
            until: now + patience,
            is_first,
        };
        let waiting = self
            .members
            .values_mut()
            .filter_map(|member| member.syncs.take());
        let refused =
            waiting.map(|call| Reply::Shared(call, refusal(ErrorCode::REBALANCE_IN_PROGRESS)));
        refused.collect()
    }

    /// Starts the next generation once all members have rejoined or the rebalance timeout has passed.
    fn complete(&mut self, now: Millis) -> Replies {
        let State::Joining { until, is_first } = self.state else {
            return Replies::new();
        };
        let are_all =
            self.promised.is_empty() && self.members.values().all(|member| member.joins.is_some());
        if until > now && (is_first || !are_all) {
            return Replies::new();
        }
        // Static members stay even if they did not rejoin.
        self.members
            .retain(|_, member| member.joins.is_some() || member.instance.is_some());
        self.generation = self.generation.checked_add(1).unwrap_or(1);
        self.is_dirty = true;
        let Some(first) = self
            .members
            .iter()
            .find(|(_, member)| member.joins.is_some())
        else {
            self.state = if self.members.is_empty() {
                State::Empty
            } else {
                State::Stable
            };
            return Replies::new();
        };
        let leads = self
            .members
            .get(&self.leader)
            .is_some_and(|leader| leader.joins.is_some());
        if !leads {
            self.leader = first.0.clone();
        }
        self.protocol = self.elect();
        self.state = State::Sharing;
        let names: Vec<_> = self.members.keys().cloned().collect();
        let mut replies = Replies::new();
        for name in names {
            let answer = self.answer(&name);
            if let Some(member) = self.members.get_mut(&name) {
                member.seen(now);
                let call = member.joins.take();
                replies.extend(call.map(|call| Reply::Joined(call, answer)));
            }
        }
        replies
    }

    /// Selects the assignor by vote, among those that all members support.
    fn elect(&self) -> String {
        let mut votes = BTreeMap::<&str, usize>::new();
        for member in self.members.values() {
            let mut known = member
                .protocols
                .iter()
                .map(|protocol| protocol.name.as_str());
            let best = known.find(|name| self.members.values().all(|member| member.speaks(name)));
            *votes.entry(best.unwrap_or_default()).or_default() += 1;
        }
        let most = votes.into_iter().max_by_key(|(_, votes)| *votes);
        most.map_or_else(String::new, |(name, _)| name.to_owned())
    }

    fn answer(&self, name: &str) -> JoinGroupAnswer {
        let members = self.members.iter().filter(|_| name == self.leader);
        let members = members.map(|(name, member)| JoinedMember {
            member: name.clone(),
            instance: member.instance.clone(),
            metadata: member.metadata(&self.protocol),
        });
        JoinGroupAnswer {
            generation: self.generation,
            kind: Some(self.kind.clone()),
            protocol: Some(self.protocol.clone()),
            leader: self.leader.clone(),
            skip_assignment: self.state == State::Stable && name == self.leader,
            member: name.to_owned(),
            members: members.collect(),
            ..JoinGroupAnswer::default()
        }
    }

    /// Handles SyncGroup. The leader's request carries all assignments.
    pub fn sync(&mut self, call: &Call, request: SyncGroupRequest, now: Millis) -> Replies {
        let SyncGroupRequest {
            generation,
            member,
            instance,
            ..
        } = &request;
        if let Err(error) = self.check(*generation, member, instance.as_deref(), now) {
            return vec![Reply::Shared(call.clone(), refusal(error))];
        }
        if matches!(self.state, State::Joining { .. }) {
            let answer = refusal(ErrorCode::REBALANCE_IN_PROGRESS);
            return vec![Reply::Shared(call.clone(), answer)];
        }
        if let Some(member) = self.members.get_mut(member) {
            member.syncs = Some(call.clone());
        }
        if self.state == State::Sharing {
            if *member != self.leader {
                return Replies::new();
            }
            self.state = State::Stable;
            self.members
                .values_mut()
                .for_each(|member| member.part.clear());
            for Assignment { member, part } in request.assignments {
                if let Some(member) = self.members.get_mut(&member) {
                    member.part = Bytes::copy_from_slice(&part);
                }
            }
        }
        let (kind, protocol) = (&self.kind, &self.protocol);
        let waiting = self.members.values_mut().filter_map(|member| {
            let answer = SyncGroupAnswer {
                kind: Some(kind.clone()),
                protocol: Some(protocol.clone()),
                part: member.part.clone(),
                ..SyncGroupAnswer::default()
            };
            Some(Reply::Shared(member.syncs.take()?, answer))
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
            self.check(*generation, member, instance.as_deref(), now),
            self.state,
        ) {
            (Err(error), _) => error,
            (Ok(()), State::Joining { .. }) => ErrorCode::REBALANCE_IN_PROGRESS,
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
        let known = instance.and_then(|instance| self.named(instance));
        let name = match known {
            Some(known) if member.is_empty() || member == known => known,
            Some(_) => return Err(ErrorCode::FENCED_INSTANCE_ID),
            None => member.to_owned(),
        };
        let is_promised = self.promised.remove(&name).is_some();
        match self.members.remove(&name) {
            Some(_) => Ok(self.shrunk(now)),
            None if is_promised => Ok(self.complete(now)),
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
        self.check(generation, member, instance, now)?;
        match self.state {
            State::Sharing => Err(ErrorCode::REBALANCE_IN_PROGRESS),
            _ => Ok(()),
        }
    }

    /// Unloads the group: delayed requests fail with `NOT_COORDINATOR`.
    pub fn end(self) -> Replies {
        let error = ErrorCode::NOT_COORDINATOR;
        let waiting = self.members.into_values().flat_map(|member| {
            let joins = member.joins.map(|call| refused(call, error));
            let syncs = member.syncs.map(|call| Reply::Shared(call, refusal(error)));
            joins.into_iter().chain(syncs)
        });
        waiting.collect()
    }

    /// Expires sessions, pending members and the rebalance timeout.
    pub fn tick(&mut self, now: Millis) -> Replies {
        self.promised.retain(|_, until| *until > now);
        let before = self.members.len();
        self.members.retain(|_, member| member.is_alive(now));
        match self.members.len() < before {
            true => self.shrunk(now),
            false => self.complete(now),
        }
    }

    /// When to call [`Group::tick`].
    pub fn due(&self) -> Option<Millis> {
        let joining = match self.state {
            State::Joining { until, .. } => Some(until),
            _ => None,
        };
        let members = self.members.values().filter_map(Member::due);
        members
            .chain(self.promised.values().copied())
            .chain(joining)
            .min()
    }

    /// Rebalances after a member was removed.
    fn shrunk(&mut self, now: Millis) -> Replies {
        let mut replies = Replies::new();
        if self.members.is_empty() {
            self.state = State::Empty;
        } else if matches!(self.state, State::Stable | State::Sharing) {
            replies = self.begin_anew(0, now);
        }
        replies.extend(self.complete(now));
        replies
    }

    fn check(
        &mut self,
        generation: i32,
        member: &str,
        instance: Option<&str>,
        now: Millis,
    ) -> Result<(), ErrorCode> {
        let known = instance.and_then(|instance| self.named(instance));
        if known.is_some_and(|known| known != member) {
            return Err(ErrorCode::FENCED_INSTANCE_ID);
        }
        let found = self
            .members
            .get_mut(member)
            .ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
        if generation != self.generation {
            return Err(ErrorCode::ILLEGAL_GENERATION);
        }
        found.seen(now);
        Ok(())
    }

    /// The member id of a static member.
    fn named(&self, instance: &str) -> Option<String> {
        let mut members = self.members.iter();
        let found = members.find(|(_, member)| member.instance.as_deref() == Some(instance));
        found.map(|(name, _)| name.clone())
    }
}

/// The response to a JoinGroup that a newer one has replaced.
fn superseded(call: Call) -> Reply {
    refused(call, ErrorCode::REBALANCE_IN_PROGRESS)
}

fn refused(call: Call, error: ErrorCode) -> Reply {
    let answer = JoinGroupAnswer {
        error,
        protocol: Some(String::new()),
        ..JoinGroupAnswer::default()
    };
    Reply::Joined(call, answer)
}

fn refusal(error: ErrorCode) -> SyncGroupAnswer {
    SyncGroupAnswer {
        error,
        ..SyncGroupAnswer::default()
    }
}
