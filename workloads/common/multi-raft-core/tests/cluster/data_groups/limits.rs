//! Limits that all groups share: log memory, WAL size and concurrent snapshots.

use std::path::Path;

use quorate_store::FileSystem;

use super::*;

#[test]
fn all_logs_share_one_memory_budget() {
    const BUDGET: u64 = 16 << 10;
    let mut net = cluster(21, |config| {
        sharded(config);
        config.max_log_bytes = BUDGET;
    });
    for write in 0..600 {
        net.group = 2 + write % 20;
        net.write_ok("a", None, "add k 1");
        let groups = net.groups("b");
        let held: u64 = groups
            .ids()
            .map(|id| groups.raft(id).unwrap().bytes_held())
            .sum();
        assert_eq!(held, groups.log_bytes());
        assert!(held < BUDGET + 1024, "{held}");
    }
    let flushes = net
        .running("b")
        .done
        .iter()
        .filter(|kind| **kind == TaskKind::Flush);
    assert!(flushes.count() < 20, "the groups share flushes");
    assert_eq!(net.installs("b"), 0);
}

#[test]
fn idle_destroyed_and_leaderless_groups_do_not_pin_the_wal() {
    let mut net = cluster(5, |config| {
        sharded(config);
        config.max_segments = 2;
    });
    net.remove(net.id("b"));
    net.crash("c");
    assert_eq!(net.write("a", None, "add k 7"), Reply::Unknown);
    net.group = 3;
    assert_eq!(
        net.call("a", Request::Destroy { removed_at: None }),
        Reply::Done
    );
    net.group = 4;
    for _ in 0..300 {
        net.write_ok("a", None, &format!("add {} 1", "k".repeat(1000)));
    }
    let bytes = net.running("a").log.as_ref().unwrap().bytes();
    assert!(bytes <= 4 * (16 << 10), "{bytes}");
    net.restart("a");
    net.start("c");
    net.group = 2;
    assert_eq!(net.wait_leader(), "a");
    assert_eq!(net.read("a", "k"), 7, "the uncommitted entry was kept");
}

#[test]
fn snapshots_are_sent_two_at_a_time_and_leave_no_files() {
    let mut net = cluster(9, |config| {
        sharded(config);
        (config.max_log_bytes, config.chunk_bytes) = (0, 100);
    });
    net.crash("c");
    for group in 2..=9 {
        net.group = group;
        net.write_ok("a", None, "fill k 4000");
    }
    net.run_for(SECOND * 2);
    net.start("c");
    let files = |net: &Net| -> usize {
        let list = |group| {
            net.members["a"]
                .disk
                .list(Path::new(&format!("snapshots/{group:016x}")))
                .unwrap()
                .len()
        };
        (2..=9).map(list).sum()
    };
    let mut most = 0;
    for _ in 0..1000 {
        net.advance();
        most = most.max(files(&net));
    }
    assert_eq!((most, files(&net), net.installs("c")), (2, 0, 8));
}

#[test]
fn a_snapshot_outlasts_a_pause_of_its_receiver_but_not_a_long_silence() {
    let mut net = cluster(3, |config| {
        sharded(config);
        (config.max_log_bytes, config.chunk_bytes) = (0, 100);
    });
    net.crash("c");
    net.group = 2;
    net.write_ok("a", None, "fill k 40000");
    net.run_for(SECOND * 2);
    net.start("c");
    let has_file = |net: &Net| {
        let files = net.members["a"]
            .disk
            .list(Path::new("snapshots/0000000000000002"));
        files.is_ok_and(|files| !files.is_empty())
    };
    net.until("the snapshot is taken", has_file);
    net.crash("c");
    net.run_for(SECOND * 10);
    assert!(has_file(&net));
    net.run_for(SECOND * 8);
    assert!(!has_file(&net));
}
