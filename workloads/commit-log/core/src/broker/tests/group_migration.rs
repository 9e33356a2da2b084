//! Tests of groups whose members use both the classic protocol and the consumer protocol.

use std::collections::BTreeSet;

use quorate_kafka::{assigned_partitions, encode_assignment, encode_subscription};

use super::consumer_protocol::{join, owned};
use super::*;
use crate::internal_topics::encode;

/// A classic consumer of the topic `t`.
#[derive(Default)]
struct Classic {
    id: String,
    instance: Option<String>,
    generation: i32,
    owned: Vec<i32>,
    is_cooperative: bool,
}

impl Classic {
    fn join_request(&self) -> JoinGroupRequest {
        let subscription = [
            &[0, 1],
            &encode_subscription(words("t"))[2..],
            &encode(&partitions("t", &self.owned)),
        ]
        .concat();
        JoinGroupRequest {
            instance: self.instance.clone(),
            protocol_type: "consumer".into(),
            protocols: vec![JoinProtocol {
                name: "custom".into(),
                metadata: subscription.into(),
            }],
            ..join_group(&self.id, "")
        }
    }

    fn heartbeat(&self, lab: &mut Harness) -> ErrorCode {
        lab.error(&HeartbeatRequest {
            group: "g".into(),
            generation: self.generation,
            member: self.id.clone(),
            instance: self.instance.clone(),
        })
    }

    /// Commits, and rejoins a converted group if the coordinator requires it.
    fn poll(&mut self, lab: &mut Harness) {
        if !self.id.is_empty() {
            lab.succeed(&offset_commit(&self.id, self.generation));
            match self.heartbeat(lab) {
                ErrorCode::NONE => return,
                error => assert_eq!(error, ErrorCode::REBALANCE_IN_PROGRESS),
            }
        }
        self.owned.retain(|_| self.is_cooperative);
        let joined = lab.call(3, &self.join_request());
        (self.id, self.generation) = (joined.member, joined.generation);
        let assignment = lab
            .succeed(&sync_group(&self.id, self.generation))
            .assignment;
        self.owned = assigned_partitions(&assignment)
            .into_iter()
            .map(|it| it.1)
            .collect();
    }
}

/// A stable classic group whose one member owns all 12 partitions.
fn classic_group(mut member: Classic, user_data: &'static [u8]) -> (Harness, Classic) {
    let (mut lab, _) = Harness::with_groups();
    lab.succeed(&create_partitions("t", 12));
    let version = if member.instance.is_some() { 5 } else { 3 };
    let client = lab.begin(version, &member.join_request());
    lab.advance(100);
    member.id = lab
        .next_response::<JoinGroupRequest>(client, version)
        .unwrap()
        .member;
    (member.generation, member.owned) = (1, (0..12).collect());
    let plain = encode_assignment(partitions("t", &member.owned));
    let assignment = [&plain[..plain.len() - 4], &encode(&Bytes::from(user_data))]
        .concat()
        .into();
    lab.succeed(&SyncGroupRequest {
        assignments: vec![Assignment {
            member: member.id.clone(),
            assignment,
        }],
        ..sync_group(&member.id, 1)
    });
    (lab, member)
}

#[test]
fn no_partition_of_a_mixed_group_has_two_owners_across_restarts() {
    for seed in 0..10 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let new = || Classic {
            is_cooperative: seed % 2 == 0,
            ..Default::default()
        };
        let (mut lab, first) = classic_group(new(), b"");
        let (mut classic, mut consumers) = ([first, new()], [0, 1].map(join));
        lab.heartbeat(&mut consumers[0]);
        for step in 0..160 {
            let at = rng.usize(..2);
            match rng.u8(if step < 80 { 0 } else { 3 }..19) {
                0 => lab = lab.restart(),
                1..3 => drop(lab.call(
                    3,
                    &leave_group(&std::mem::replace(&mut classic[at], new()).id),
                )),
                3..11 => classic[at].poll(&mut lab),
                _ => assert_eq!(lab.heartbeat(&mut consumers[at]), ErrorCode::NONE),
            }
            lab.advance(0);
            let mut all = classic
                .iter()
                .flat_map(|it| it.owned.clone())
                .chain(consumers.iter().flat_map(owned).map(|it| it.1));
            let mut seen = BTreeSet::new();
            assert!(all.all(|it| seen.insert(it)), "seed {seed}");
        }
        assert_eq!(
            [
                classic.map(|it| it.owned.len()),
                consumers.map(|it| owned(&it).len())
            ],
            [[3; 2]; 2],
            "seed {seed}"
        );
    }
}

#[test]
fn a_group_returns_to_its_own_assignor_after_the_last_new_member_leaves() {
    let (mut lab, mut classic) = classic_group(Classic::default(), b"");
    for epoch in [0, -1] {
        lab.succeed(&edited(join(0), |it| it.epoch = epoch));
        classic.poll(&mut lab);
        lab.advance(0);
    }
    assert_eq!(
        classic.heartbeat(&mut lab),
        ErrorCode::REBALANCE_IN_PROGRESS
    );
    let mut lab = lab.restart();
    lab.succeed(&offset_commit(&classic.id, classic.generation));
    assert_eq!(lab.succeed(&classic.join_request()).leader, classic.id);
}

#[test]
fn a_classic_member_is_replaced_by_its_instance_or_removed_if_it_does_not_rejoin() {
    for (instance, error) in [
        (Some("i".to_owned()), ErrorCode::FENCED_INSTANCE_ID),
        (None, ErrorCode::UNKNOWN_MEMBER_ID),
    ] {
        let (mut lab, classic) = classic_group(
            Classic {
                instance: instance.clone(),
                ..Default::default()
            },
            b"",
        );
        let mut consumer = ConsumerGroupHeartbeatRequest {
            instance,
            ..join(0)
        };
        lab.heartbeat(&mut consumer);
        classic.heartbeat(&mut lab);
        lab.advance(1000);
        lab.heartbeat(&mut consumer);
        assert_eq!(
            (classic.heartbeat(&mut lab), owned(&consumer).len()),
            (error, 12)
        );
    }
}

#[test]
fn a_group_whose_assignor_has_its_own_data_is_left_alone() {
    let (mut lab, classic) = classic_group(Classic::default(), b"tasks");
    assert_eq!(lab.error(&join(0)), ErrorCode::GROUP_ID_NOT_FOUND);
    assert_eq!(classic.heartbeat(&mut lab), ErrorCode::NONE);
}
