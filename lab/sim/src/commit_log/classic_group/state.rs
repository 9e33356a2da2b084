//! The members of the classic consumer group: their state, requests and responses.

use bytes::Bytes;
use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use crate::commit_log::client::state::TOPIC;
use crate::commit_log::codec::{encode, read};
use crate::queue::Time;

pub(super) const MEMBERS: usize = 3;
pub(super) const GROUP: &str = "classic";
/// The coordinator does not read assignments, so these partitions need not exist.
const PARTITIONS: u8 = 6;
pub const REBALANCE_TIMEOUT_MS: i32 = 250;

#[derive(Default)]
pub struct ClassicGroup {
    pub(super) members: [Member; MEMBERS],
    pub(super) correlation_id: i32,
    /// The newest assignment that any member has received.
    pub(super) newest: Time,
    /// In a seed without restarts, the coordinator of the complete group.
    pub(super) settled_on: Option<usize>,
    pub(super) has_committed: bool,
    /// The first member that still runs. A scale-in removes the dynamic one.
    pub(super) first: usize,
}

impl ClassicGroup {
    pub(super) fn is_complete(&self) -> bool {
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

#[derive(Debug, Default)]
pub struct Member {
    pub id: String,
    pub generation: i32,
    pub step: Step,
    /// When the leader computed its assignment, which identifies that.
    pub(super) assignment: Time,
    pub(super) owned: Vec<u8>,
    /// The correlation id and the broker of the last request.
    pub request: (i32, usize),
    pub(super) busy_until: Time,
    /// Whether its last response was a successful heartbeat.
    pub(super) is_stable: bool,
}

impl Member {
    /// Its next request. Without a subscription, it uses a custom protocol.
    pub fn frame(
        &self,
        group: &str,
        subscription: Option<Bytes>,
        instance: Option<String>,
        session_timeout_ms: i32,
    ) -> Bytes {
        let (group, member, generation, number) = (
            group.to_owned(),
            self.id.clone(),
            self.generation,
            self.request.0,
        );
        match &self.step {
            Step::Join => {
                let protocol_type = if subscription.is_some() {
                    "consumer"
                } else {
                    "simulated"
                };
                let protocols = vec![JoinProtocol {
                    name: "roundrobin".into(),
                    metadata: subscription.unwrap_or_default(),
                }];
                let request = JoinGroupRequest {
                    group,
                    session_timeout_ms,
                    rebalance_timeout_ms: REBALANCE_TIMEOUT_MS,
                    member,
                    instance,
                    protocol_type: protocol_type.into(),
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

    pub(super) fn on_response(&mut self, frame: Bytes, now: Time) -> ErrorCode {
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

/// A member's next request.
#[derive(Debug, Default)]
pub enum Step {
    #[default]
    Join,
    Sync(Vec<Assignment>),
    Heartbeat,
    Commit {
        is_outdated: bool,
    },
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
