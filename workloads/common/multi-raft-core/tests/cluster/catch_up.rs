//! Tests of the entries that a leader keeps on disk for a follower, and of the progress that both report.

use std::path::Path;
use std::time::Duration;

use quorate_multi_raft_core::*;
use quorate_store::FileSystem;

use crate::harness::*;
use crate::snapshots::{fill, installs, lagging, small};

const SNAPSHOTS: &str = "snapshots/0000000000000001";

fn stats(net: &Net) -> CatchUpStats {
    net.groups("a").catch_up_stats().clone()
}

fn aborts(net: &Net) -> Vec<(AbortReason, u64)> {
    stats(net).aborted.into_iter().collect()
}

fn offloaded_files(net: &Net) -> Vec<String> {
    let mut names = net.members["a"].disk.list(Path::new(SNAPSHOTS)).unwrap();
    names.retain(|name| name.ends_with(".entries"));
    names
}

fn activities(net: &Net, name: &str) -> Vec<String> {
    let work = net.groups(name).recovery().into_iter();
    work.map(|it| it.activity).collect()
}

/// `a` leads, and `c` needs a snapshot whose `step` does not end.
fn stalled_at(step: TaskKind) -> Net {
    let (mut net, _) = lagging();
    assert_eq!(net.wait_leader(), "a");
    net.stalled_task = Some(step);
    net.start("c");
    net.run_for(Duration::from_secs(3));
    net
}

/// `a` leads a store of this size, and `c` is down.
fn absent(store_bytes: u64) -> Net {
    let mut net = Net::group_of(3, |config| {
        small(config);
        config.min_store_bytes_to_hold = 1000;
    });
    assert_eq!(net.wait_leader(), "a");
    net.step("a", Input::StoreSize(store_bytes));
    net.caught_up("c");
    net.crash("c");
    net
}

fn assert_recovered(net: &mut Net, snapshots: usize) {
    net.caught_up("c");
    net.run_for(Duration::from_secs(1));
    assert_eq!(installs(net, "c"), snapshots);
    assert_eq!(dump(&net.members["a"].store), dump(&net.members["c"].store));
    assert_eq!(offloaded_files(net), [""; 0]);
    assert_eq!([activities(net, "a"), activities(net, "c")], [[""; 0]; 2]);
}

#[test]
fn an_install_that_advances_holds_any_amount_of_log_for_any_time() {
    let mut net = stalled_at(TaskKind::Install);
    for bytes in 1..=4 {
        fill(&mut net, "a", 200);
        let (group, task) = (GROUP, TaskKind::Install);
        net.step("c", Input::Progress { group, task, bytes });
        net.run_for(Duration::from_secs(60));
    }
    let log = net.running("a").log.as_ref().unwrap().log();
    assert!(log.segment() - log.first_segment() < 4, "the WAL is held");
    (net.stalled_task, net.lose) = (None, 5);
    net.until("the log is being read", |net| {
        stats(net).offloaded_entries_read > 400
    });
    net.lose = 0;
    assert_recovered(&mut net, 1);
    let stats = stats(&net);
    assert_eq!((stats.snapshots_started, stats.snapshots_sent), (1, 1));
    assert_eq!(aborts(&net), []);
}

#[test]
fn a_follower_without_progress_releases_the_log() {
    for step in [TaskKind::WritePart, TaskKind::Install] {
        let mut net = stalled_at(step);
        fill(&mut net, "a", 100);
        assert!(net.groups("a").offloaded_bytes() > 0);
        net.run_for(Duration::from_secs(150));
        assert_eq!(aborts(&net), [(AbortReason::Stalled, 1)], "{step:?}");
        assert_eq!(offloaded_files(&net), [""; 0]);
        net.stalled_task = None;
        net.caught_up("c");
    }
}

#[test]
fn a_paused_transfer_resumes_where_it_stopped() {
    let (mut net, _) = lagging();
    net.start("c");
    net.until("half is sent", |net| stats(net).snapshot_bytes_sent > 4000);
    let size = net.groups("c").recovery()[0].total.unwrap();
    net.cut("c");
    for _ in 0..5 {
        fill(&mut net, "a", 30);
        net.run_for(Duration::from_secs(20));
    }
    net.heal();
    assert_recovered(&mut net, 1);
    let stats = stats(&net);
    assert_eq!(stats.snapshots_started, 1);
    assert!(stats.snapshot_bytes_sent <= size + 600, "{stats:?}, {size}");
}

#[test]
fn an_absent_follower_gets_the_log_while_that_is_smaller_than_a_snapshot() {
    for (store_bytes, snapshots, expected) in [
        (1 << 20, 0, vec![]),
        (5000, 1, vec![(AbortReason::TooFarBehind, 1)]),
        (999, 1, vec![]),
    ] {
        let mut net = absent(store_bytes);
        fill(&mut net, "a", 200);
        net.start("c");
        assert_recovered(&mut net, snapshots);
        assert_eq!(aborts(&net), expected);
    }
}

#[test]
fn a_crashed_leader_gets_the_log_from_its_successor() {
    let mut net = absent(0);
    net.start("c");
    fill(&mut net, "a", 50);
    for name in ["b", "c"] {
        net.step(name, Input::StoreSize(1 << 20));
    }
    // These entries conflict with the successor's.
    net.cut("a");
    for _ in 0..40 {
        let (session, command) = (None, "add x 1".into());
        net.send_request("a", Request::Write(Write { session, command }));
    }
    let leader = net.wait_leader();
    fill(&mut net, &leader, 200);
    net.heal();
    net.caught_up("a");
    assert_eq!((installs(&mut net, "a"), net.read("a", "x")), (0, 0));
}

#[test]
fn a_full_disk_or_a_damaged_file_ends_the_hold() {
    for is_full in [true, false] {
        let mut net = absent(1 << 20);
        fill(&mut net, "a", 100);
        if is_full {
            net.step("a", Input::ReadOnly(true));
            net.step("a", Input::ReadOnly(false));
        } else {
            let file = Path::new(SNAPSHOTS).join(&offloaded_files(&net)[1]);
            let mut file = net.members["a"].disk.open(&file).unwrap();
            file.write_at(30, b"damage").unwrap();
        }
        net.start("c");
        assert_recovered(&mut net, 1);
        assert_eq!(aborts(&net), [(AbortReason::Disk, 1)]);
    }
}

#[test]
fn both_members_report_each_step_and_the_follower_is_not_ready() {
    for (step, leader, follower) in [
        (
            TaskKind::TakeSnapshot,
            &["writing a snapshot"][..],
            "catching up with the Raft log",
        ),
        (
            TaskKind::WritePart,
            &["sending a snapshot"],
            "receiving a snapshot",
        ),
        (TaskKind::Install, &[], "installing a snapshot"),
    ] {
        let net = stalled_at(step);
        assert_eq!(activities(&net, "a"), leader);
        assert_eq!(activities(&net, "c"), [follower]);
        assert!(!net.groups("c").ready());
    }
}
