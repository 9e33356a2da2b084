//! Expiry with concurrent writes: which ones expire with the key, and which ones cancel the expiry.

use super::harness::*;
use crate::api::Operation::{Delete, Expire};
use crate::api::{Operation, Outcome};

const EXPIRES_AT_MS: u64 = START_MS + 2000;
const LATER_MS: u64 = START_MS + 3_600_000;

/// The key's value after its expiry time. It must be the same before and after maintenance.
fn after_expiry(a: &mut Member, b: &mut Member) -> String {
    (a.now_ms, b.now_ms) = (EXPIRES_AT_MS, EXPIRES_AT_MS);
    let value = synced(a, b, "k");
    while !a.clean().is_empty() {}
    assert_eq!(synced(a, b, "k"), value);
    assert_eq!(a.replica.stats().rows == 0, value == "absent");
    value
}

#[test]
fn a_set_with_an_expiry_does_not_delete_a_concurrent_set() {
    let [mut a, mut b] = members();
    let with_expiry = [Delete, set("a"), Expire(Some(EXPIRES_AT_MS))];
    a.execute(&command("k", with_expiry), None).unwrap();
    b.now_ms += 1;
    b.execute(&command("k", [Delete, set("b")]), None).unwrap();
    assert_eq!(after_expiry(&mut a, &mut b), "b");
}

#[test]
fn a_write_after_the_expiry_time_cancels_an_expiry_that_it_has_not_observed() {
    for has_observed in [false, true] {
        for (target, first, second, kept) in [
            ("k", set("a"), set("b"), "b"),
            ("k", increment(1), increment(2), "3"),
            ("k", increment(1), increment_once(2, "id"), "3"),
            ("k", add("x"), add("y"), "[x y]"),
            ("k/f", add("x"), add("y"), "{f=[x y]}"),
        ] {
            let [mut a, mut b] = members();
            b.apply([&a.write(target, first)]);
            let expire = a.write("k", Expire(Some(EXPIRES_AT_MS)));
            b.apply(has_observed.then_some(&expire));
            b.now_ms = EXPIRES_AT_MS - u64::from(has_observed);
            b.write(target, second);
            let expected = if has_observed { "absent" } else { kept };
            assert_eq!(after_expiry(&mut a, &mut b), expected);
        }
    }
}

/// Rate limiters rely on this: only the client whose `INCR` returns 1 sends `EXPIRE`.
#[test]
fn a_concurrent_write_before_the_expiry_time_expires_with_the_key() {
    for (target, write) in [("k", increment(1)), ("k", add("x")), ("k/f", set("v"))] {
        let [mut a, mut b] = members();
        b.apply([&a.write(target, write.clone())]);
        a.write("k", Expire(Some(EXPIRES_AT_MS)));
        b.now_ms = EXPIRES_AT_MS - 1;
        b.write(target, write);
        assert_eq!(after_expiry(&mut a, &mut b), "absent");
    }
}

#[test]
fn concurrent_increments_keep_a_known_expiry_through_a_fold() {
    let [mut a, mut b] = members();
    a.write("k", increment(1));
    a.write("k", Expire(Some(EXPIRES_AT_MS)));
    sync(&mut a, &mut b);
    a.write("k", increment(2));
    b.write("k", increment(4));
    assert_eq!(synced(&mut a, &mut b, "k"), "7");
    a.restart();
    assert_eq!(a.clean().len(), 1);
    assert_eq!(after_expiry(&mut a, &mut b), "absent");
}

#[test]
fn a_fold_does_not_restore_a_cancelled_expiry() {
    // Either member's entry can be the carrier.
    for is_swapped in [false, true] {
        let [mut a, mut b] = members();
        if is_swapped {
            std::mem::swap(&mut a, &mut b);
        }
        a.write("k", increment(1));
        a.write("k", Expire(Some(EXPIRES_AT_MS)));
        b.now_ms = EXPIRES_AT_MS;
        b.write("k", increment(2));
        sync(&mut a, &mut b);
        a.restart();
        assert_eq!(a.clean().len(), 1);
        assert_eq!(after_expiry(&mut a, &mut b), "3");
    }
}

#[test]
fn a_cancelled_expiry_stays_cancelled_until_it_is_set_again() {
    for (last, expected) in [(increment(4), "7"), (Expire(Some(EXPIRES_AT_MS)), "absent")] {
        let [mut a, mut b] = members();
        a.write("k", increment(1));
        a.write("k", Expire(Some(EXPIRES_AT_MS)));
        b.now_ms = EXPIRES_AT_MS;
        b.write("k", increment(2));
        sync(&mut a, &mut b);
        b.write("k", last);
        assert_eq!(after_expiry(&mut a, &mut b), expected);
    }
}

#[test]
fn a_renewal_covers_updates_that_arrive_after_the_expiry() {
    let [mut a, mut b, mut c] = members();
    c.now_ms = EXPIRES_AT_MS;
    a.apply([&c.write("k", increment(1))]);
    let increment_of_a = a.write("k", increment(2));
    b.apply([&increment_of_a, &a.write("k", Expire(Some(EXPIRES_AT_MS)))]);
    b.write("k", increment(4));
    assert_eq!(after_expiry(&mut a, &mut b), "absent");
}

