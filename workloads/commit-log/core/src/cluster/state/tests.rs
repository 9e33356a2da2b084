//! Tests of replica placement, ISR and ELR changes, and leader election.

use super::*;

/// Metadata with this many brokers and one topic.
pub fn state(brokers: i32, replicas: i32, least: i32) -> State {
    let mut state = State::default();
    state.apply(Command::Begin(State::default()));
    for broker in 0..brokers {
        state.apply(register(broker, 0, 1, 1));
    }
    let create = Create {
        id: 7,
        name: "t".into(),
        partitions: 6,
        replicas,
        least_in_sync: least,
        most_on_broker: 100,
        ..Create::default()
    };
    assert_eq!(state.apply(Command::Create(create)), Outcome::default());
    state
}

pub fn register(broker: i32, replaces: i64, session: i64, incarnation: i64) -> Command {
    Command::Register(Register {
        broker,
        replaces,
        ends: None,
        member: Member {
            session,
            incarnation,
            zone: (broker % 3).to_string(),
            ..Member::default()
        },
    })
}

/// Registers a second process after a power loss, with this log end for partition 0.
fn after_outage(broker: i32, last_epoch: i32, end: i64) -> Command {
    let Command::Register(mut register) = register(broker, 1, 2, 1) else {
        unreachable!()
    };
    let extent = Extent { last_epoch, end };
    register.ends = Some(vec![End {
        topic: 7,
        index: 0,
        extent,
    }]);
    Command::Register(register)
}

fn fence(broker: i32) -> Command {
    Command::Fence(Presence { broker, session: 1 })
}

fn welcome(broker: i32) -> Command {
    Command::Return(Presence { broker, session: 1 })
}

fn sync(state: &State, in_sync: &[(i32, i64)]) -> Command {
    let keepers = &state.topics["t"].partitions[0];
    Command::Sync(Sync {
        topic: 7,
        index: 0,
        epoch: keepers.epoch,
        revision: keepers.revision,
        in_sync: in_sync.iter().copied().collect(),
    })
}

/// Puts all replicas of a partition into the ISR.
pub fn sync_all(state: &mut State, index: i32) {
    let keepers = &state.topics["t"].partitions[index as usize];
    let in_sync = keepers.replicas.iter();
    let in_sync = in_sync
        .map(|one| (*one, state.brokers[one].session))
        .collect();
    let sync = Sync {
        topic: 7,
        index,
        epoch: keepers.epoch,
        revision: keepers.revision,
        in_sync,
    };
    state.apply(Command::Sync(sync));
}

/// The leader, ISR and ELR of partition 0.
pub fn first(state: &State) -> (i32, Vec<i32>, Vec<i32>) {
    let keepers = &state.topics["t"].partitions[0];
    let all = |some: &std::collections::BTreeSet<i32>| some.iter().copied().collect();
    (
        keepers.leader,
        all(&keepers.in_sync),
        all(&keepers.stand_by),
    )
}

#[test]
fn partitions_are_spread_over_brokers_and_zones() {
    let state = state(6, 3, 2);
    let topic = &state.topics["t"];
    let mut leaders: Vec<_> = topic.partitions.iter().map(|one| one.leader).collect();
    leaders.sort_unstable();
    assert_eq!(leaders, [0, 1, 2, 3, 4, 5]);
    for keepers in &topic.partitions {
        let mut zones: Vec<_> = keepers.replicas.iter().map(|one| one % 3).collect();
        zones.sort_unstable();
        assert_eq!(zones, [0, 1, 2]);
    }
}

#[test]
fn a_topic_is_made_while_a_broker_is_away_and_counts_on_it_later() {
    let mut state = state(3, 3, 2);
    state.apply(fence(0));
    let create = Create {
        id: 8,
        name: "u".into(),
        partitions: 1,
        replicas: 3,
        least_in_sync: 2,
        most_on_broker: 100,
        ..Create::default()
    };
    assert_eq!(state.apply(Command::Create(create)), Outcome::default());
    let keepers = &state.topics["u"].partitions[0];
    assert_eq!(keepers.replicas.len(), 3);
    assert_eq!((keepers.leader, keepers.lags(0)), (1, true));
    assert_eq!(keepers.in_sync, [1, 2].into());
}

