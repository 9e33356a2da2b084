//! Divergence, pruning and handoff, as a member's status shows them.

use super::*;
use crate::causal::{Dot, VersionVector};
use crate::node::history::History;

fn ages(pairs: &[wire::RegionDivergence]) -> Vec<(&str, &str, u64)> {
    pairs
        .iter()
        .map(|it| (&*it.from, &*it.to, it.age_ms))
        .collect()
}

#[test]
fn a_region_diverges_until_a_majority_of_its_replicas_confirms() {
    for (isolated, age, lag) in [(vec![], 0, 0), (vec![3], 0, 4000), (vec![2, 3], 4000, 4000)] {
        let mut cluster = Cluster::of(&[("eu", 1, 1), ("us", 3, 3), ("ap", 0, 1)]);
        cluster.isolated = isolated.clone();
        cluster.write(0, WriteLevel::One, set("v"));
        // The next report round dates the update, 50 ms later.
        cluster.wait(4050);
        let status = cluster.status(0);
        assert_eq!(ages(&status.own_divergence), [("eu", "us", age)]);
        assert_eq!(
            ages(&cluster.status(1).divergence),
            [("eu", "us", age), ("us", "eu", 0)]
        );
        assert_eq!(
            (status.stability_lag.as_millis(), status.hint_bytes > 0),
            (lag, lag > 0)
        );
        assert_eq!(
            status.unreachable,
            Vec::from_iter(isolated.iter().map(|at| cluster.id(*at)))
        );
        assert_eq!(status.unreplicated_partitions, 0);
    }
}

#[test]
fn an_update_without_a_copy_is_reported_after_a_second_and_keeps_its_age_across_a_restart() {
    let mut cluster = Cluster::two_regions();
    cluster.isolated = vec![1];
    cluster.write(0, WriteLevel::One, set("v"));
    for (millis, unreplicated) in [(1050, 0), (50, 1), (1000, 1)] {
        cluster.wait(millis);
        assert_eq!(cluster.status(0).unreplicated_partitions, unreplicated);
    }
    // The update's age was saved when it was 2 s old.
    cluster.now.unix_ms += 60_000;
    cluster.restart(0);
    for (millis, age, unreachable) in [(1950, 0, 0), (100, 2000 + 60_000 + 2050, 1)] {
        cluster.wait(millis);
        let status = cluster.status(0);
        assert_eq!(ages(&status.divergence), [("eu", "us", age)]);
        assert_eq!(status.unreachable.len(), unreachable);
    }
}

#[test]
fn an_absent_member_stalls_pruning_until_it_leaves_the_topology() {
    let mut cluster = Cluster::two_regions();
    cluster.isolated = vec![1];
    cluster.write(0, WriteLevel::One, set("v"));
    cluster.write(0, WriteLevel::One, Delete);
    cluster.wait(61_000);
    let status = cluster.status(0);
    assert_eq!(
        (
            status.replica.tombstones,
            status.counters.hints_dropped,
            status.hint_bytes
        ),
        (1, 2, 0)
    );
    cluster.step(0, Input::Topology(topology(&[("eu", 1, 1)])));
    cluster.wait(3000);
    assert_eq!(cluster.status(0).replica.tombstones, 0);
}

#[test]
fn a_removed_region_keeps_its_data_until_another_has_it() {
    let mut cluster = Cluster::two_regions();
    cluster.is_lost = |_, it| !matches!(it, Message::Report(_));
    cluster.write(1, WriteLevel::One, set("v"));
    assert_eq!(cluster.status(1).handoff_partitions, 0);
    for at in 0..2 {
        cluster.step(at, Input::Topology(topology(&[("eu", 1, 1), ("us", 0, 1)])));
    }
    for handoff in [1, 0] {
        cluster.wait(5000);
        let status = cluster.status(1);
        assert_eq!(
            (
                status.handoff_partitions,
                status.owned_partitions,
                status.recovering_partitions
            ),
            (handoff, 0, 0)
        );
        assert!(status.recovered.is_empty());
        assert_eq!(cluster.has_key(0), handoff == 0);
        cluster.is_lost = |_, _| false;
    }
    assert_unavailable(
        cluster.send(1, request(Describe)),
        "this region has no members",
        0,
    );
    cluster.isolated = vec![1];
    for (millis, peers) in [(29_000, 1), (2000, 0)] {
        cluster.wait(millis);
        assert_eq!(
            (
                cluster.nodes[0].0.peers.len(),
                cluster.status(0).unreachable
            ),
            (peers, vec![])
        );
    }
}

#[test]
fn a_long_history_overstates_ages_slightly_and_never_understates_them() {
    for (rounds, max_error) in [(64, 0), (65, 1), (90, 1)] {
        let (mut history, mut version) = (History::default(), VersionVector::default());
        for actor in 1..=rounds {
            version.join(&[Dot { actor, seq: 1 }].into_iter().collect());
            for _ in 0..2 {
                history.record(&version, actor, actor as i64);
            }
        }
        let errors = (1..=rounds)
            .map(|actor| actor as i64 - history.oldest(|dot| dot.actor != actor).unwrap());
        assert_eq!(
            (errors.clone().min(), errors.max()),
            (Some(0), Some(max_error))
        );
        assert_eq!(
            history
                .changes_since(0, rounds - 1)
                .unwrap()
                .dots
                .version()
                .dots()
                .count(),
            1
        );
        assert_eq!(history.changes_since(0, rounds), None);
        history.reset(100);
        assert_eq!(
            [99, 100].map(|round| history.changes_since(0, round).map(|it| it.is_complete)),
            [Some(true), None]
        );
    }
}
