//! A consumer group of the classic protocol, with one dynamic and two static members. It checks that:
//!
//! - a member cannot commit offsets once another has a newer assignment;
//! - while no member restarts, the group neither rebalances nor loses its offsets;
//! - in the end, every partition has exactly one owner.

pub(super) mod state;

use bytes::Bytes;
use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use super::codec::encode;
use super::groups;
use super::parameters::GroupProtocol;
use super::parameters::MEMBER_SESSION_TIMEOUT;
use super::state::{REBALANCE, World};
use super::transactions::group_member::GroupMember;
use crate::harness::Phase;
use crate::queue::{Time, ms};
use state::{GROUP, MEMBERS, Member, Step};

/// The members' connections are numbered from here.
pub const FIRST_CONNECTION: usize = groups::FIRST_CONNECTION - MEMBERS;
const REQUEST_TIMEOUT: Time = ms(400);

impl World {
    pub(super) fn step_classic_group(&mut self) {
        let (Some(at), now) = (self.coordinator(GROUP), self.now()) else {
            return;
        };
        let (client, restarts) = (
            self.rng.usize(self.kind.classic_group.first..MEMBERS),
            self.kind.parameters.member_restarts,
        );
        // Most restarts fall between JoinGroup and SyncGroup.
        let is_syncing = matches!(self.kind.classic_group.members[client].step, Step::Sync(_));
        let one_in = if is_syncing { 4 } else { 24 };
        if restarts && self.phase == Phase::Faults && self.rng.u8(..one_in) == 0 {
            if !is_syncing && self.rng.u8(..4) == 0 {
                self.kind.classic_group.first = 1;
                // The static members miss the rebalance, but keep their sessions.
                return (0..MEMBERS).for_each(|client| self.restart_member(client, at, ms(300)));
            }
            let downtime = if self.rng.u8(..4) == 0 {
                self.rng.u64(..ms(800))
            } else {
                0
            };
            return self.restart_member(client, at, downtime);
        }
        let group = &mut self.kind.classic_group;
        let member = &mut group.members[client];
        if now < member.busy_until {
            return;
        }
        // A settled group commits once, so that only its members keep the offset from expiring.
        let commits = match restarts {
            true => self.phase == Phase::Faults && self.rng.bool(),
            false => group.settled_on.is_some() && !group.has_committed,
        };
        if commits && matches!(member.step, Step::Heartbeat) {
            member.step = Step::Commit {
                is_outdated: member.assignment < group.newest,
            };
        }
        group.correlation_id += 1;
        (member.request, member.busy_until) = ((group.correlation_id, at), now + REQUEST_TIMEOUT);
        let frame = member.frame(
            GROUP,
            None,
            (client > 0).then(|| client.to_string()),
            if restarts {
                (MEMBER_SESSION_TIMEOUT / ms(1)) as i32
            } else {
                60_000
            },
        );
        self.trace.event(now, &[16, client as u64], || {
            format!("n-{at} <- member {client}: {member:?}")
        });
        if matches!(member.step, Step::Sync(_)) {
            self.in_progress(REBALANCE, [at, at]);
        }
        self.reconnect_and_deliver(FIRST_CONNECTION + client, at, frame);
    }

    /// Half of the time, the dynamic member leaves the group first.
    fn restart_member(&mut self, client: usize, at: usize, downtime: Time) {
        let new = Member {
            busy_until: self.now() + downtime,
            ..Member::default()
        };
        let old = std::mem::replace(&mut self.kind.classic_group.members[client], new);
        self.counters.add_if("static member restarts", client > 0);
        if client == 0 && self.rng.bool() {
            let request = LeaveGroupRequest {
                group: GROUP.into(),
                member: old.id,
                ..Default::default()
            };
            self.reconnect_and_deliver(FIRST_CONNECTION, at, encode(-1, 2, &request));
        }
    }

    pub(super) fn on_classic_response(&mut self, connection: usize, frame: Bytes) {
        let (client, now) = (connection - FIRST_CONNECTION, self.now());
        let group = &mut self.kind.classic_group;
        let member = &mut group.members[client];
        let (number, at) = member.request;
        if !frame.starts_with(&number.to_be_bytes()) {
            return;
        }
        let is_commit = matches!(member.step, Step::Commit { .. });
        let error = member.on_response(frame, now);
        self.trace.event(now, &[17, client as u64], || {
            format!("member {client} <- {error:?}")
        });
        // It is fatal for a real consumer.
        assert!(
            error != ErrorCode::FENCED_INSTANCE_ID,
            "groups: the only process of static member {client} is fenced"
        );
        if error == ErrorCode::UNKNOWN_MEMBER_ID {
            member.id.clear();
        }
        if matches!(
            error,
            ErrorCode::UNKNOWN_MEMBER_ID
                | ErrorCode::ILLEGAL_GENERATION
                | ErrorCode::REBALANCE_IN_PROGRESS
        ) {
            assert!(
                group.settled_on.is_none(),
                "groups: a rebalance without a change of members: {error:?}"
            );
            member.step = Step::Join;
        }
        if error == ErrorCode::NONE && matches!(member.step, Step::Heartbeat) {
            let members = &mut self.kind.transactions.members;
            let previous = members.latest.replace(GroupMember {
                group: GROUP,
                id: member.id.clone(),
                instance: (client > 0).then(|| client.to_string()),
                generation: member.generation,
            });
            if member.assignment > group.newest {
                members.fenced = previous.filter(|it| it.generation < member.generation);
            }
        }
        group.newest = group.newest.max(member.assignment);
        group.has_committed |= is_commit && error == ErrorCode::NONE;
        if !self.kind.parameters.member_restarts && group.is_complete() {
            let has_moved = group
                .settled_on
                .replace(at)
                .is_some_and(|before| before != at);
            self.counters
                .add_if("coordinator moves without a rebalance", has_moved);
        }
    }

    /// The liveness condition.
    pub(super) fn unsettled_classic_group(&self) -> Option<String> {
        let group = &self.kind.classic_group;
        if self.kind.parameters.group == Some(GroupProtocol::Classic) && !group.is_complete() {
            return Some(format!(
                "the classic group is incomplete: {:?}",
                group.members
            ));
        }
        let processes = self.nodes.iter().flat_map(|node| &node.process);
        let has_offset = processes
            .flat_map(|it| it.broker.committed_offsets())
            .any(|(name, ..)| name == GROUP);
        (group.settled_on.is_some() && !has_offset)
            .then(|| "a group with members has lost its offset".into())
    }
}
