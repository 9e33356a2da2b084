//! A deletion that hides its key has the same result as one that writes every tombstone.

use super::harness::*;
use super::redis_client::pipeline;
use crate::api::Operation::Delete;
use crate::replica::{Delta, MAX_DELETED_BYTES};

/// How a deletion removes the rows of its key.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Deletion {
    Small,
    Hidden,
    /// The request has no memory for the tombstones of counters either.
    HiddenWithCounters,
}

const DELETIONS: [Deletion; 3] = [
    Deletion::Small,
    Deletion::Hidden,
    Deletion::HiddenWithCounters,
];

fn delete(member: &mut Member, deletion: Deletion) -> Vec<Delta> {
    member.replica.table.deleted_bytes = match deletion {
        Deletion::Small => 0,
        Deletion::Hidden => 2 * MAX_DELETED_BYTES,
        Deletion::HiddenWithCounters => 3 * MAX_DELETED_BYTES,
    };
    let before = member.replica.limit_counts().hidden_deletions;
    let deltas = member.try_run("k", Delete).unwrap().deltas;
    let is_hidden = member.replica.limit_counts().hidden_deletions > before;
    assert_eq!(is_hidden, deletion != Deletion::Small);
    member.flush();
    deltas
}

fn redis(member: &mut Member, commands: &str) -> Vec<Delta> {
    member.run_pipeline(&pipeline(commands)).1
}

/// Runs maintenance until the masks and tombstones are gone.
fn purge(a: &mut Member, b: &mut Member) {
    for _ in 0..8 {
        b.apply(&a.maintain(&a.version(), Some(&[a.actor(), b.actor()]), usize::MAX));
        b.prune();
    }
    assert_eq!((a.root(), a.replica.stats().tombstones), (b.root(), 0));
}

#[test]
fn a_counter_of_any_kind_and_depth_keeps_only_its_concurrent_increments() {
    for (command, read) in [
        ("hincrby k n {}", "hget k n"),
        ("hincrbyfloat k n {}", "hget k n"),
        ("zincrby k {} n", "zscore k n"),
    ] {
        for deletion in DELETIONS {
            let [mut a, mut b] = members();
            a.apply(&redis(&mut b, &command.replace("{}", "100")));
            let deleted = delete(&mut a, deletion);
            a.apply(&redis(&mut b, &command.replace("{}", "1")));
            b.apply(&deleted);
            let resets = a.replica.take_resets();
            assert_eq!(resets.is_empty(), deletion != Deletion::HiddenWithCounters);
            b.apply(&resets);
            assert_eq!([a.redis(read), b.redis(read)], ["1", "1"], "{deletion:?}");
            purge(&mut a, &mut b);
            assert_eq!([a.redis(read), b.redis(read)], ["1", "1"], "{deletion:?}");
        }
    }
    for deletion in DELETIONS {
        let [mut a, mut b] = members();
        a.apply([&b.write("k/map/n", increment(100))]);
        delete(&mut a, deletion);
        b.write("k/map/n", increment(1));
        assert_eq!(synced(&mut a, &mut b, "k"), "{map={n=1}}", "{deletion:?}");
    }
}

#[test]
fn a_replica_that_missed_an_increment_subtracts_no_more_and_the_deleter_no_less() {
    let [mut a, mut b, mut c] = members();
    let first = b.write("k/n", increment(100));
    a.apply([&first, &b.write("k/n", increment(10))]);
    c.apply([&first]);
    c.apply(&delete(&mut a, Deletion::HiddenWithCounters));
    let concurrent = b.write("k/n", increment(1));
    a.apply([&concurrent]);
    c.apply([&concurrent]);
    assert_eq!([a.show("k"), c.show("k")], ["{n=1}", "{n=11}"]);
    assert_eq!(synced(&mut a, &mut c, "k"), "{n=1}");
    assert_eq!(synced(&mut b, &mut c, "k"), "{n=1}");
}

#[test]
fn hidden_counters_get_their_tombstones_in_small_steps_that_a_restart_resumes() {
    const FIELDS: usize = 3000;
    let [mut a, mut b] = members();
    let field = |number: usize| format!("k/{number:x<200}");
    for number in 0..FIELDS {
        a.apply([&b.write(&field(number), increment(100))]);
    }
    let deleted = delete(&mut a, Deletion::HiddenWithCounters);
    assert!(deleted.iter().map(Delta::len).sum::<usize>() < 200);
    for number in 0..FIELDS {
        b.write(&field(number), increment(1));
    }
    b.apply(&deleted);
    let mut steps = 0;
    let mut has_more = true;
    while has_more {
        has_more = a.replica.reset_hidden_counters(0, a.now_ms).unwrap();
        let resets = a.replica.take_resets();
        assert!(resets.iter().map(Delta::len).sum::<usize>() < 300 << 10);
        b.apply(&resets);
        steps += 1;
        if steps == 1 {
            a.restart();
        }
    }
    assert!(steps > 2, "{steps}");
    assert!((0..FIELDS).all(|number| b.show(&field(number)) == "1"));
}

#[test]
fn a_write_that_the_deleter_lacks_survives_although_it_has_a_later_one() {
    for deletion in DELETIONS {
        let [mut a, mut b] = members();
        a.apply([&b.write("k/set", add("old"))]);
        let missed = b.write("k/set", add("missed"));
        a.apply([&b.write("k/set", add("later"))]);
        delete(&mut a, deletion);
        a.apply([&missed]);
        let value = synced(&mut a, &mut b, "k");
        assert_eq!(value, "{set=[missed]}", "{deletion:?}");
    }
}

#[test]
fn a_second_deletion_does_not_bring_back_what_the_first_one_hid() {
    for second in DELETIONS {
        let [mut a, mut b, mut c] = members();
        let (missed, later) = (b.write("k", add("missed")), b.write("k", add("later")));
        a.apply([&missed, &later]);
        c.apply([&later]);
        c.apply(&delete(&mut a, Deletion::Hidden));
        delete(&mut c, second);
        c.apply([&missed]);
        assert_eq!(synced(&mut a, &mut c, "k"), "absent", "{second:?}");
    }
}
