//! Creation, moves and destruction of replicas.

use quorate_raft::{Body, Message};
use quorate_wire::MemberState;

use super::*;
use crate::harness::DiskFault;

#[test]
fn a_split_needs_no_election_timeout_or_snapshot_and_survives_power_loss() {
    let mut net = cluster(2, sharded);
    net.write_ok("a", None, "add k 5");
    net.disk_faults.insert("c".into(), DiskFault::StateHang);
    net.write_ok("a", None, "split k 3");
    net.group = 3;
    net.run_for(SECOND / 10);
    assert_eq!(net.write_ok("a", None, "add k 1"), "6");
    assert_eq!(
        net.call("c", Request::Read),
        Reply::Refused(Refused::NoGroup(3))
    );
    net.disk_faults.clear();
    net.caught_up("c");
    assert!(!net.running("a").done.contains(&TaskKind::TakeSnapshot));
    for name in ABC {
        net.restart(name);
    }
    for (group, value) in [(2, 0), (3, 6)] {
        net.group = group;
        let leader = net.wait_leader();
        assert_eq!(net.read(&leader, "k"), value);
    }
}

#[test]
fn a_member_that_skips_the_split_still_votes_and_gets_a_snapshot() {
    let mut net = cluster(2, |config| {
        sharded(config);
        config.max_log_bytes = 0;
    });
    net.crash("c");
    net.write_ok("a", None, "add k 5");
    net.write_ok("a", None, "split k 3");
    net.run_for(SECOND * 3);
    net.crash("a");
    net.start("c");
    net.group = 3;
    assert_eq!(net.wait_leader(), "b");
    assert_eq!(net.read("c", "k"), 5);
    assert!(net.installs("c") > 0);
}

#[test]
fn a_replayed_creation_overwrites_no_later_state() {
    let mut net = cluster(3, sharded);
    net.write_ok("a", None, "add k 5");
    net.add("d");
    net.join("d");
    assert_eq!(net.state("d"), MemberState::Empty);
    net.group = GROUP;
    let member_id = net.id("d");
    assert!(matches!(
        net.call("d", Request::Bootstrap { member_id }),
        Reply::Refused(Refused::Bootstrap(_))
    ));
    net.join("d");
    net.group = 2;
    assert_eq!(net.write_ok("d", None, "add k 1"), "6");
    assert_eq!(net.read("d", "k"), 6);
    net.group = 3;
    net.until("a group that never had this member", |net| {
        net.is_destroyed("d")
    });
}

#[test]
fn a_replica_leaves_and_returns_and_ignores_its_earlier_removal() {
    let mut net = cluster(2, sharded);
    net.write_ok("a", None, "add k 5");
    net.remove(net.id("c"));
    let at = net.groups("a").raft(2).unwrap().last();
    net.until("destruction", |net| net.is_destroyed("c"));
    assert!(net.groups("c").ready());
    assert!(!net.groups("a").is_removed(net.id("c")));
    net.restart("c");
    net.join("c");
    net.inject("a", "c", PeerBody::ReplicaRemoved { at });
    let destroy = Request::Destroy {
        removed_at: Some(at.index),
    };
    assert!(matches!(net.call("c", destroy), Reply::Refused(_)));
    net.restart("c");
    net.crash("a");
    let leader = net.wait_leader();
    assert_eq!(net.write_ok(&leader, None, "add k 1"), "6");
}

#[test]
fn a_destroyed_replica_keeps_its_term_and_grants_no_vote() {
    let mut net = cluster(2, sharded);
    let term = net.replica("c").unwrap().term;
    net.remove(net.id("c"));
    net.run_for(SECOND);
    net.restart("c");
    let append = Body::Append {
        prev_index: 0,
        prev_term: 0,
        entries: vec![],
        commit: 0,
        read_round: 0,
        acknowledged: 0,
    };
    let vote = Body::RequestVote {
        pre: false,
        last_index: 1,
        last_term: 1,
        transfer: true,
    };
    for (term, body) in [(1, append), (term + 1, vote)] {
        net.inject("b", "c", PeerBody::Raft(Message { term, body }));
    }
    assert_eq!(net.groups("c").raft(2).unwrap().term(), term);
}

#[test]
fn a_voter_and_a_learner_that_missed_their_removal_find_out() {
    let mut net = cluster(2, sharded);
    net.add("d");
    net.add_learner("d");
    net.run_for(SECOND * 2);
    for name in ["c", "d"] {
        assert!(net.groups(name).is_quiescent(2));
        net.cut(name);
    }
    net.remove(net.id("c"));
    net.remove(net.id("d"));
    net.run_for(SECOND / 10);
    net.heal();
    net.until("destruction", |net| {
        net.is_destroyed("c") && net.is_destroyed("d")
    });
}

#[test]
fn a_deleted_group_disappears_from_a_member_that_was_down() {
    let mut net = cluster(2, sharded);
    net.crash("c");
    let delete = Request::Destroy { removed_at: None };
    assert_eq!(net.call("b", delete.clone()), Reply::Done);
    net.run_for(SECOND);
    for name in ABC {
        net.restart(name);
    }
    net.until("destruction", |net| {
        ABC.iter().all(|name| net.is_destroyed(name))
    });
    net.group = GROUP;
    assert!(matches!(net.call("a", delete), Reply::Refused(_)));
}

#[test]
fn removal_from_the_metadata_group_retires_the_member() {
    let mut net = cluster(2, sharded);
    net.group = GROUP;
    net.remove(net.id("c"));
    net.until("the removal", |net| net.state("c") == MemberState::Removed);
    assert!(net.running("c").replicas.is_empty());
}
