//! Tests of the consumer protocol (KIP-848).

use super::*;

pub(super) fn join(member: usize) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group: "g".into(),
        member: member.to_string(),
        rebalance_timeout_ms: 1000,
        regex: Some("t|u".into()),
        owned: Some(Vec::new()),
        ..Default::default()
    }
}

pub(super) fn owned(member: &ConsumerGroupHeartbeatRequest) -> Vec<(u128, i32)> {
    member
        .owned
        .iter()
        .flatten()
        .flat_map(|one| one.partitions.iter().map(|index| (one.topic, *index)))
        .collect()
}

impl Harness {
    pub(super) fn heartbeat(&mut self, member: &mut ConsumerGroupHeartbeatRequest) -> ErrorCode {
        let response = self.call(1, member);
        (member.epoch, member.owned) = (
            response.epoch,
            Some(response.assignment.0.unwrap_or_default().topics),
        );
        response.error
    }
}

#[test]
fn no_partition_has_two_owners_and_the_group_ends_balanced() {
    for seed in 0..10 {
        let ((mut lab, _), mut rng) = (Harness::with_groups(), fastrand::Rng::with_seed(seed));
        lab.call(
            5,
            &CreateTopicsRequest {
                topics: vec![NewTopic {
                    name: "u".into(),
                    partitions: 10,
                    replicas: 1,
                    ..Default::default()
                }],
                ..Default::default()
            },
        );
        let mut members = [0, 1, 2, 3].map(join);
        for step in 0..200 {
            let member = &mut members[rng.usize(..4)];
            match if step < 120 { rng.u8(..20) } else { u8::MAX } {
                0 => lab = lab.restart(),
                // The response is lost.
                1..4 => drop(lab.call(1, member)),
                4..7 => {
                    member.epoch = -1;
                    lab.heartbeat(member);
                    *member = join(10 + step);
                }
                _ => drop(lab.heartbeat(member)),
            }
            let mut seen = std::collections::BTreeSet::new();
            assert!(
                members.iter().flat_map(owned).all(|one| seen.insert(one)),
                "seed {seed}"
            );
        }
        assert_eq!(
            members.map(|member| owned(&member).len()),
            [3; 4],
            "seed {seed}"
        );
    }
}

#[test]
fn a_member_that_does_not_revoke_in_time_is_fenced() {
    let (mut lab, _) = Harness::with_groups();
    let [mut slow, mut new] = [0, 1].map(join);
    lab.heartbeat(&mut slow);
    lab.heartbeat(&mut new);
    lab.call(1, &slow);
    lab.advance(1000);
    assert_eq!(lab.heartbeat(&mut slow), ErrorCode::UNKNOWN_MEMBER_ID);
    lab.heartbeat(&mut new);
    assert_eq!(owned(&new).len(), 2);
}

#[test]
fn a_static_member_keeps_its_partitions_across_a_restart() {
    let (mut lab, _) = Harness::with_groups();
    let [mut old, mut new] = [0, 1].map(|id| ConsumerGroupHeartbeatRequest {
        instance: Some("i".into()),
        ..join(id)
    });
    lab.heartbeat(&mut old);
    assert_eq!(lab.heartbeat(&mut new), ErrorCode::UNRELEASED_INSTANCE_ID);
    old.epoch = -2;
    lab.call(1, &old);
    lab.heartbeat(&mut new);
    assert_eq!(owned(&new), owned(&old));
}
