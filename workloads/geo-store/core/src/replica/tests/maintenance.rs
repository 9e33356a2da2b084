//! Background maintenance of a replica: pruning, folding, expiry, unused markers, and its cost when idle.

use super::harness::*;
use crate::api::Operation::{Delete, Expire};
use crate::causal::VersionVector;

fn rows_after_cleaning(member: &mut Member) -> u64 {
    while !member.clean().is_empty() {}
    member.replica.stats().rows
}

#[test]
fn a_tombstone_stays_until_its_removal_is_stable() {
    let [mut a] = members();
    a.write("k", set("v"));
    let before_delete = a.version();
    a.write("k", Delete);
    a.maintain(&before_delete, None, 100);
    assert_eq!(a.replica.stats().tombstones, 1);
    a.prune();
    assert_eq!((a.replica.stats(), a.root()), Default::default());
}

#[test]
fn nothing_is_read_while_nothing_can_be_done() {
    let [mut a] = members();
    a.write("plain", set("v"));
    a.write("expiring", set("v"));
    a.write("expiring", Expire(Some(START_MS + 10)));
    let (stalled, running) = (a.version(), [a.actor()]);
    a.write("plain", Delete);
    a.maintain(&stalled, Some(&running), 100);
    a.store.take_counts();
    a.maintain(&stalled, Some(&running), 100);
    assert_eq!(a.store.take_counts(), [0; 3], "the frontier is stalled");
    a.clean();
    a.write("new", set("v"));
    a.store.take_counts();
    a.clean();
    assert_eq!(a.store.take_counts(), [0; 3], "there is no garbage");
}

#[test]
fn a_call_is_bounded_and_the_next_one_continues() {
    let [mut a] = members();
    a.run("k", add_many(1000));
    a.run("k", Delete);
    for left in (0..=10).rev() {
        a.maintain(&a.version(), None, 100);
        assert_eq!(
            a.replica.stats().rows,
            (left * 100 + 1u64).saturating_sub(100)
        );
    }
}

#[test]
fn only_the_chosen_replica_deletes_expired_keys_and_idempotency_keys() {
    let [mut a, mut b] = members();
    a.write("k", add("x y"));
    a.write("k", Expire(Some(START_MS + 10)));
    a.write("n", increment_once(1, "id"));
    a.restart();
    sync(&mut a, &mut b);
    assert_eq!(rows_after_cleaning(&mut a), 5);
    a.now_ms += 10;
    a.prune();
    b.apply(&a.clean());
    assert_eq!(
        b.show("k"),
        "absent",
        "although it has not expired by this clock"
    );
    assert_eq!(rows_after_cleaning(&mut a), 2);
    a.now_ms += IDEMPOTENCY_WINDOW_MS;
    assert_eq!((rows_after_cleaning(&mut a), a.show("n")), (1, "1".into()));
}

#[test]
fn emptied_collections_and_orphaned_expiries_leave_no_rows() {
    let [mut a, mut b] = members();
    a.write("map/inner/set", add("x"));
    a.write("map/inner/set", remove("x"));
    a.write("k", set("v"));
    sync(&mut a, &mut b);
    a.write("k", Delete);
    b.write("k", Expire(Some(START_MS + 1_000_000)));
    sync(&mut a, &mut b);
    assert_eq!(rows_after_cleaning(&mut a), 0);
}

#[test]
fn restarts_do_not_grow_a_counter_or_a_set() {
    let [mut a] = members();
    let mut sizes = Vec::new();
    for _ in 0..60 {
        a.write("n", increment(1));
        a.replica
            .execute(&command("s", [add("x")]), None, &|_, _| true, START_MS)
            .unwrap();
        a.restart();
        rows_after_cleaning(&mut a);
        sizes.push(a.replica.stats().stored_bytes);
    }
    assert_eq!((a.show("n"), a.show("s")), ("60".into(), "[x]".into()));
    assert_eq!(sizes[20..40].iter().max(), sizes[40..].iter().max());
}

#[test]
fn only_stable_entries_of_stopped_actors_are_folded_and_only_once() {
    let [mut a, mut b] = members();
    a.write("n", increment(1));
    b.write("n", increment(2));
    sync(&mut a, &mut b);
    a.restart();
    let (running, frontier) = ([a.actor(), b.actor()], a.version());
    assert_eq!(a.maintain(&frontier, Some(&running), 100).len(), 0);
    assert_eq!(
        a.maintain(&VersionVector::default(), Some(&running[..1]), 100)
            .len(),
        0
    );
    assert_eq!(a.clean().len(), 1);
    assert_eq!((a.clean().len(), a.show("n")), (0, "3".into()));
}

#[test]
fn a_disk_that_missed_a_pruned_fold_counts_no_total_twice() {
    let [mut a, mut restored] = members();
    for by in [1, 2] {
        restored.apply([&a.write("n", increment(by))]);
        a.restart();
    }
    assert_eq!(a.clean().len(), 1);
    restored.apply([&a.write("n", increment(4))]);
    a.restart();
    let second_fold = a.clean();
    assert_eq!(second_fold.len(), 1);
    a.prune();
    restored.apply(&second_fold);
    assert_eq!(restored.show("n"), "7");

    let ranges = [a.replica.command_range(&command("n", []))];
    let changes = a
        .replica
        .read_changes(0, &ranges, &restored.version(), 1000);
    restored
        .replica
        .merge_changes(0, &changes.unwrap().page, &a.version(), START_MS)
        .unwrap();
    assert_eq!(restored.show("n"), "7");
}

#[test]
fn a_delete_that_is_concurrent_with_a_fold_removes_the_folded_sum() {
    let [mut a, mut b] = members();
    for by in [1, 2, 4] {
        a.write("n", increment(by));
        a.restart();
    }
    sync(&mut a, &mut b);
    assert_eq!(a.clean().len(), 1);
    a.write("n", increment(8));
    b.write("n", Delete);
    assert_eq!(synced(&mut a, &mut b, "n"), "8");
}
