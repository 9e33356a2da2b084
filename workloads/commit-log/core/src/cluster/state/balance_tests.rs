//! Tests of when automatic rebalancing starts, and of which moves it plans.

use super::*;

/// Brokers with a letter of `zones` each, and in-sync topics with a word of broker ids per partition.
fn cluster(zones: &str, topics: &[&str]) -> ClusterMetadata {
    let brokers = zones.chars().map(|zone| BrokerRegistration {
        zone: zone.into(),
        ..Default::default()
    });
    let partition = |word: &str| {
        let replicas = Vec::from_iter(word.bytes().map(|digit| i32::from(digit - b'0')));
        PartitionState {
            leader: replicas[0],
            isr: replicas.iter().copied().collect(),
            replicas,
            ..Default::default()
        }
    };
    let topics = (0_u128..).zip(topics).map(|(id, text)| {
        (
            id.to_string(),
            Topic {
                id,
                partitions: text.split_whitespace().map(partition).collect(),
                ..Default::default()
            },
        )
    });
    ClusterMetadata {
        version: 1,
        brokers: (0..).zip(brokers).collect(),
        topics: topics.collect(),
        ..Default::default()
    }
}

#[test]
fn a_move_evens_out_its_topic_and_the_cluster_without_crowding_a_zone() {
    #[rustfmt::skip]
    let cases: &[(_, &[_], &[&[i32]])] = &[
        ("aa", &["0 0 1"], &[]),
        ("aa", &["0 0 0 0"], &[&[1], &[1]]),
        ("aa", &["0", "0"], &[&[1]]),
        ("aa", &["0 0", "1", "1"], &[]),
        ("aa", &["01 01"], &[&[1, 0]]),
        ("aba", &["01 01"], &[&[2, 1]]),
        ("abb", &["01 01"], &[&[0, 2]]),
    ];
    for (zones, topics, expected) in cases {
        let commands = cluster(zones, topics).rebalance_commands(true).into_iter();
        let targets = commands.filter_map(|command| match command {
            Command::Reassign(it) => it.target,
            _ => None,
        });
        assert_eq!(Vec::from_iter(targets), *expected, "{zones} {topics:?}");
    }
}

#[test]
fn a_round_moves_32_partitions_and_reports_all_that_remain() {
    let state = cluster("aa", &[&"0 ".repeat(80)]);
    let progress = |remaining| {
        [Command::SetRebalance(Rebalance {
            brokers: 2,
            remaining,
        })]
    };
    assert_eq!(state.rebalance_commands(true)[32..], progress(40));
    assert_eq!(state.rebalance_commands(false), progress(0));
}

#[test]
fn rebalancing_waits_for_a_complete_and_idle_cluster() {
    #[rustfmt::skip]
    let cases: [fn(&mut ClusterMetadata); 5] = [
        |it| it.size.brokers = 4,
        |it| it.size.brokers = 2,
        |it| it.brokers.get_mut(&1).unwrap().is_fenced = true,
        |it| it.partition_mut(0, 0).unwrap().0.replicas.push(1),
        |it| it.partition_mut(0, 0).unwrap().0.target.push(0),
    ];
    for (row, unsettle) in cases.iter().enumerate() {
        let mut state = cluster("aaa", &["0 0 2"]);
        state.size.brokers = 3;
        assert_eq!(state.rebalance_commands(true).len(), 2);
        unsettle(&mut state);
        assert_eq!(
            [true, false].map(|it| state.rebalance_commands(it).len()),
            [0, 1],
            "row {row}"
        );
    }
}
