//! When a borrower requests, spends and returns a quota lease.

use super::*;
use crate::Algorithm;
use crate::test_network::{op, usage};

const GRANT: LeaseGrant = LeaseGrant {
    count: 10,
    remaining: 50,
    reset_after: 9,
};

fn hits(cost: u32) -> CounterOp {
    op(Algorithm::FixedWindow, 100, 60, cost)
}

fn acquire(number: u64, count: u32) -> LeaseRequest {
    LeaseRequest::Acquire {
        number,
        wanted: usage(&hits(0), count),
    }
}

fn returned(spent: u32) -> LeaseRequest {
    LeaseRequest::Return {
        number: 1,
        shard_key: hits(0).shard_key,
        spent,
    }
}

/// It has requested lease 1 at time 0.
fn requested() -> LeaseCache {
    let mut cache = LeaseCache::new(0);
    assert_eq!(cache.on_miss(&hits(2), 0), []);
    assert_eq!(cache.on_miss(&hits(3), 0), [acquire(1, 10)]);
    cache
}

#[test]
fn a_pending_request_is_repeated_only_after_it_expires() {
    let mut cache = requested();
    assert_eq!(cache.on_miss(&hits(1), LEASE_DURATION - 1), []);
    assert_eq!(cache.on_miss(&hits(2), LEASE_DURATION), [acquire(2, 12)]);
}

#[test]
fn an_expired_lease_is_forgotten_and_returned_if_it_was_granted_in_time() {
    for (number, granted_at, expected) in [
        (1, 0, vec![returned(4)]),
        (2, 0, vec![]),
        (1, LEASE_DURATION, vec![]),
    ] {
        let mut cache = requested();
        cache.on_grant(number, hits(0).key, GRANT, granted_at);
        for now in [LEASE_DURATION - 1, LEASE_DURATION] {
            cache.spend(&[hits(4)], DecisionMode::Decide, now);
        }
        assert_eq!(cache.expire(LEASE_DURATION - 1), []);
        assert_eq!(cache.expire(LEASE_DURATION), expected);
        assert_eq!(cache.on_miss(&hits(1), LEASE_DURATION), []);
    }
}

#[test]
fn a_lease_is_spent_all_or_nothing_and_renewed_for_twice_the_usage() {
    use DecisionMode::{Decide, Explain};
    let mut cache = requested();
    cache.on_grant(1, hits(0).key, GRANT, 0);
    cache.on_grant(1, hits(0).key, LeaseGrant { count: 99, ..GRANT }, 0);
    let refund = CounterOp {
        action: Action::Refund,
        ..hits(1)
    };
    for (ops, mode, remaining) in [
        (vec![hits(4)], Explain, Some(56)),
        (vec![hits(4), hits(7)], Decide, None),
        (vec![refund], Decide, None),
        (vec![hits(10)], Decide, Some(50)),
        (vec![hits(0)], Decide, None),
    ] {
        let found = cache
            .spend(&ops, mode, 5)
            .map(|it| (it[0].remaining, it[0].source));
        assert_eq!(found, remaining.map(|it| (it, Source::Lease(5))));
    }
    assert_eq!(
        cache.on_miss(&hits(1), 5),
        [returned(10), acquire(2, 2 * (3 + 10 + 1))]
    );
}

#[test]
fn the_number_of_tracked_counters_is_bounded() {
    let mut cache = LeaseCache::new(0);
    for key in 0..=MAX_LEASES as u128 {
        cache.on_miss(&CounterOp { key, ..hits(1) }, 0);
    }
    assert_eq!(cache.leases.len(), MAX_LEASES);
}
