//! When a member joins the ring, and when it may exit.

use std::time::Duration;

use super::membership::Membership;
use super::{Command, LossTracker, ProcessId, Ring};

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

fn id(name: &str) -> ProcessId {
    ProcessId {
        name: name.into(),
        incarnation: 1,
    }
}

/// Member `a` reads a ring with one member for each letter. Returns its next command.
fn read(member: &mut Membership, version: u64, names: &str, at: u64) -> Option<Command> {
    let ring = Ring {
        version,
        members: names.chars().map(|name| (name.to_string(), 1)).collect(),
    };
    member.on_ring(
        ring.clone(),
        Some(ms(at)),
        &mut LossTracker::new(id("a")),
        ms(at),
    );
    member.next_command(&ring, ms(at))
}

/// Completes the only queued handover. Returns whether to read the ring at once.
fn hand_over(member: &mut Membership) -> bool {
    let change = member.next_change().unwrap();
    assert!(member.next_change().is_none());
    member.on_handover_done(&change)
}

/// Member `a`, which joined `b` at time 0.
fn joined() -> Membership {
    let mut member = Membership::new(id("a"), false, ms(0));
    assert!(matches!(
        read(&mut member, 1, "b", 0),
        Some(Command::Join { replaces: None, .. })
    ));
    assert!(hand_over(&mut member));
    for _ in 0..2 {
        assert_eq!(read(&mut member, 2, "ab", 0), None);
    }
    assert!(!hand_over(&mut member) && !member.has_joined());
    assert!(!member.on_ring_ack(id("b"), 2, ms(0)) && member.has_joined());
    member
}

#[test]
fn a_new_member_of_a_ring_that_has_lost_members_observes_it_first() {
    let mut member = Membership::new(id("a"), false, ms(0));
    assert_eq!(
        [0, 1579, 1580].map(|at| read(&mut member, 9, "b", at).is_some()),
        [false, false, true]
    );
}

#[test]
fn a_ring_is_stable_from_shortly_after_its_change_until_the_lease_ends() {
    let mut member = joined();
    assert_eq!(
        [49, 50, 1499, 1500].map(|at| member.stable_version(ms(at))),
        [None, Some(2), Some(2), None]
    );
    assert!(
        member.on_ring_ack(id("b"), 3, ms(0)),
        "a newer ring is read at once"
    );
}

#[test]
fn a_removed_member_rejoins_or_exits_only_after_its_handover() {
    for is_leaving in [false, true] {
        let mut member = joined();
        if is_leaving {
            member.leave();
        }
        assert_eq!(
            read(&mut member, 2, "ab", 0),
            is_leaving.then(|| Command::Leave(id("a")))
        );
        assert_eq!(
            (read(&mut member, 3, "b", 0), member.has_left()),
            (None, false)
        );
        hand_over(&mut member);
        assert_eq!(
            (read(&mut member, 3, "b", 0).is_some(), member.has_left()),
            (!is_leaving, is_leaving)
        );
    }
}

#[test]
fn the_last_member_exits_without_leaving_the_ring() {
    let mut member = joined();
    member.leave();
    assert_eq!(
        (read(&mut member, 3, "a", 0), member.has_left()),
        (None, true)
    );
}

#[test]
fn a_stopping_member_that_cannot_read_the_ring_waits_longer_if_its_turn_may_come() {
    for (names, last_read, exits_at) in [("abc", 0, 2180), ("abc", 5000, 6001), ("b", 0, 1001)] {
        for (is_leaving, has_handed_over) in [(true, true), (true, false), (false, true)] {
            let mut member = joined();
            for at in [0, last_read] {
                read(&mut member, 3, names, at);
            }
            if is_leaving {
                member.leave();
            }
            if has_handed_over {
                hand_over(&mut member);
            }
            for (at, expected) in [
                (exits_at - 1, false),
                (exits_at, is_leaving && has_handed_over),
            ] {
                member.on_read_failed(ms(at));
                assert_eq!(member.has_left(), expected, "{names} at {at}");
            }
        }
    }
}

#[test]
fn the_member_count_never_shrinks_and_takes_estimates_only_before_the_join() {
    for (mut member, peak) in [(Membership::new(id("a"), false, ms(0)), 5), (joined(), 2)] {
        member.on_member_count(5);
        read(&mut member, 3, "a", 0);
        read(&mut member, 2, "abcdef", 0);
        assert_eq!(member.peak_members(), peak);
    }
}
