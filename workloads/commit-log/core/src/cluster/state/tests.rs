//! Tests of CommitLog's cluster metadata: replica placement, ISR and ELR changes, and leader election.

use super::*;

/// Metadata with this many brokers and one topic.
pub fn state(brokers: i32, replicas: i32, min_isr: i32) -> ClusterMetadata {
    let mut state = ClusterMetadata::default();
    state.apply(Command::Bootstrap(ClusterMetadata::default()));
    for broker in 0..brokers {
        state.apply(register(broker, 0, 1, 1));
    }
    let create = CreateTopic {
        id: 7,
        name: "t".into(),
        partitions: 6,
        replicas,
        min_isr,
        max_partitions_per_broker: 100,
        ..CreateTopic::default()
    };
    assert_eq!(
        state.apply(Command::CreateTopic(create)),
        Outcome::default()
    );
    state
}

pub fn register(broker: i32, replaces: i64, session: i64, incarnation: i64) -> Command {
    Command::Register(Register {
        broker,
        replaces,
        ends: None,
        registration: BrokerRegistration {
            session,
            incarnation,
            zone: (broker % 3).to_string(),
            ..BrokerRegistration::default()
        },
    })
}

/// Registers a second process after a power loss, with this log end for partition 0.
fn after_outage(broker: i32, last_epoch: i32, end: i64) -> Command {
    let Command::Register(mut register) = register(broker, 1, 2, 1) else {
        unreachable!()
    };
    let log_end = LogEnd { last_epoch, end };
    register.ends = Some(vec![PartitionLogEnd {
        topic: 7,
        index: 0,
        log_end,
    }]);
    Command::Register(register)
}

fn fence(broker: i32) -> Command {
    Command::Fence(BrokerSession { broker, session: 1 })
}

fn unfence(broker: i32) -> Command {
    Command::Unfence(BrokerSession { broker, session: 1 })
}

fn alter_isr(state: &ClusterMetadata, isr: &[(i32, i64)]) -> Command {
    let partition_state = &state.topics["t"].partitions[0];
    Command::AlterIsr(AlterIsr {
        topic: 7,
        index: 0,
        epoch: partition_state.epoch,
        revision: partition_state.revision,
        isr: isr.iter().copied().collect(),
    })
}

/// Puts all replicas of a partition into the ISR.
pub fn sync_all(state: &mut ClusterMetadata, index: i32) {
    let partition_state = &state.topics["t"].partitions[index as usize];
    let isr = partition_state.replicas.iter();
    let isr = isr.map(|one| (*one, state.brokers[one].session)).collect();
    let sync = AlterIsr {
        topic: 7,
        index,
        epoch: partition_state.epoch,
        revision: partition_state.revision,
        isr,
    };
    state.apply(Command::AlterIsr(sync));
}

/// The leader, ISR and ELR of partition 0.
pub fn first_partition(state: &ClusterMetadata) -> (i32, Vec<i32>, Vec<i32>) {
    let partition_state = &state.topics["t"].partitions[0];
    let all = |some: &std::collections::BTreeSet<i32>| some.iter().copied().collect();
    (
        partition_state.leader,
        all(&partition_state.isr),
        all(&partition_state.elr),
    )
}

#[test]
fn partitions_are_spread_over_brokers_and_zones() {
    let state = state(6, 3, 2);
    let topic = &state.topics["t"];
    let mut leaders: Vec<_> = topic.partitions.iter().map(|one| one.leader).collect();
    leaders.sort_unstable();
    assert_eq!(leaders, [0, 1, 2, 3, 4, 5]);
    for partition_state in &topic.partitions {
        let mut zones: Vec<_> = partition_state.replicas.iter().map(|one| one % 3).collect();
        zones.sort_unstable();
        assert_eq!(zones, [0, 1, 2]);
    }
}