#[test]
fn who_leaves_when_too_few_remain_may_still_lead() {
    let mut state = state(3, 3, 2);
    assert_eq!(first(&state), (0, vec![0, 1, 2], vec![]));
    state.apply(fence(0));
    assert_eq!(first(&state), (1, vec![1, 2], vec![0]));
    let goes_on = sync(&state, &[(1, 1), (2, 1)]);
    assert!(state.apply(goes_on).number > 0);
    assert_eq!(first(&state), (1, vec![1, 2], vec![]));
    state.apply(fence(1));
    assert_eq!(first(&state), (2, vec![2], vec![1]));
    state.apply(fence(2));
    assert_eq!(first(&state), (-1, vec![], vec![1, 2]));
    state.apply(welcome(0));
    assert_eq!(first(&state).0, -1, "it is in neither the ISR nor the ELR");
    state.apply(welcome(1));
    assert_eq!(first(&state), (1, vec![1], vec![2]));
    let back = sync(&state, &[(0, 1), (1, 1)]);
    assert!(state.apply(back).number > 0);
    assert_eq!(first(&state), (1, vec![0, 1], vec![]));
}

/// Regression for simulation seeds 6134 and 7845: the last broker to be fenced led alone with a corrupt log tail.
#[test]
fn who_falls_silent_with_all_others_is_still_counted_on() {
    let mut state = state(3, 3, 1);
    state.apply(fence(1));
    state.apply(fence(0));
    assert_eq!(first(&state), (2, vec![2], vec![0, 1]));
    assert!(state.topics["t"].partitions[0].has_rivals(1));
    state.apply(after_outage(2, 1, 5));
    assert_eq!(first(&state), (-1, vec![], vec![0, 1]));
    state.apply(after_outage(1, 1, 9));
    assert_eq!(first(&state).0, 1);
}

#[test]
fn another_disk_is_in_sync_with_nobody_and_another_process_leads_anew() {
    let mut state = state(3, 3, 2);
    let epoch = state.topics["t"].partitions[0].epoch;
    let late = sync(&state, &[(0, 1), (1, 1)]);
    state.apply(register(0, 1, 2, 1));
    assert_eq!(first(&state), (0, vec![0, 1, 2], vec![]));
    assert!(state.topics["t"].partitions[0].epoch > epoch);
    assert_eq!(state.apply(late), Outcome::default(), "the epoch is stale");
    assert_eq!(first(&state).1, [0, 1, 2]);
    state.apply(register(0, 1, 3, 9));
    assert_eq!(
        first(&state).1,
        [0, 1, 2],
        "the replaced session is stale"
    );
    state.apply(register(0, 2, 3, 9));
    assert_eq!(first(&state), (1, vec![1, 2], vec![]));
    let dead = sync(&state, &[(0, 2), (1, 1), (2, 1)]);
    state.apply(dead);
    assert_eq!(first(&state).1, [1, 2], "the session is stale");
}

#[test]
fn the_last_one_that_has_everything_is_not_given_up() {
    let mut state = state(2, 2, 1);
    let forfeit = |broker| {
        Command::Forfeit(Forfeit {
            topic: 7,
            index: 0,
            broker,
            session: 1,
        })
    };
    assert!(state.apply(forfeit(0)).number > 0);
    assert_eq!(first(&state), (1, vec![1], vec![]));
    let refused = state.apply(forfeit(1)).error;
    assert_eq!(refused, quorate_kafka::ErrorCode::NOT_ENOUGH_REPLICAS);
    assert_eq!(first(&state), (1, vec![1], vec![]));
}

#[test]
fn who_lost_power_is_in_sync_when_a_leader_says_so() {
    let mut state = state(3, 3, 2);
    state.apply(after_outage(0, 1, 5));
    assert_eq!(first(&state), (1, vec![1, 2], vec![]));
    let keepers = state.topics["t"].partitions[0].clone();
    assert!(keepers.counts_on(0) && keepers.has_rivals(2));
    let same = sync(&state, &[(1, 1), (2, 1)]);
    assert!(state.apply(same).number > 0);
    let keepers = state.topics["t"].partitions[0].clone();
    assert!(!keepers.counts_on(0) && !keepers.has_rivals(2));
    let back = sync(&state, &[(0, 2), (1, 1), (2, 1)]);
    state.apply(back);
    assert_eq!(first(&state), (1, vec![0, 1, 2], vec![]));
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
        assert_eq!(first(&state), (leader, vec![leader], vec![]), "{ends:?}");
    }
}

