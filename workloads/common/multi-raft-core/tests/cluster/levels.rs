//! Tests of feature levels (like Kafka's `metadata.version`) in a mixed-version Raft group. No entry is logged that a member
//! cannot apply, and a downgrade is possible until the level is raised.

use std::sync::Arc;

use bytes::Bytes;
use quorate_multi_raft_core::*;
use quorate_store::Disk;

use crate::harness::*;

/// The configuration of the old build; `new` is that of the next.
fn old(_: &mut Config) {}

fn new(config: &mut Config) {
    config.feature_level = 2;
}

/// The build after `new`. Its minimum level is 2.
fn newest(config: &mut Config) {
    config.feature_level = 3;
}

/// A write that requires feature level `level`.
fn new_write(level: u32) -> Request {
    let command = Bytes::from_static(b"add x 1");
    let write = Write {
        session: None,
        command,
    };
    Request::VersionedWrite { level, write }
}

/// Restarts the member with another build.
fn install(net: &mut Net, name: &str, build: fn(&mut Config)) {
    net.configure = build;
    net.restart(name);
    net.until("a leader, and the member to catch up", |net| {
        let leader = net.leader();
        leader.is_some_and(|leader| net.applied(name) >= net.applied(&leader))
    });
}

fn is_refused(reply: &Reply) -> bool {
    matches!(reply, Reply::Refused(_))
}

#[test]
fn newer_leader_refuses_commands_above_the_group_level() {
    let mut net = Net::group_of(3, old);
    for name in ["a", "b"] {
        install(&mut net, name, new);
    }
    let to = Some(net.id("a"));
    let leader = net.wait_leader();
    if leader != "a" {
        assert_eq!(
            net.call(&leader, Request::Transfer { to }),
            Reply::Transferred(true)
        );
    }
    net.until("the new build to lead", |net| {
        net.leader().as_deref() == Some("a")
    });
    let refused = Refused::TooNew {
        needed: 2,
        level: 1,
    };
    assert_eq!(net.call("a", new_write(2)), Reply::Refused(refused));
    assert!(is_refused(&net.call("b", new_write(2))));
    assert_eq!(net.write_ok("a", None, "add x 1"), "1");

    // A member can be downgraded and upgraded again until the level is raised.
    install(&mut net, "b", old);
    assert_eq!(net.write_ok("b", None, "add x 1"), "2");
    for name in ["b", "c"] {
        install(&mut net, name, new);
    }
    let leader = net.wait_leader();
    let beyond = Refused::TooNew {
        needed: 3,
        level: 2,
    };
    assert_eq!(
        net.call(&leader, Request::RaiseLevel { level: 3 }),
        Reply::Refused(beyond)
    );
    let raised = net.call(&leader, Request::RaiseLevel { level: 2 });
    assert!(matches!(raised, Reply::Outcome { .. }), "{raised:?}");
    assert!(matches!(
        net.call(&leader, new_write(2)),
        Reply::Outcome { .. }
    ));
    net.until("all members to learn the feature level", |net| {
        let status = |name: &str| net.groups(name).status(GROUP);
        ["a", "b", "c"]
            .into_iter()
            .all(|name| status(name).is_some_and(|status| status.level == 2))
    });

    // Now an older build refuses to start, says why, and leaves the disk unchanged.
    assert_eq!(net.call("c", Request::Snapshot), Reply::Done);
    net.crash("c");
    let member = &net.members["c"];
    let disk: Disk = Arc::new(member.disk.clone());
    let start = |level| {
        let config = Config {
            feature_level: level,
            ..Config::new(Default::default(), 9)
        };
        recover(config, &member.identity, &disk, &member.store, net.now)
    };
    let refused = start(1).err().unwrap().to_string();
    assert!(refused.contains("start a later version"), "{refused}");
    assert!(start(2).is_ok());
}

fn level(net: &Net, name: &str) -> u32 {
    net.groups(name).status(GROUP).unwrap().level
}

#[test]
fn a_new_group_starts_at_the_minimum_level() {
    let mut net = Net::group_of(3, newest);
    let leader = net.wait_leader();
    assert_eq!(net.write_ok(&leader, None, "level x 0"), "2");
}

#[test]
fn a_group_below_the_minimum_level_serves_only_after_the_raise() {
    let mut net = Net::group_of(3, old);
    let leader = net.wait_leader();
    assert_eq!(net.write_ok(&leader, None, "add x 1"), "1");
    net.configure = newest;
    for name in ["a", "b", "c"] {
        net.crash(name);
    }
    for name in ["a", "b", "c"] {
        net.start(name);
    }
    let write = net.write("a", None, "add x 1");
    assert!(matches!(write, Reply::Refused(Refused::TooNew { .. })));
    net.until("all members to be ready", |net| {
        ["a", "b", "c"].into_iter().all(|name| {
            let is_ready = net.groups(name).ready();
            assert!(!is_ready || level(net, name) == 2, "{name}");
            is_ready
        })
    });
    assert_eq!(net.read("b", "x"), 1);
    assert_eq!(net.write_ok("c", None, "level x 0"), "2");
}

#[test]
fn a_follower_has_a_leader_of_the_previous_build_raise_the_level() {
    let mut net = Net::group_of(3, new);
    let leader = net.wait_leader();
    assert_eq!(net.write_ok(&leader, None, "level x 0"), "0");
    let follower = if leader == "a" { "b" } else { "a" };
    install(&mut net, follower, newest);
    net.until("the follower to be ready", |net| {
        net.groups(follower).ready()
    });
    assert_eq!(net.leader(), Some(leader));
    assert_eq!(net.write_ok(follower, None, "level x 0"), "2");

    // The previous build knows that level, so a rollback still works.
    install(&mut net, follower, new);
    assert_eq!(net.write_ok(follower, None, "level x 0"), "2");
}

#[test]
fn writes_and_reads_wait_while_the_raise_is_refused() {
    // A leader that does not know the level refuses the raise.
    let mut net = Net::group_of(3, old);
    let leader = net.wait_leader();
    let follower = if leader == "a" { "b" } else { "a" };
    install(&mut net, follower, newest);
    net.until("the follower to know the leader", |net| {
        net.groups(follower).status(GROUP).unwrap().caught_up
    });
    assert!(is_refused(&net.write(follower, None, "add x 1")));
    assert!(is_refused(&net.call(follower, Request::Read)));
    assert!(!net.groups(follower).ready());
    assert_eq!(level(&net, &leader), 1);
}