#[test]
fn a_new_topic_assigns_a_fenced_broker_outside_the_isr() {
    let mut state = state(3, 3, 2);
    state.apply(fence(0));
    let create = CreateTopic {
        id: 8,
        name: "u".into(),
        partitions: 1,
        replicas: 3,
        min_isr: 2,
        max_partitions_per_broker: 100,
        ..CreateTopic::default()
    };
    assert_eq!(
        state.apply(Command::CreateTopic(create)),
        Outcome::default()
    );
    let partition_state = &state.topics["u"].partitions[0];
    assert_eq!(partition_state.replicas.len(), 3);
    assert_eq!(
        (partition_state.leader, partition_state.is_out_of_sync(0)),
        (1, true)
    );
    assert_eq!(partition_state.isr, [1, 2].into());
}

#[test]
fn a_replica_in_the_elr_can_be_elected() {
    let mut state = state(3, 3, 2);
    assert_eq!(first_partition(&state), (0, vec![0, 1, 2], vec![]));
    state.apply(fence(0));
    assert_eq!(first_partition(&state), (1, vec![1, 2], vec![0]));
    let isr_change = alter_isr(&state, &[(1, 1), (2, 1)]);
    assert!(state.apply(isr_change).number > 0);
    assert_eq!(first_partition(&state), (1, vec![1, 2], vec![]));
    state.apply(fence(1));
    assert_eq!(first_partition(&state), (2, vec![2], vec![1]));
    state.apply(fence(2));
    assert_eq!(first_partition(&state), (-1, vec![], vec![1, 2]));
    state.apply(unfence(0));
    assert_eq!(
        first_partition(&state).0,
        -1,
        "it is in neither the ISR nor the ELR"
    );
    state.apply(unfence(1));
    assert_eq!(first_partition(&state), (1, vec![1], vec![2]));
    let back = alter_isr(&state, &[(0, 1), (1, 1)]);
    assert!(state.apply(back).number > 0);
    assert_eq!(first_partition(&state), (1, vec![0, 1], vec![]));
}

/// Regression for simulation seeds 6134 and 7845: the last broker to be fenced led alone with a corrupt log tail.
#[test]
fn brokers_fenced_together_stay_in_the_elr() {
    let mut state = state(3, 3, 1);
    state.apply(fence(1));
    state.apply(fence(0));
    assert_eq!(first_partition(&state), (2, vec![2], vec![0, 1]));
    assert!(state.topics["t"].partitions[0].has_candidates_outside_isr(1));
    state.apply(after_outage(2, 1, 5));
    assert_eq!(first_partition(&state), (-1, vec![], vec![0, 1]));
    state.apply(after_outage(1, 1, 9));
    assert_eq!(first_partition(&state).0, 1);
}

#[test]
fn a_new_disk_leaves_the_isr_and_a_restart_bumps_the_epoch() {
    let mut state = state(3, 3, 2);
    let epoch = state.topics["t"].partitions[0].epoch;
    let late = alter_isr(&state, &[(0, 1), (1, 1)]);
    state.apply(register(0, 1, 2, 1));
    assert_eq!(first_partition(&state), (0, vec![0, 1, 2], vec![]));
    assert!(state.topics["t"].partitions[0].epoch > epoch);
    assert_eq!(state.apply(late), Outcome::default(), "the epoch is stale");
    assert_eq!(first_partition(&state).1, [0, 1, 2]);
    state.apply(register(0, 1, 3, 9));
    assert_eq!(
        first_partition(&state).1,
        [0, 1, 2],
        "the replaced session is stale"
    );
    state.apply(register(0, 2, 3, 9));
    assert_eq!(first_partition(&state), (1, vec![1, 2], vec![]));
    let dead = alter_isr(&state, &[(0, 2), (1, 1), (2, 1)]);
    state.apply(dead);
    assert_eq!(first_partition(&state).1, [1, 2], "the session is stale");
}

#[test]
fn the_last_complete_replica_is_never_removed() {
    let mut state = state(2, 2, 1);
    let failure = |broker| {
        Command::ReplicaFailed(ReplicaFailed {
            topic: 7,
            index: 0,
            broker,
            session: 1,
        })
    };
    assert!(state.apply(failure(0)).number > 0);
    assert_eq!(first_partition(&state), (1, vec![1], vec![]));
    let refused = state.apply(failure(1)).error;
    assert_eq!(refused, quorate_kafka::ErrorCode::NOT_ENOUGH_REPLICAS);
    assert_eq!(first_partition(&state), (1, vec![1], vec![]));
}

