//! What a session observes on a replica, and how writes store and pass on their dependencies.

use super::harness::*;
use crate::api::Operation::Delete;
use crate::causal::{Dependencies, Dot};
use crate::replica::{Layout, Maintenance};

const CAUSE: Dot = Dot { actor: 7, seq: 3 };

fn session(dots: impl IntoIterator<Item = Dot>) -> Dependencies {
    let mut session = Dependencies::default();
    dots.into_iter().for_each(|dot| session.add(0, dot));
    session
}

fn observed(member: &mut Member, target: &str) -> Dependencies {
    member
        .execute(&command(target, [get(None)]), Some(&session([])))
        .unwrap()
        .observed
}

fn dot(member: &Member, seq: u64) -> Dot {
    Dot {
        actor: member.actor(),
        seq,
    }
}

#[test]
fn a_read_of_a_deleted_key_observes_the_delete() {
    let [mut a, mut b] = members();
    b.apply([&a.write("k", set("v"))]);
    b.write("k", Delete);
    assert_eq!(observed(&mut b, "k"), session([dot(&a, 1), dot(&b, 1)]));
    assert!(b.try_run("k", get(None)).unwrap().observed.is_empty());
}

#[test]
fn dependencies_travel_in_deltas_and_pages_and_outlive_an_overwrite() {
    let [mut a, mut b, mut c] = members();
    let executed = a
        .execute(&command("k/f", [set("v")]), Some(&session([CAUSE])))
        .unwrap();
    assert_eq!(executed.observed, session([dot(&a, 1)]));
    b.apply([&a.write("k/f", set("without a session"))]);
    c.pull(&mut a);
    for member in [&mut b, &mut c] {
        assert_eq!(observed(member, "k/f"), session([CAUSE, dot(&a, 2)]));
    }
}

#[test]
fn a_page_of_changes_has_the_dependencies_of_an_unchanged_head_row() {
    let [mut a, mut b] = members();
    b.apply([&a.write("k", add("x y"))]);
    a.execute(&command("k", [remove("x")]), Some(&session([CAUSE])))
        .unwrap();
    let ranges = [a.replica.command_range(&command("k", []))];
    let changes = a.replica.read_changes(0, &ranges, &b.version(), 1000);
    b.replica
        .merge_changes(0, &changes.unwrap().page, &a.version(), START_MS)
        .unwrap();
    assert_eq!(b.show("k"), "[y]");
    assert!(observed(&mut b, "k").iter().any(|(_, dot)| dot == CAUSE));
}

#[test]
fn a_page_that_starts_within_a_key_has_its_dependencies() {
    let [mut a, mut b] = members();
    a.write("k", add("x y"));
    let range = a.replica.command_range(&command("k", []));
    let (head, mut rest) = a.replica.read_page(0, &[range], 1).unwrap();
    b.replica
        .merge_page(0, &head, &a.version(), START_MS)
        .unwrap();
    a.execute(&command("k", [remove("x")]), Some(&session([CAUSE])))
        .unwrap();
    b.pull_range(&mut a, 0, rest.remove(0), 1);
    assert_eq!(observed(&mut b, "k"), session([CAUSE, dot(&a, 2)]));
}

#[test]
fn dependencies_are_not_hashed_and_are_stripped_when_another_partition_advances() {
    let layout = Layout {
        partition_bits: 1,
        leaf_bits: 1,
    };
    let (mut a, write) = (Member::new(layout), command("k", [set("v")]));
    let (partition, _) = layout.locate(&write, Default::default());
    let mut session = Dependencies::default();
    session.add(1 - partition, CAUSE);
    a.execute(&write, Some(&session)).unwrap();
    let (frontier, tree) = (
        a.replica.version(partition).clone(),
        a.replica.tree(partition).clone(),
    );
    for is_stable in [false, false, true] {
        let maintenance = Maintenance {
            frontier: &frontier,
            is_stable: &|_, _| is_stable,
            running_actors: None,
            deletes_expired: false,
            confirmed_ms: 0,
        };
        a.replica
            .maintain(partition, maintenance, 100, START_MS)
            .unwrap();
        assert_eq!(
            observed(&mut a, "k").iter().count(),
            if is_stable { 1 } else { 2 }
        );
    }
    assert_eq!(*a.replica.tree(partition), tree);
}
