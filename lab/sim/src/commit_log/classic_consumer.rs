//! A member of the KIP-848 group that uses the classic protocol, with eager or cooperative
//! rebalancing (KIP-429). Such members make the coordinator convert the group in both directions.

use bytes::Bytes;
use fastrand::Rng;
use quorate_kafka::apis::*;
use quorate_kafka::{ErrorCode, assigned_partitions, encode_assignment, owned_partitions};

use super::classic_group::state::{Member, REBALANCE_TIMEOUT_MS, Step};
use super::client::state::TOPIC;
use super::codec::{encode, encode_value, read};
use crate::queue::{Time, ms};

const SESSION_TIMEOUT_MS: i32 = 2 * REBALANCE_TIMEOUT_MS;
/// No coordinator may remove a member so soon after a successful heartbeat. Brokers round their
/// clocks to milliseconds.
const LEASE: Time = ms(REBALANCE_TIMEOUT_MS as u64 - 1);

quorate_kafka::message! {
    /// Kafka's `ConsumerProtocolSubscription`.
    struct Subscription {
        version: i16 = 1,
        topics: Vec<String>,
        user_data: Option<Bytes>,
        owned: Vec<TopicPartitions>,
    }
}

#[derive(Debug, Default)]
pub struct ClassicConsumer {
    member: Member,
    is_cooperative: bool,
    owned: Vec<i32>,
    sent_at: Time,
    lease_until: Time,
}

impl ClassicConsumer {
    /// Draws the protocol of a new consumer process. `None` stands for KIP-848.
    pub fn draw(rng: &mut Rng) -> Option<Self> {
        (rng.u8(..3) > 0).then(|| Self {
            is_cooperative: rng.bool(),
            ..Self::default()
        })
    }

    /// Its partitions, while it is certain to be a member.
    pub fn partitions(&self, now: Time) -> Option<&[i32]> {
        (now < self.lease_until).then_some(self.owned.as_slice())
    }

    pub fn request(&mut self, group: &str, correlation_id: i32, now: Time) -> Bytes {
        if matches!(self.member.step, Step::Join) && !self.is_cooperative {
            self.owned.clear();
        }
        self.member.request.0 = correlation_id;
        self.sent_at = now;
        let subscription = encode_value(&Subscription {
            topics: vec![TOPIC.into()],
            owned: of_topic(self.owned.clone()),
            ..Default::default()
        });
        self.member
            .frame(group, Some(subscription.into()), None, SESSION_TIMEOUT_MS)
    }

    /// A LeaveGroup request whose response is ignored.
    pub fn leave(&self, group: &str) -> Bytes {
        let request = LeaveGroupRequest {
            group: group.into(),
            member: self.member.id.clone(),
            ..Default::default()
        };
        encode(-1, 2, &request)
    }

    pub fn on_response(&mut self, frame: Bytes, partitions: i32, now: Time) -> ErrorCode {
        let member = &mut self.member;
        let error = match std::mem::take(&mut member.step) {
            Step::Join => {
                let response = read::<JoinGroupRequest>(frame, 9);
                if [ErrorCode::NONE, ErrorCode::MEMBER_ID_REQUIRED].contains(&response.error) {
                    member.id = response.member;
                }
                if response.error == ErrorCode::NONE {
                    member.generation = response.generation;
                    member.step = Step::Sync(assign(&response.members, partitions));
                }
                response.error
            }
            Step::Sync(_) => {
                let response = read::<SyncGroupRequest>(frame, 4);
                if response.error == ErrorCode::NONE {
                    let assigned = assigned_partitions(&response.assignment);
                    let assigned = Vec::from_iter(assigned.into_iter().map(|it| it.1));
                    // After a revocation it joins again, so that the next owner gets the partition.
                    if self.owned.iter().all(|it| assigned.contains(it)) {
                        member.step = Step::Heartbeat;
                    }
                    self.owned = assigned;
                }
                response.error
            }
            Step::Heartbeat | Step::Commit { .. } => {
                let error = read::<HeartbeatRequest>(frame, 4).error;
                if error == ErrorCode::NONE {
                    self.lease_until = self.sent_at + LEASE;
                }
                if ![
                    ErrorCode::REBALANCE_IN_PROGRESS,
                    ErrorCode::ILLEGAL_GENERATION,
                ]
                .contains(&error)
                {
                    member.step = Step::Heartbeat;
                }
                error
            }
        };
        if error == ErrorCode::UNKNOWN_MEMBER_ID {
            assert!(
                now >= self.lease_until,
                "groups: a classic member is removed before its timeout: {self:?}"
            );
            self.member = Member::default();
            self.owned.clear();
        }
        error
    }
}

fn of_topic(partitions: Vec<i32>) -> Vec<TopicPartitions> {
    vec![TopicPartitions {
        name: TOPIC.into(),
        partitions,
    }]
}

/// The leader's round-robin assignor. It withholds the partitions that another member still owns.
fn assign(members: &[JoinedMember], partitions: i32) -> Vec<Assignment> {
    let assignments = (0..).zip(members).map(|(first, own)| {
        let others = members.iter().filter(|it| it.member != own.member);
        let taken: Vec<i32> = others
            .flat_map(|it| owned_partitions(&it.metadata))
            .flat_map(|it| it.partitions)
            .collect();
        let share = (first..partitions)
            .step_by(members.len())
            .filter(|it| !taken.contains(it));
        Assignment {
            member: own.member.clone(),
            assignment: encode_assignment(of_topic(share.collect())),
        }
    });
    assignments.collect()
}
