//! Tests of stale metadata commands, and of the commands' limits.

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::{Acl, QuotaAlteration, QuotaComponent, QuotaOperation};

use super::tests::{first_partition, register, state};
use super::*;

#[test]
fn a_stale_or_repeated_command_changes_nothing() {
    let mut state = state(4, 3, 2);
    let session = |broker, session| BrokerSession { broker, session };
    state.apply(Command::Fence(session(2, 1)));
    let before = state.clone();
    let PartitionState {
        epoch, revision, ..
    } = before.topics["t"].partitions[0];
    let isr = |revision, brokers: &[i32]| {
        Command::AlterIsr(AlterIsr {
            topic: 7,
            index: 0,
            epoch,
            revision,
            isr: brokers.iter().map(|it| (*it, 1)).collect(),
        })
    };
    #[rustfmt::skip]
    let cases = [
        register(0, 1, 1, 1),
        Command::Fence(session(0, 9)),
        Command::Fence(session(2, 1)),
        Command::Unfence(session(2, 9)),
        Command::Unfence(session(0, 1)),
        Command::DeleteTopic(Delete { id: 8 }),
        Command::CreateTopic(CreateTopic { id: 7, name: "t".into(), ..Default::default() }),
        Command::AddPartitions(AddPartitions { topic: 7, partitions: 6, ..Default::default() }),
        Command::ReplicaFailed(ReplicaFailed { topic: 7, session: 9, ..Default::default() }),
        isr(revision - 1, &[0]),
        // Without the leader, with a fenced broker, and with one that has no replica.
        isr(revision, &[1]),
        isr(revision, &[0, 1, 2]),
        isr(revision, &[0, 1, 3]),
    ];
    for command in cases {
        assert_eq!(
            (state.apply(command.clone()), &state),
            (Outcome::default(), &before),
            "{command:?}"
        );
    }
}

#[test]
fn an_unclean_election_picks_the_longest_live_log_and_drops_other_candidates() {
    let mut state = state(3, 3, 2);
    state.apply(Command::Fence(BrokerSession {
        broker: 2,
        session: 1,
    }));
    for (broker, end) in [(0, 5), (1, 6)] {
        state
            .partition_mut(7, 0)
            .unwrap()
            .0
            .mark_unverified(broker, LogEnd { last_epoch: 1, end });
    }
    state.apply(Command::ElectUnclean(Elect { topic: 7, index: 0 }));
    assert_eq!(first_partition(&state), (1, vec![1], vec![]));
    assert!(!state.topics["t"].partitions[0].is_leader_candidate(0));
}

#[test]
fn a_cluster_has_at_most_10000_acls_and_10000_quotas() {
    let mut state = state(1, 1, 1);
    for (names, expected) in [
        (0..10_000, ErrorCode::NONE),
        (10_000..10_001, ErrorCode::POLICY_VIOLATION),
    ] {
        let names = names.map(|it: i32| it.to_string());
        let acls = names.clone().map(|name| Acl {
            name,
            ..Default::default()
        });
        assert_eq!(
            state.apply(Command::CreateAcls(acls.collect())).error,
            expected
        );
        for name in names {
            let change = QuotaAlteration {
                entity: vec![QuotaComponent {
                    kind: "user".into(),
                    name: Some(name),
                }],
                operations: vec![QuotaOperation::default()],
            };
            assert_eq!(state.apply(Command::AlterQuota(change)).error, expected);
        }
    }
}
