//! What a member gossips, how its backlog is bounded, and when `onPartition` applies.

use super::*;
use crate::test_network::{op, usage};
use crate::{Algorithm, Counters};

fn hits(cost: u32) -> CounterOp {
    op(Algorithm::FixedWindow, 10, 60, cost)
}

fn next(member: &mut Gossip) -> GossipMessage {
    member.next_messages(0).remove(0).1
}

fn total(usage: &[Usage]) -> u32 {
    usage.iter().map(|it| it.count).sum()
}

fn pair() -> [Gossip; 2] {
    let ring = Ring {
        version: 1,
        members: [("a".to_owned(), 1), ("b".to_owned(), 1)].into(),
    };
    ["a", "b"].map(|name| {
        let mut member = Gossip::new(ring.id(name).unwrap());
        member.set_ring(&ring);
        member
    })
}

fn decide(member: &mut Gossip, ops: &[CounterOp], mode: DecisionMode, now: Micros) -> OpResult {
    member.decide(ops, mode, 2, now, |ops| {
        Counters::new(9).decide(ops, mode, now)
    })[0]
}

#[test]
fn on_partition_applies_beyond_the_maximum_lag() {
    let [mut a, mut b] = pair();
    b.receive(next(&mut a));
    a.receive(next(&mut b));
    for (on_partition, cost, in_sync, partitioned) in [
        (OnPartition::Local, 5, true, true),
        (OnPartition::Local, 6, true, false),
        (OnPartition::Deny, 1, true, false),
        (OnPartition::Allow, 11, false, true),
    ] {
        let ops = [CounterOp {
            on_partition,
            ..hits(cost)
        }];
        let results =
            [MAX_LAG, MAX_LAG + 1].map(|now| decide(&mut a, &ops, DecisionMode::Decide, now));
        assert_eq!(results.map(|it| it.is_within_limit), [in_sync, partitioned]);
        assert_eq!(
            results.map(|it| it.source),
            [Source::Gossip(MAX_LAG), Source::LocalFallback]
        );
    }
}

#[test]
fn only_consumed_hits_are_gossiped() {
    use DecisionMode::{Decide, Explain};
    let refund = CounterOp {
        action: Action::Refund,
        ..hits(1)
    };
    let shadow = CounterOp {
        is_shadow: true,
        ..hits(11)
    };
    for (ops, mode, fits, batches) in [
        (vec![hits(1)], Decide, true, 1),
        (vec![hits(1)], Explain, true, 0),
        (vec![hits(0)], Decide, true, 0),
        (vec![hits(1), hits(11)], Decide, true, 0),
        (vec![refund], Decide, true, 0),
        (vec![shadow], Decide, false, 0),
    ] {
        let [mut a, _] = pair();
        assert_eq!(decide(&mut a, &ops, mode, 0).is_within_limit, fits);
        assert_eq!(next(&mut a).batches.len(), batches, "{ops:?}");
    }
}

#[test]
fn a_backlog_is_merged_without_loss_counted_once_and_freed_when_it_is_acknowledged() {
    let [mut a, mut b] = pair();
    for round in 1..=70 {
        a.record(usage(&hits(0), 2));
        assert_eq!(next(&mut a).batches.len(), MAX_BATCHES.min(round));
    }
    for expected in [140, 0] {
        assert_eq!(total(&b.receive(next(&mut a))), expected);
    }
    a.receive(next(&mut b));
    a.next_messages(MAX_LAG + 1);
    assert_eq!((a.unacked.len(), a.sent.len()), (0, 1));
}

#[test]
fn a_peer_is_in_sync_only_after_the_last_part_of_a_large_backlog() {
    let [mut a, mut b] = pair();
    let one = usage(&hits(0), 1);
    // The last new counter does not fit, but a known one still counts.
    for key in (0..=MAX_COUNTERS as u128).chain([0]) {
        a.record(Usage { key, ..one });
    }
    next(&mut a);
    a.record(one);
    for (expected, lag) in [(MAX_COUNTERS as u32 + 1, None), (1, Some(0))] {
        a.receive(next(&mut b));
        assert_eq!(total(&b.receive(next(&mut a))), expected);
        assert_eq!(b.lag(0), lag);
    }
}