#[test]
fn where_nobody_waits_for_a_disk_nobody_leads_while_one_may_have_more() {
    let mut state = state(3, 3, 2);
    let setting = NewSetting {
        name: "flush.messages".into(),
        value: Some(i64::MAX.to_string()),
    };
    let alter = Command::Alter(Alter {
        topic: 7,
        settings: vec![setting],
        ..Alter::default()
    });
    assert_eq!(alter.level(), 3);
    state.apply(alter);
    state.apply(fence(2));
    state.apply(after_outage(0, 1, 5));
    state.apply(after_outage(1, 1, 6));
    assert_eq!(first(&state), (-1, vec![], vec![2]));
    state.apply(welcome(2));
    assert_eq!(first(&state), (2, vec![2], vec![]));
}

#[test]
fn one_that_lost_power_leads_alone_only_if_nobody_else_ever_had_anything() {
    let mut state = state(3, 3, 2);
    state.apply(fence(1));
    let goes_on = sync(&state, &[(0, 1), (2, 1)]);
    state.apply(goes_on);
    state.apply(fence(2));
    assert_eq!(first(&state), (0, vec![0], vec![2]));
    state.apply(after_outage(0, 1, 5));
    assert_eq!(first(&state), (-1, vec![], vec![2]));
    state.apply(after_outage(2, 1, 6));
    assert_eq!(first(&state), (2, vec![2], vec![]));

    let mut state = self::state(3, 1, 1);
    state.apply(after_outage(0, 1, 5));
    assert_eq!(first(&state), (0, vec![0], vec![]));
}

#[test]
fn who_is_needed_and_who_lags_is_known() {
    let mut state = state(4, 3, 2);
    let judged = |state: &State| {
        let keepers = &state.topics["t"].partitions[0];
        let needed: Vec<i32> = (0..4).filter(|one| keepers.needs(*one, 2)).collect();
        let lag: Vec<i32> = (0..4).filter(|one| keepers.lags(*one)).collect();
        (needed, lag)
    };
    assert_eq!(judged(&state), (vec![], vec![]));
    state.apply(fence(1));
    assert_eq!(judged(&state), (vec![0, 2], vec![1]));
    state.apply(fence(2));
    assert_eq!(judged(&state), (vec![0], vec![1, 2]));
    state.apply(fence(0));
    assert_eq!(judged(&state), (vec![], vec![]), "there is no leader");
    let keepers = Keepers {
        replicas: vec![0, 1],
        in_sync: [0, 1].into(),
        ..Keepers::default()
    };
    assert!(!keepers.needs(0, 2), "no replica could ever be spared");
}

#[test]
fn topics_grow_with_the_cluster_and_demand_more_when_they_have_it() {
    let mut state = State::default();
    let refused = state.apply(register(0, 0, 1, 1)).error;
    assert_ne!(refused, quorate_kafka::ErrorCode::NONE);
    state.apply(Command::Begin(State::default()));
    state.apply(register(0, 0, 1, 1));
    let create = Create {
        id: 7,
        name: "t".into(),
        partitions: 2,
        replicas: 3,
        grows: true,
        least_in_sync: 2,
        most_on_broker: 100,
        ..Create::default()
    };
    assert_eq!(state.apply(Command::Create(create)), Outcome::default());
    let judged = |state: &State| {
        let topic = &state.topics["t"];
        let few = topic.partitions.iter().map(|one| one.replicas.len()).min();
        (few, topic.least_in_sync)
    };
    assert_eq!(judged(&state), (Some(1), 1));
    state.apply(register(1, 0, 1, 1));
    state.apply(register(2, 0, 1, 1));
    state.apply(register(3, 0, 1, 1));
    assert_eq!(judged(&state), (Some(3), 1));
    assert_eq!(first(&state), (0, vec![0], vec![]));
    for index in 0..2 {
        assert_eq!(judged(&state).1, 1);
        let keepers = state.topics["t"].partitions[index].clone();
        let in_sync = keepers.replicas.iter().map(|one| (*one, 1)).collect();
        state.apply(Command::Sync(Sync {
            topic: 7,
            index: index as i32,
            epoch: keepers.epoch,
            revision: keepers.revision,
            in_sync,
        }));
    }
    assert_eq!(judged(&state), (Some(3), 2));
    let known = state.clone();
    state.apply(Command::Begin(State::default()));
    assert_eq!(state, known, "a second bootstrap is ignored");
}