#[test]
fn an_unverified_replica_rejoins_the_isr_through_the_leader() {
    let mut state = state(3, 3, 2);
    state.apply(after_outage(0, 1, 5));
    assert_eq!(first_partition(&state), (1, vec![1, 2], vec![]));
    let partition_state = state.topics["t"].partitions[0].clone();
    assert!(
        partition_state.is_leader_candidate(0) && partition_state.has_candidates_outside_isr(2)
    );
    let same = alter_isr(&state, &[(1, 1), (2, 1)]);
    assert!(state.apply(same).number > 0);
    let partition_state = state.topics["t"].partitions[0].clone();
    assert!(
        !partition_state.is_leader_candidate(0) && !partition_state.has_candidates_outside_isr(2)
    );
    let back = alter_isr(&state, &[(0, 2), (1, 1), (2, 1)]);
    state.apply(back);
    assert_eq!(first_partition(&state), (1, vec![0, 1, 2], vec![]));
}

#[test]
fn when_all_lost_power_the_longest_log_leads() {
    for (ends, leader) in [
        ([(1, 5), (1, 9), (1, 9)], 1),
        ([(1, 9), (1, 9), (1, 5)], 0),
        ([(1, 9), (2, 3), (-1, 0)], 1),
    ] {
        let mut state = state(3, 3, 2);
        for (broker, (epoch, end)) in (0..).zip(ends) {
            state.apply(after_outage(broker, epoch, end));
        }
        assert_eq!(
            first_partition(&state),
            (leader, vec![leader], vec![]),
            "{ends:?}"
        );
    }
}

#[test]
fn an_unflushed_topic_waits_for_all_candidates_before_an_election() {
    let mut state = state(3, 3, 2);
    let setting = ConfigEntry {
        name: "flush.messages".into(),
        value: Some(i64::MAX.to_string()),
    };
    let alter = Command::AlterTopic(AlterTopic {
        topic: 7,
        settings: vec![setting],
        ..AlterTopic::default()
    });
    state.apply(alter);
    state.apply(fence(2));
    state.apply(after_outage(0, 1, 5));
    state.apply(after_outage(1, 1, 6));
    assert_eq!(first_partition(&state), (-1, vec![], vec![2]));
    state.apply(unfence(2));
    assert_eq!(first_partition(&state), (2, vec![2], vec![]));
}

#[test]
fn a_single_unverified_replica_leads_only_without_other_candidates() {
    let mut state = state(3, 3, 2);
    state.apply(fence(1));
    let isr_change = alter_isr(&state, &[(0, 1), (2, 1)]);
    state.apply(isr_change);
    state.apply(fence(2));
    assert_eq!(first_partition(&state), (0, vec![0], vec![2]));
    state.apply(after_outage(0, 1, 5));
    assert_eq!(first_partition(&state), (-1, vec![], vec![2]));
    state.apply(after_outage(2, 1, 6));
    assert_eq!(first_partition(&state), (2, vec![2], vec![]));

    let mut state = self::state(3, 1, 1);
    state.apply(after_outage(0, 1, 5));
    assert_eq!(first_partition(&state), (0, vec![0], vec![]));
}

#[test]
fn at_min_isr_and_under_replicated_brokers_are_reported() {
    let mut state = state(4, 3, 2);
    let observe = |state: &ClusterMetadata| {
        let partition_state = &state.topics["t"].partitions[0];
        let needed: Vec<i32> = (0..4)
            .filter(|one| partition_state.is_needed_for_min_isr(*one, 2))
            .collect();
        let lag: Vec<i32> = (0..4)
            .filter(|one| partition_state.is_out_of_sync(*one))
            .collect();
        (needed, lag)
    };
    assert_eq!(observe(&state), (vec![], vec![]));
    state.apply(fence(1));
    assert_eq!(observe(&state), (vec![0, 2], vec![1]));
    state.apply(fence(2));
    assert_eq!(observe(&state), (vec![0], vec![1, 2]));
    state.apply(fence(0));
    assert_eq!(observe(&state), (vec![], vec![]), "there is no leader");
    let partition_state = PartitionState {
        replicas: vec![0, 1],
        isr: [0, 1].into(),
        ..PartitionState::default()
    };
    assert!(
        !partition_state.is_needed_for_min_isr(0, 2),
        "no replica could ever be spared"
    );
}

