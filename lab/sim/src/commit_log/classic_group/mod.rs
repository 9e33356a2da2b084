//! A consumer group of the classic protocol, with one dynamic and two static members. It checks that:
//!
//! - a member cannot commit offsets once another has a newer assignment;
//! - while no member restarts, the group neither rebalances nor loses its offsets;
//! - in the end, every partition has exactly one owner.

use bytes::Bytes;
use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use super::client::{TOPIC, encode, read};
use super::{REBALANCE, World, groups};
use crate::harness::Phase;
use crate::queue::{Time, ms};

const MEMBERS: usize = 3;
/// The members' connections are numbered from here.
pub const FIRST_CONNECTION: usize = groups::FIRST_CONNECTION - MEMBERS;
const GROUP: &str = "classic";
/// The coordinator does not read assignments, so these partitions need not exist.
const PARTITIONS: u8 = 6;
const REBALANCE_TIMEOUT_MS: i32 = 250;
const REQUEST_TIMEOUT: Time = ms(400);

#[derive(Default)]
pub struct ClassicGroup {
    members: [Member; MEMBERS],
    correlation_id: i32,
    /// The newest assignment that any member has received.
    newest: Time,
    /// In a seed without restarts, the coordinator of the complete group.
    settled_on: Option<usize>,
    has_committed: bool,
    /// The first member that still runs. A scale-in removes the dynamic one.
    first: usize,
}

#[derive(Debug, Default)]
struct Member {
    id: String,
    generation: i32,
    step: Step,
    /// When the leader computed its assignment, which identifies that.
    assignment: Time,
    owned: Vec<u8>,
    /// The correlation id and the broker of the last request.
    request: (i32, usize),
    busy_until: Time,
    /// Whether its last response was a successful heartbeat.
    is_stable: bool,
}

/// A member's next request.
#[derive(Debug, Default)]
enum Step {
    #[default]
    Join,
    Sync(Vec<Assignment>),
    Heartbeat,
    Commit {
        is_outdated: bool,
    },
}

impl Member {
    fn frame(&self, instance: Option<String>, session_timeout_ms: i32) -> Bytes {
        let (group, member, generation, number) = (
            GROUP.to_owned(),
            self.id.clone(),
            self.generation,
            self.request.0,
        );
        match &self.step {
            Step::Join => {
                let protocols = vec![JoinProtocol {
                    name: "roundrobin".into(),
                    metadata: Bytes::new(),
                }];
                let request = JoinGroupRequest {
                    group,
                    session_timeout_ms,
                    rebalance_timeout_ms: REBALANCE_TIMEOUT_MS,
                    member,
                    instance,
                    protocol_type: "simulated".into(),
                    protocols,
                    reason: None,
                };
                encode(number, 9, &request)
            }
            Step::Sync(assignments) => {
                let request = SyncGroupRequest {
                    group,
                    generation,
                    member,
                    instance,
                    assignments: assignments.clone(),
                    ..Default::default()
                };
                encode(number, 4, &request)
            }
            Step::Heartbeat => {
                let request = HeartbeatRequest {
                    group,
                    generation,
                    member,
                    instance,
                };
                encode(number, 4, &request)
            }
            Step::Commit { .. } => {
                let topics = vec![CommitTopic {
                    name: TOPIC.into(),
                    partitions: vec![CommitPartition::default()],
                }];
                let request = OffsetCommitRequest {
                    group,
                    generation,
                    member,
                    instance,
                    topics,
                    ..Default::default()
                };
                encode(number, 8, &request)
            }
        }
    }

    fn on_response(&mut self, frame: Bytes, now: Time) -> ErrorCode {
        (self.busy_until, self.is_stable) = (0, false);
        match self.step {
            Step::Join => {
                let response = read::<JoinGroupRequest>(frame, 9);
                if [ErrorCode::NONE, ErrorCode::MEMBER_ID_REQUIRED].contains(&response.error) {
                    self.id = response.member;
                }
                if response.error == ErrorCode::NONE {
                    let members = if response.skip_assignment {
                        &[][..]
                    } else {
                        &response.members
                    };
                    (self.generation, self.step) =
                        (response.generation, Step::Sync(assign(members, now)));
                }
                response.error
            }
            Step::Sync(_) => {
                let response = read::<SyncGroupRequest>(frame, 4);
                self.step = Step::Join;
                if response.error == ErrorCode::NONE {
                    let (time, owned) = response
                        .assignment
                        .split_first_chunk()
                        .expect("groups: a member gets no assignment");
                    (self.assignment, self.owned, self.step) =
                        (Time::from_be_bytes(*time), owned.into(), Step::Heartbeat);
                }
                response.error
            }
            Step::Heartbeat => {
                let error = read::<HeartbeatRequest>(frame, 4).error;
                self.is_stable = error == ErrorCode::NONE;
                error
            }
            Step::Commit { is_outdated } => {
                let error = read::<OffsetCommitRequest>(frame, 8).topics[0].partitions[0].error;
                assert!(
                    !is_outdated || error != ErrorCode::NONE,
                    "groups: a member commits with an outdated assignment: {self:?}"
                );
                self.step = Step::Heartbeat;
                error
            }
        }
    }
}

/// The leader's round-robin assignor.
fn assign(members: &[JoinedMember], now: Time) -> Vec<Assignment> {
    let assignments = (0..).zip(members).map(|(first, it)| Assignment {
        member: it.member.clone(),
        assignment: now
            .to_be_bytes()
            .into_iter()
            .chain((first..PARTITIONS).step_by(members.len()))
            .collect(),
    });
    assignments.collect()
}

impl World {
    pub(super) fn step_classic_group(&mut self) {
        let (Some(at), now) = (self.coordinator(GROUP), self.now()) else {
            return;
        };
        let (client, restarts) = (
            self.rng.usize(self.kind.classic_group.first..MEMBERS),
            self.kind.parameters.member_restarts,
        );
        if restarts && self.phase == Phase::Faults && self.rng.u8(..16) == 0 {
            if self.rng.u8(..12) == 0 {
                self.kind.classic_group.first = 1;
                return (0..MEMBERS).for_each(|client| self.restart_member(client, at));
            }
            return self.restart_member(client, at);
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
            (client > 0).then(|| client.to_string()),
            if restarts { 1200 } else { 60_000 },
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
    fn restart_member(&mut self, client: usize, at: usize) {
        let downtime = if self.rng.bool() {
            self.rng.u64(..ms(800))
        } else {
            0
        };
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
        if self.kind.parameters.group_clients && !group.is_complete() {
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

impl ClassicGroup {
    fn is_complete(&self) -> bool {
        let mut owned: Vec<_> = self
            .members
            .iter()
            .flat_map(|it| &it.owned)
            .copied()
            .collect();
        owned.sort_unstable();
        self.members[self.first..]
            .iter()
            .all(|it| it.is_stable && it.assignment == self.newest)
            && owned.into_iter().eq(0..PARTITIONS)
    }
}