#[test]
fn a_write_of_several_deltas_keeps_the_expiry() {
    let [mut a, mut b] = members();
    a.write("k", add("x"));
    a.write("k", Expire(Some(EXPIRES_AT_MS)));
    let deltas = a.try_run("k", add_many(20_000)).unwrap().deltas;
    assert!(deltas.len() > 1);
    b.apply(&deltas);
    (a.now_ms, b.now_ms) = (EXPIRES_AT_MS, EXPIRES_AT_MS);
    assert!(a.item("k", None).is_none() && b.item("k", None).is_none());
}

/// Two replicas of a key that expires at this time.
fn expiring(target: &str, write: Operation, at_ms: u64) -> [Member; 2] {
    let [mut a, mut b] = members();
    b.apply([&a.write(target, write), &a.write("k", Expire(Some(at_ms)))]);
    [a, b]
}

#[test]
fn a_concurrent_write_does_not_undo_a_shortened_expiry() {
    for written_ms in [START_MS, EXPIRES_AT_MS] {
        for (target, write) in [("k/f", set("v")), ("k", set("v")), ("k", increment(1))] {
            let [mut a, mut b] = expiring(target, write.clone(), LATER_MS);
            a.write("k", Expire(Some(EXPIRES_AT_MS)));
            b.now_ms = written_ms;
            b.write(target, write);
            assert_eq!(after_expiry(&mut a, &mut b), "absent");
        }
    }
}

#[test]
fn a_concurrent_write_does_not_pass_the_old_expiry_to_a_new_key() {
    let [mut a, mut b] = expiring("k", add("a"), EXPIRES_AT_MS);
    a.write("k", Delete);
    a.write("k", add("keep"));
    b.write("k", add("b"));
    assert_eq!(after_expiry(&mut a, &mut b), "[b keep]");
}

#[test]
fn a_write_to_an_expired_key_keeps_what_another_replica_has_renewed() {
    for (is_renewed, is_own) in [(false, false), (false, true), (true, false), (true, true)] {
        for ((old_target, old), (target, write), alone, merged) in [
            (("k", add("x")), ("k", remove("y")), "absent", "[x]"),
            (
                ("k", add("x")),
                ("k", Expire(Some(LATER_MS))),
                "absent",
                "[x]",
            ),
            (("k/f", set("1")), ("k/g", Delete), "absent", "{f=1}"),
            (("k", add("x")), ("k", add("y")), "[y]", "[x y]"),
            (("k/f", set("1")), ("k/g", set("2")), "{g=2}", "{f=1 g=2}"),
            (("k", increment(5)), ("k", increment(1)), "1", "6"),
            (("k", set("5")), ("k", increment(1)), "1", "6"),
            (
                ("k/f", increment(5)),
                ("k/f", increment(1)),
                "{f=1}",
                "{f=6}",
            ),
            (("k", add("x")), ("k", increment(1)), "1", "[x]"),
            (("k", add("x")), ("k", Delete), "absent", "absent"),
        ] {
            let [mut a, mut b] = expiring(old_target, old, EXPIRES_AT_MS);
            if is_own {
                std::mem::swap(&mut a, &mut b);
            }
            if is_renewed {
                a.write("k", Expire(Some(LATER_MS)));
            }
            b.now_ms = EXPIRES_AT_MS;
            b.run(target, write);
            b.restart();
            assert_eq!(b.show("k"), alone);
            assert_eq!(
                after_expiry(&mut a, &mut b),
                if is_renewed { merged } else { alone }
            );
        }
    }
}

#[test]
fn a_late_increment_does_not_carry_an_expired_count_into_the_next_window() {
    let [mut a, mut b] = expiring("k", increment(100), EXPIRES_AT_MS);
    a.write("k", increment(10));
    b.now_ms = EXPIRES_AT_MS;
    b.write("k", increment(1));
    b.write("k", Expire(Some(LATER_MS)));
    assert_eq!(after_expiry(&mut a, &mut b), "1");
}

#[test]
fn a_counter_that_expires_again_and_again_stays_small_without_maintenance() {
    let [mut a] = members();
    for _ in 0..500 {
        assert_eq!(a.run("k", increment(1)), Outcome::Counter(1));
        a.write("k", Expire(Some(a.now_ms + 10)));
        assert_eq!(a.run("k", increment(1)), Outcome::Counter(2));
        a.now_ms += 10;
    }
    assert!(a.replica.stats().stored_bytes < 1500);
}

#[test]
fn a_write_keeps_an_expiry_that_has_overtaken_the_contents() {
    for write in [remove("y"), add("y")] {
        let [mut a, mut b] = members();
        a.write("k", add("x"));
        b.apply([&a.write("k", Expire(Some(EXPIRES_AT_MS)))]);
        b.run("k", write);
        assert_eq!(after_expiry(&mut a, &mut b), "absent");
    }
}
