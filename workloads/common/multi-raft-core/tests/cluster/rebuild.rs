//! Tests of a forced quorum, and of the cut of a damaged log.

use std::path::Path;
use std::time::Duration;

use quorate_multi_raft_core::*;
use quorate_store::{FileSystem, MapStore};
use quorate_wire::MemberState;

use crate::harness::*;

fn force(net: &mut Net, at: &str, survivors: &[&str]) -> Reply {
    let survivors = survivors.iter().map(|name| net.id(name)).collect();
    net.call(at, Request::ForceQuorum { survivors })
}

fn lose(net: &mut Net, names: &[&str]) {
    for name in names {
        net.crash(name);
    }
    net.run_for(Duration::from_secs(5));
    assert_eq!(net.leader(), None);
}

#[test]
fn a_survivor_serves_its_log_alone_and_takes_new_members() {
    let mut net = Net::group_of(3, |_| {});
    net.write_ok("a", None, "add x 1");
    net.caught_up("c");
    lose(&mut net, &["a", "b"]);
    net.restart("c");
    assert!(matches!(force(&mut net, "c", &["a"]), Reply::Refused(_)));
    for _ in 0..2 {
        assert_eq!(force(&mut net, "c", &["c"]), Reply::Done);
        assert_eq!(net.wait_leader(), "c");
    }
    net.write_ok("c", None, "add x 1");
    net.restart("c");
    net.wait_leader();
    net.add("d");
    net.join("d");
    assert_eq!((net.read("d", "x"), net.read("d", "rebuilds")), (2, 1));
}

#[test]
fn of_two_survivors_the_one_with_more_entries_leads() {
    let mut net = Net::group_of(5, |_| {});
    net.cut("d");
    net.write_ok("a", None, "add x 1");
    net.caught_up("e");
    lose(&mut net, &["a", "b", "c"]);
    net.heal();
    assert_eq!(force(&mut net, "d", &["d", "e"]), Reply::Done);
    net.run_for(Duration::from_secs(10));
    assert_eq!(net.leader(), None);
    assert_eq!(force(&mut net, "e", &["d", "e"]), Reply::Done);
    assert_eq!(net.wait_leader(), "e");
    net.caught_up("d");
    net.crash("e");
    net.run_for(Duration::from_secs(5));
    net.start("e");
    net.wait_leader();
    assert_eq!((net.read("d", "x"), net.read("d", "rebuilds")), (1, 1));
}

#[test]
fn a_cut_keeps_the_entries_before_the_damage_and_the_old_log() {
    let mut net = Net::group_of(1, |_| {});
    for key in ["before", "damaged", "after"] {
        net.write_ok("a", None, &format!("add {key} 1"));
    }
    let member_id = net.id("a");
    let cut = Request::CutLog { member_id };
    assert!(matches!(net.call("a", cut.clone()), Reply::Refused(_)));
    net.crash("a");
    // A crash may keep writes that were never flushed. Here only the log has them.
    net.members.get_mut("a").unwrap().store = MapStore::default();
    let disk = &net.members["a"].disk;
    let flipped = disk.list(Path::new("log")).unwrap().iter().any(|name| {
        let path = Path::new("log").join(name);
        let file = disk.open(&path).unwrap();
        let bytes = file.read_vec(0, file.len().unwrap() as usize).unwrap();
        let at = bytes.windows(7).position(|it| it == b"damaged");
        at.is_some_and(|at| disk.flip(&path, at as u64, 0))
    });
    assert!(flipped);
    net.start("a");
    net.restart("a");
    assert_eq!(net.state("a"), MemberState::Damaged);

    assert_eq!(net.call("a", cut), Reply::Done);
    for _ in 0..2 {
        assert_eq!(net.restart("a"), member_id);
        net.wait_leader();
        let values = ["before", "damaged", "after", "rebuilds"].map(|key| net.read("a", key));
        assert_eq!(values, [1, 0, 0, 1]);
    }
    assert!(
        net.members["a"]
            .disk
            .size(Path::new("log.damaged"))
            .unwrap()
            > 0
    );
}
