//! A leader with a degraded disk transfers leadership if a healthier member exists.

use std::time::Duration;

use quorate_group_core::*;

use crate::harness::*;

const MEMBERS: [&str; 3] = ["a", "b", "c"];

/// A group of three under constant write load, and its leader.
fn busy() -> (Net, String) {
    let mut net = Net::group_of(3, |_| {});
    write_for(&mut net, Duration::from_secs(2));
    let leader = net.wait_leader();
    (net, leader)
}

/// Writes to every member in turn without waiting for replies.
fn write_for(net: &mut Net, time: Duration) {
    let end = net.now + time;
    while net.now < end {
        for name in MEMBERS {
            let command = "add x 1".into();
            let session = None;
            net.ask(name, Request::Write(Write { session, command }));
            net.run_for(Duration::from_millis(15));
        }
    }
}

fn handovers(net: &mut Net) -> usize {
    let counts = MEMBERS.map(|name| net.running(name).handovers.len());
    counts.iter().sum()
}

/// Asserts that another member leads within `within`, serves writes and stays the leader.
#[track_caller]
fn another_leads(mut net: Net, old: &str, within: Duration) -> Net {
    write_for(&mut net, within);
    let new = net.wait_leader();
    assert_ne!(new, old);
    net.answer(&new, None, "add x 1");
    write_for(&mut net, Duration::from_secs(40));
    assert_eq!((net.wait_leader(), handovers(&mut net)), (new, 1));
    net
}

#[test]
fn a_leader_whose_disk_stands_still_hands_over_and_says_so() {
    for sick in [Sick::Frozen, Sick::FrozenState] {
        let (mut net, leader) = busy();
        net.sick.insert(leader.clone(), sick);
        let mut net = another_leads(net, &leader, Duration::from_secs(3));
        assert_eq!(net.groups(&leader).ailment(), Some(Ailment::Still));
        assert!(net.groups(&leader).is_left_behind() && !net.groups(&leader).ready());
        net.sick.clear();
        net.run_for(Duration::from_secs(2));
        assert_eq!(net.groups(&leader).ailment(), None);
        assert!(net.groups(&leader).ready() && !net.groups(&leader).is_left_behind());
    }
}

#[test]
fn who_holds_more_takes_over_though_the_third_needs_what_the_disk_that_stands_still_has() {
    let mut net = Net::group_of(3, |config| {
        config.compact_after_entries = 20;
        config.keep_entries = 5;
    });
    let leader = net.wait_leader();
    let third = MEMBERS.into_iter().find(|name| *name != leader).unwrap();
    net.cut(third);
    write_for(&mut net, Duration::from_secs(3));
    let start = net.groups(&leader).raft(GROUP).unwrap().log_start();
    assert!(start.index > net.applied(third));
    net.sick.insert(leader.clone(), Sick::Frozen);
    net.heal();
    write_for(&mut net, Duration::from_secs(4));
    let new = net.wait_leader();
    assert_ne!(new, leader);
    net.answer(&new, None, "add x 1");
}

#[test]
fn a_leader_whose_disk_is_full_hands_over_to_one_with_room() {
    let (mut net, leader) = busy();
    net.step(&leader, Input::ReadOnly(true));
    let mut net = another_leads(net, &leader, Duration::from_millis(300));
    assert!(net.groups(&leader).ready(), "it serves reads");
    net.answer(&leader, None, "add x 1");

    // With a second full disk, no quorum can write.
    let second = MEMBERS.into_iter().find(|name| *name != leader).unwrap();
    net.step(second, Input::ReadOnly(true));
    net.run_for(Duration::from_millis(300));
    for name in MEMBERS {
        let refused = net.write(name, None, "add x 1");
        assert_eq!(refused, Reply::Refused(Refused::ReadOnly), "{name}");
    }
}

#[test]
fn a_leader_whose_disk_is_slow_hands_over() {
    let (mut net, leader) = busy();
    net.sick.insert(leader.clone(), Sick::Slow);
    let net = another_leads(net, &leader, Duration::from_secs(13));
    assert_eq!(net.groups(&leader).ailment(), Some(Ailment::Slow));
    assert!(net.groups(&leader).ready());
}

#[test]
fn a_group_of_which_all_disks_are_alike_keeps_its_leader() {
    for sick in [Sick::Frozen, Sick::FrozenState, Sick::Slow] {
        let (mut net, leader) = busy();
        for name in MEMBERS {
            net.sick.insert(name.into(), sick);
        }
        write_for(&mut net, Duration::from_secs(40));
        assert_eq!((net.wait_leader(), handovers(&mut net)), (leader, 0));
    }
    let (mut net, leader) = busy();
    for name in MEMBERS {
        net.step(name, Input::ReadOnly(true));
    }
    write_for(&mut net, Duration::from_secs(40));
    assert!(
        handovers(&mut net) <= 1,
        "one may be full before the others"
    );
    assert!(net.leader().is_some(), "{leader} or another");
}

#[test]
fn an_idle_group_is_not_judged_by_its_silence() {
    let (mut net, leader) = busy();
    net.run_for(Duration::from_secs(2));
    net.sick.insert(leader.clone(), Sick::Frozen);
    net.run_for(Duration::from_secs(60));
    assert_eq!(net.groups(&leader).ailment(), None);
    assert_eq!((net.wait_leader(), handovers(&mut net)), (leader, 0));
}

#[test]
fn a_state_that_is_made_durable_and_then_goes_on_does_not_stand_still() {
    let mut net = Net::group_of(1, |_| {});
    net.sick.insert("a".into(), Sick::FrozenState);
    net.ask("a", Request::Snapshot);
    let command = "add x 1".into();
    let session = None;
    net.ask("a", Request::Write(Write { session, command }));
    net.run_for(Duration::from_millis(1500));
    net.run_task("a");
    assert_eq!(net.running("a").done.last(), Some(&TaskKind::Flush));
    net.run_for(Duration::from_millis(1500));
    assert_eq!(net.groups("a").ailment(), None);
    net.run_for(Duration::from_secs(1));
    assert_eq!(net.groups("a").ailment(), Some(Ailment::Still));
}

#[test]
fn two_bad_members_do_not_play_ball() {
    let (mut net, leader) = busy();
    let mut others = MEMBERS.into_iter().filter(|name| *name != leader);
    let (full, gone) = (others.next().unwrap(), others.next().unwrap());
    net.step(full, Input::ReadOnly(true));
    net.sick.insert(leader.clone(), Sick::FrozenState);
    net.cut(gone);
    write_for(&mut net, Duration::from_secs(100));
    assert!(handovers(&mut net) <= 1, "{}", handovers(&mut net));
}

#[test]
fn who_would_lead_badly_lets_others_stand_first() {
    let (mut net, leader) = busy();
    let mut others = MEMBERS.into_iter().filter(|name| *name != leader);
    let (full, well) = (others.next().unwrap(), others.next().unwrap());
    for _ in 0..5 {
        net.step(full, Input::ReadOnly(true));
        net.run_for(Duration::from_secs(1));
        let old = net.wait_leader();
        net.cut(&old);
        let new = net.wait_leader();
        assert_ne!(new, full);
        net.heal();
        net.run_for(Duration::from_secs(3));
    }
    // If no healthy member is left, a degraded one still becomes the leader.
    net.step(&leader, Input::ReadOnly(true));
    net.crash(well);
    net.wait_leader();
}
