//! Hits that an owner withholds for quota leases and reservations.

use super::*;
use crate::Algorithm;
use crate::test_network::{op, usage};

fn hits(cost: u32) -> CounterOp {
    op(Algorithm::FixedWindow, 120, 60, cost)
}

fn explain(counters: &mut Counters, op: CounterOp, now: Micros) -> OpResult {
    let result = counters.decide(&[op], DecisionMode::Explain, now).results[0];
    counters.audit();
    result
}

#[test]
fn a_grant_is_at_most_a_quarter_of_a_members_share_of_what_is_free() {
    let mut counters = Counters::new(1);
    for (number, wanted, members, expected) in [
        (1, 99, 3, Some((10, 110))),
        (1, 1, 3, None),
        (2, 99, 3, Some((9, 101))),
        (3, 2, 3, Some((2, 99))),
        (4, 1, 25, None),
    ] {
        let grant = counters.grant_lease(number, &usage(&hits(0), wanted), members, 0);
        assert_eq!(grant.map(|it| (it.count, it.remaining)), expected);
    }
    assert_eq!(
        explain(&mut counters, hits(120), 0).retry_after,
        Some(LEASE_EXPIRY)
    );
    assert_eq!(explain(&mut counters, hits(121), 0).retry_after, None);
}

#[test]
fn a_lease_pins_its_counter_and_counts_in_full_unless_it_is_returned_in_time() {
    for is_inherited in [false, true] {
        for (spent, now, remaining) in [
            (3, LEASE_EXPIRY - 1, 117),
            (3, LEASE_EXPIRY, 110),
            (99, 1, 110),
        ] {
            let (mut counters, lease) = (Counters::new(1), usage(&hits(0), 10));
            for _ in 0..2 {
                match is_inherited {
                    true => counters.inherit_lease(1, lease),
                    false => _ = counters.grant_lease(1, &lease, 1, 0),
                }
            }
            assert!(
                explain(&mut counters, CounterOp { key: 4, ..hits(1) }, now - 1).is_out_of_capacity
            );
            counters.return_lease(1, spent, now);
            assert_eq!(explain(&mut counters, hits(1), now).remaining, remaining);
        }
    }
}

#[test]
fn a_reservation_pins_its_counter_and_holds_only_hits_that_would_be_consumed() {
    let refund = CounterOp {
        action: Action::Refund,
        ..hits(5)
    };
    let shadow = CounterOp {
        is_shadow: true,
        ..hits(121)
    };
    for (ops, held) in [
        (vec![hits(5)], 5),
        (vec![hits(0)], 0),
        (vec![refund], 0),
        (vec![shadow], 0),
        (vec![hits(5), hits(121)], 0),
    ] {
        let mut counters = Counters::new(1);
        counters.decide(&ops, DecisionMode::Reserve(1), 0);
        assert_eq!(explain(&mut counters, hits(1), 0).remaining, 120 - held);
        assert_eq!(
            explain(&mut counters, CounterOp { key: 4, ..hits(1) }, 9).is_out_of_capacity,
            held > 0
        );
        counters.release(1, 10);
        assert_eq!(explain(&mut counters, hits(1), 10).remaining, 120);
    }
}

#[test]
fn a_commit_leaves_the_requests_other_counters_reserved() {
    let (mut counters, ops) = (Counters::new(2), [hits(5), CounterOp { key: 4, ..hits(7) }]);
    counters.decide(&ops, DecisionMode::Reserve(1), 0);
    counters.decide(&ops[..1], DecisionMode::Commit(1), 0);
    for (now, remaining) in [(0, [115, 113]), (RESERVATION_TTL, [115, 120])] {
        assert_eq!(
            ops.clone()
                .map(|op| explain(&mut counters, op, now).remaining),
            remaining
        );
    }
}