#[test]
fn replication_factor_and_min_isr_grow_with_the_cluster() {
    let mut state = ClusterMetadata::default();
    let refused = state.apply(register(0, 0, 1, 1)).error;
    assert_ne!(refused, quorate_kafka::ErrorCode::NONE);
    state.apply(Command::Bootstrap(ClusterMetadata::default()));
    state.apply(register(0, 0, 1, 1));
    let create = CreateTopic {
        id: 7,
        name: "t".into(),
        partitions: 2,
        replicas: 3,
        allows_fewer_replicas: true,
        min_isr: 2,
        max_partitions_per_broker: 100,
        ..CreateTopic::default()
    };
    assert_eq!(
        state.apply(Command::CreateTopic(create)),
        Outcome::default()
    );
    let observe = |state: &ClusterMetadata| {
        let topic = &state.topics["t"];
        let few = topic.partitions.iter().map(|one| one.replicas.len()).min();
        (few, topic.min_isr)
    };
    assert_eq!(observe(&state), (Some(1), 1));
    state.apply(register(1, 0, 1, 1));
    state.apply(register(2, 0, 1, 1));
    state.apply(register(3, 0, 1, 1));
    assert_eq!(observe(&state), (Some(3), 1));
    assert_eq!(first_partition(&state), (0, vec![0], vec![]));
    for index in 0..2 {
        assert_eq!(observe(&state).1, 1);
        let partition_state = state.topics["t"].partitions[index].clone();
        let isr = partition_state
            .replicas
            .iter()
            .map(|one| (*one, 1))
            .collect();
        state.apply(Command::AlterIsr(AlterIsr {
            topic: 7,
            index: index as i32,
            epoch: partition_state.epoch,
            revision: partition_state.revision,
            isr,
        }));
    }
    assert_eq!(observe(&state), (Some(3), 2));
    let known = state.clone();
    state.apply(Command::Bootstrap(ClusterMetadata::default()));
    assert_eq!(state, known, "a second bootstrap is ignored");
}

#[test]
fn a_partition_created_on_fenced_brokers_is_led_by_the_first_to_return() {
    for (brokers, returns, leader) in [
        (3, unfence(2), 2),
        (1, register(0, 1, 2, 1), 0),
        (1, after_outage(0, 0, 0), 0),
    ] {
        let mut state = state(brokers, brokers, 1);
        for broker in 0..brokers {
            state.apply(fence(broker));
        }
        let create = CreateTopic {
            id: 8,
            name: "u".into(),
            partitions: 1,
            replicas: brokers,
            min_isr: 1,
            max_partitions_per_broker: 100,
            ..CreateTopic::default()
        };
        state.apply(Command::CreateTopic(create));
        state.apply(returns);
        assert_eq!(state.topics["u"].partitions[0].leader, leader);
    }
}

#[test]
fn a_stale_log_does_not_win_against_one_whose_records_were_all_deleted() {
    // The last epochs and ends of two logs, and the winner.
    for (first, second, winner) in [
        ((2, 21), (5, 105), 1),
        ((2, 21), (-1, 105), 1),
        ((5, 105), (-1, 105), 1),
        ((5, 110), (-1, 105), 0),
        ((2, 21), (-1, 0), 0),
    ] {
        let mut state = state(2, 2, 2);
        sync_all(&mut state, 0);
        for broker in 0..2 {
            state.apply(fence(broker));
        }
        state.apply(after_outage(0, first.0, first.1));
        state.apply(after_outage(1, second.0, second.1));
        assert_eq!(first_partition(&state).0, winner, "{first:?} {second:?}");
    }
}
