//! Tests that a Raft leader with a slow, full or stalled disk transfers leadership if a healthier member exists.

use std::time::Duration;

use quorate_multi_raft_core::*;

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
            net.send_request(name, Request::Write(Write { session, command }));
            net.run_for(Duration::from_millis(15));
        }
    }
}

fn handovers(net: &mut Net) -> usize {
    let counts = MEMBERS.map(|name| net.running(name).transfers.len());
    counts.iter().sum()
}

/// Asserts that another member leads within `within`, serves writes and stays the leader.
#[track_caller]
fn assert_failover(mut net: Net, old: &str, within: Duration) -> Net {
    write_for(&mut net, within);
    let new = net.wait_leader();
    assert_ne!(new, old);
    net.write_ok(&new, None, "add x 1");
    write_for(&mut net, Duration::from_secs(40));
    assert_eq!((net.wait_leader(), handovers(&mut net)), (new, 1));
    net
}

#[test]
fn stalled_leader_transfers_and_reports_the_stall() {
    for fault in [DiskFault::Hang, DiskFault::StateHang] {
        let (mut net, leader) = busy();
        net.disk_faults.insert(leader.clone(), fault);
        let mut net = assert_failover(net, &leader, Duration::from_secs(3));
        assert_eq!(
            net.groups(&leader).degradation(),
            Some(Degradation::Stalled)
        );
        assert!(net.groups(&leader).is_left_behind() && !net.groups(&leader).ready());
        net.disk_faults.clear();
        net.run_for(Duration::from_secs(2));
        assert_eq!(net.groups(&leader).degradation(), None);
        assert!(net.groups(&leader).ready() && !net.groups(&leader).is_left_behind());
    }
}

#[test]
fn follower_takes_over_when_the_third_needs_a_snapshot_from_a_stalled_leader() {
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
    net.disk_faults.insert(leader.clone(), DiskFault::Hang);
    net.heal();
    write_for(&mut net, Duration::from_secs(4));
    let new = net.wait_leader();
    assert_ne!(new, leader);
    net.write_ok(&new, None, "add x 1");
}

#[test]
fn full_leader_transfers_to_a_member_with_space() {
    let (mut net, leader) = busy();
    net.step(&leader, Input::ReadOnly(true));
    let mut net = assert_failover(net, &leader, Duration::from_millis(300));
    assert!(net.groups(&leader).ready(), "it serves reads");
    net.write_ok(&leader, None, "add x 1");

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
fn slow_leader_transfers() {
    let (mut net, leader) = busy();
    net.disk_faults.insert(leader.clone(), DiskFault::Slow);
    let net = assert_failover(net, &leader, Duration::from_secs(13));
    assert_eq!(net.groups(&leader).degradation(), Some(Degradation::Slow));
    assert!(net.groups(&leader).ready());
}

#[test]
fn equally_degraded_group_keeps_its_leader() {
    for fault in [DiskFault::Hang, DiskFault::StateHang, DiskFault::Slow] {
        let (mut net, leader) = busy();
        for name in MEMBERS {
            net.disk_faults.insert(name.into(), fault);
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
fn idle_leader_is_not_stalled() {
    let (mut net, leader) = busy();
    net.run_for(Duration::from_secs(2));
    net.disk_faults.insert(leader.clone(), DiskFault::Hang);
    net.run_for(Duration::from_secs(60));
    assert_eq!(net.groups(&leader).degradation(), None);
    assert_eq!((net.wait_leader(), handovers(&mut net)), (leader, 0));
}

#[test]
fn completed_flush_counts_as_progress() {
    let mut net = Net::group_of(1, |_| {});
    net.disk_faults.insert("a".into(), DiskFault::StateHang);
    net.send_request("a", Request::Snapshot);
    let command = "add x 1".into();
    let session = None;
    net.send_request("a", Request::Write(Write { session, command }));
    net.run_for(Duration::from_millis(1500));
    net.run_task("a");
    assert_eq!(net.running("a").done.last(), Some(&TaskKind::Flush));
    net.run_for(Duration::from_millis(1500));
    assert_eq!(net.groups("a").degradation(), None);
    net.run_for(Duration::from_secs(1));
    assert_eq!(net.groups("a").degradation(), Some(Degradation::Stalled));
}

#[test]
fn leadership_does_not_bounce_between_degraded_members() {
    let (mut net, leader) = busy();
    let mut others = MEMBERS.into_iter().filter(|name| *name != leader);
    let (full, gone) = (others.next().unwrap(), others.next().unwrap());
    net.step(full, Input::ReadOnly(true));
    net.disk_faults.insert(leader.clone(), DiskFault::StateHang);
    net.cut(gone);
    write_for(&mut net, Duration::from_secs(100));
    assert!(handovers(&mut net) <= 1, "{}", handovers(&mut net));
}

#[test]
fn degraded_member_defers_its_campaign() {
    let (mut net, leader) = busy();
    let mut others = MEMBERS.into_iter().filter(|name| *name != leader);
    let (full, healthy) = (others.next().unwrap(), others.next().unwrap());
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
    net.crash(healthy);
    net.wait_leader();
}
