//! The group coordinator: FindCoordinator, JoinGroup, SyncGroup, Heartbeat and LeaveGroup. A group's coordinator is the leader of
//! its `__consumer_offsets` partition.

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use super::serve::Serve;
use super::{Broker, offsets};
use crate::Millis;
use crate::clients::Call;
use crate::cluster::Member;
use crate::groups::{Group, Replies, Reply};

/// Above this memory use of all groups, new members are rejected.
const MOST_BYTES: usize = 32 << 20;
/// Above this, JoinGroup and SyncGroup are rejected for existing members too.
const UTMOST_BYTES: usize = 2 * MOST_BYTES;

impl Serve for FindCoordinatorRequest {
    fn serve(self, broker: &mut Broker, call: &Call, now: Millis) -> Option<FindCoordinatorAnswer> {
        if self.kind != Self::GROUP || broker.seat.state.topics.contains_key(offsets::TOPIC) {
            return Some(broker.coordinators(self, call.version));
        }
        let call = call.clone();
        let then = move |broker: &mut Broker, _, _| {
            let answer = broker.coordinators(self, call.version);
            broker.answer::<Self>(&call, &answer);
        };
        let creation = broker.offsets_creation();
        broker.ask(vec![creation], now, Box::new(then));
        None
    }
}

impl Serve for JoinGroupRequest {
    fn serve(self, broker: &mut Broker, call: &Call, now: Millis) -> Option<JoinGroupAnswer> {
        if self.group.is_empty() {
            return Some(JoinGroupAnswer {
                error: ErrorCode::INVALID_GROUP_ID,
                protocol: Some(String::new()),
                ..JoinGroupAnswer::default()
            });
        }
        let most = match self.member.is_empty() {
            true => MOST_BYTES,
            false => UTMOST_BYTES,
        };
        let allowed = broker.serves(&self.group).and(broker.groups_fit(most));
        if let Err(error) = allowed {
            return Some(JoinGroupAnswer {
                error,
                protocol: Some(String::new()),
                ..JoinGroupAnswer::default()
            });
        }
        let name = format!("{}-{:032x}", call.client, broker.rng.u128(..));
        let delay = broker.settings.first_rebalance_delay;
        let is_new = !broker.groups.contains_key(&self.group);
        broker.group_bytes += if is_new { self.group.len() } else { 0 };
        let id = self.group.clone();
        let group = broker.groups.entry(id.clone()).or_default();
        let (replies, more) = weighed(group, |group| group.join(call, self, name, delay, now));
        broker.group_bytes += more;
        broker.reply_when_stored(id, call.ticket, replies, now);
        None
    }
}

impl Serve for SyncGroupRequest {
    fn serve(self, broker: &mut Broker, call: &Call, now: Millis) -> Option<SyncGroupAnswer> {
        let id = self.group.clone();
        let group = broker
            .groups_fit(UTMOST_BYTES)
            .and(broker.group(&self.group));
        let (replies, more) = match group {
            Ok(group) => weighed(group, |group| group.sync(call, self, now)),
            Err(error) => {
                return Some(SyncGroupAnswer {
                    error,
                    ..SyncGroupAnswer::default()
                });
            }
        };
        broker.group_bytes += more;
        broker.reply_when_stored(id, call.ticket, replies, now);
        None
    }
}

impl Serve for HeartbeatRequest {
    fn serve(self, broker: &mut Broker, _: &Call, now: Millis) -> Option<HeartbeatAnswer> {
        let group = broker.group(&self.group);
        let error = group.map_or_else(|error| error, |group| group.heartbeat(&self, now));
        Some(HeartbeatAnswer {
            throttle_ms: 0,
            error,
        })
    }
}

impl Serve for LeaveGroupRequest {
    fn serve(self, broker: &mut Broker, call: &Call, now: Millis) -> Option<LeaveGroupAnswer> {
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
        Some(LeaveGroupAnswer {
            throttle_ms: 0,
            error: only.map_or(ErrorCode::NONE, |only| only.error),
            members: left,
        })
    }
}

/// Calls `act` on a group and also returns how much its memory use grew.
fn weighed(group: &mut Group, act: impl FnOnce(&mut Group) -> Replies) -> (Replies, usize) {
    let before = group.bytes();
    let replies = act(group);
    (replies, group.bytes().saturating_sub(before))
}

impl Broker {
    fn groups_fit(&self, most: usize) -> Result<(), ErrorCode> {
        let fits = self.group_bytes <= most;
        fits.then_some(()).ok_or(ErrorCode::GROUP_MAX_SIZE_REACHED)
    }

    /// A group that this broker coordinates.
    fn group(&mut self, name: &str) -> Result<&mut Group, ErrorCode> {
        self.serves(name)?;
        let group = self.groups.get_mut(name);
        group.ok_or(ErrorCode::UNKNOWN_MEMBER_ID)
    }

    /// Builds the FindCoordinator response.
    fn coordinators(&self, asked: FindCoordinatorRequest, version: i16) -> FindCoordinatorAnswer {
        let found = |key: String| {
            let found = match asked.kind {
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
            return FindCoordinatorAnswer {
                coordinators: asked.keys.into_iter().map(found).collect(),
                ..FindCoordinatorAnswer::default()
            };
        }
        let one = found(asked.key);
        FindCoordinatorAnswer {
            error: one.error,
            broker: one.broker,
            host: one.host,
            port: one.port,
            ..FindCoordinatorAnswer::default()
        }
    }

    pub(super) fn coordinator(&self, group: &str) -> Result<(i32, &Member), ErrorCode> {
        let state = &self.seat.state;
        let topic = state.topics.get(offsets::TOPIC);
        let home = offsets::home(group) as usize;
        let keepers = topic.and_then(|topic| topic.partitions.get(home));
        let leader = keepers.map(|keepers| keepers.leader);
        let found = leader.and_then(|leader| Some((leader, state.brokers.get(&leader)?)));
        found.ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)
    }

    /// Unloads the groups that have moved to another coordinator.
    pub(super) fn end_groups(&mut self, are_theirs: impl Fn(&str) -> bool) {
        let ended = self.groups.extract_if(.., |name, _| are_theirs(name));
        let replies: Replies = ended.flat_map(|(_, group)| group.end()).collect();
        self.reply(replies);
    }

    /// Expires sessions and rebalance timeouts. Returns the next deadline.
    pub(super) fn tick_groups(&mut self, now: Millis) -> Millis {
        let mut replies = Replies::new();
        let is_due = |group: &&mut Group| group.due().is_some_and(|due| due <= now);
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
        let due = self.groups.values().filter_map(Group::due).min();
        due.unwrap_or(Millis::MAX)
    }

    pub(super) fn reply(&mut self, replies: Replies) {
        for reply in replies {
            match reply {
                Reply::Joined(call, answer) => self.answer::<JoinGroupRequest>(&call, &answer),
                Reply::Shared(call, answer) => self.answer::<SyncGroupRequest>(&call, &answer),
            }
        }
    }
}
