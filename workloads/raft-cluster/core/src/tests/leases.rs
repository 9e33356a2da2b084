//! Leases, their clock, and the TTLs of `/kv`.

use super::*;
use crate::layout::{DEADLINES, LEASES};
use crate::{Command, LeaseIds, LeaseTtls, Operation};

#[test]
fn a_lease_lasts_for_its_ttl_after_the_last_renewal() {
    let mut stored = Stored::default();
    stored.grant(1, 3);
    for (key, lease) in [("a", 1), ("b", 1), ("c", 1), ("c", 0)] {
        stored.set(key, "", lease);
    }
    stored.pass_seconds(2);
    let renewed = stored.run(Op::LeaseRenew(LeaseIds { ids: vec![1, 2] }));
    assert_eq!(
        renewed,
        Ok(Output::LeaseRenew(LeaseTtls { ttls: vec![3, 0] }))
    );
    stored.pass_seconds(3);
    assert_eq!(stored.keys(), "abc");
    stored.tick(1);
    assert_eq!((&*stored.keys(), stored.header().revision), ("c", 5));
    assert_eq!(stored.bytes_in(LEASES, DEADLINES), 0);
}

#[test]
fn a_stall_costs_one_second_and_an_election_extends_only_short_leases() {
    let mut stored = Stored::default();
    stored.grant(1, 10);
    stored.grant(2, 100);
    let ttls = |stored: &Stored| [1, 2].map(|id| stored.view(|it| it.time_to_live(id, false)).ttl);
    stored.tick(600_000);
    assert_eq!(ttls(&stored), [8, 98]);
    stored.pass_seconds(8);
    stored.entry.term += 1;
    stored.tick(0);
    assert_eq!(ttls(&stored), [9, 90]);
}

#[test]
fn many_leases_and_many_keys_end_over_several_ticks() {
    let mut stored = Stored::default();
    (1..20).for_each(|id| stored.grant(id, 1));
    (0..200).for_each(|key| stored.set(&key.to_string(), "", 1));
    stored.run(Op::LeaseRevoke(1)).unwrap();
    assert_ne!(stored.keys(), "");
    assert_eq!(
        stored.run(Op::Put(put("a", "", 1))),
        Err(EtcdError::LeaseNotFound)
    );
    stored.pass_seconds(5);
    assert_eq!((&*stored.keys(), stored.header().leases), ("", 0));
}

#[test]
fn a_put_replaces_the_ttl_and_leaves_no_lease_behind() {
    let mut stored = Stored::default();
    for (key, ttl) in [
        ("a", Some(1)),
        ("a", Some(3)),
        ("b", Some(1)),
        ("b", None),
        ("c", Some(1)),
    ] {
        let put = Operation::Put {
            key: key.into(),
            value: Bytes::new(),
            ttl,
        };
        stored.apply(Command::single(vec![], put).encode()).unwrap();
    }
    assert_eq!(stored.header().leases, 2);
    stored.pass_seconds(2);
    assert_eq!(stored.keys(), "ab");
    stored.pass_seconds(2);
    assert_eq!(
        (&*stored.keys(), stored.bytes_in(LEASES, DEADLINES)),
        ("b", 0)
    );
}
