//! Tests of a Raft group's replies to writes, client sessions and reads.

use std::time::Duration;

use bytes::Bytes;
use quorate_multi_raft_core::*;
use quorate_raft::MemberId;

use crate::harness::*;

fn open(net: &mut Net, name: &str, lifetime_ms: u64) -> u64 {
    match net.call(name, Request::OpenSession { lifetime_ms }) {
        Reply::Outcome {
            outcome: Outcome::Opened { session, .. },
            ..
        } => session,
        other => panic!("{other:?}"),
    }
}

fn outcome(reply: Reply) -> Outcome {
    match reply {
        Reply::Outcome { outcome, .. } => outcome,
        other => panic!("{other:?}"),
    }
}

fn follower(net: &mut Net) -> String {
    let leader = net.wait_leader();
    net.members
        .keys()
        .find(|name| **name != leader)
        .unwrap()
        .clone()
}

#[test]
fn any_member_takes_writes_and_reads() {
    let mut net = Net::group_of(3, |_| {});
    for (count, name) in ["a", "b", "c"].into_iter().cycle().take(9).enumerate() {
        assert_eq!(net.write_ok(name, None, "add x 1"), (count + 1).to_string());
        for other in ["a", "b", "c"] {
            assert_eq!(net.read(other, "x"), count as u64 + 1, "on {other}");
        }
    }
}

#[test]
fn a_replay_holds_few_large_responses_at_once() {
    let mut net = Net::group_of(3, |_| {});
    let (leader, follower) = (net.wait_leader(), follower(&mut net));
    net.crash(&follower);
    for _ in 0..5 {
        net.write(&leader, None, "return x 4194304");
        net.write_ok(&leader, None, "add x 1");
    }
    net.start(&follower);
    net.caught_up(&follower);
    assert_eq!(net.read(&follower, "x"), 5);
    let done = &net.running(&follower).done;
    assert!(done.iter().filter(|it| **it == TaskKind::Apply).count() >= 6);
}

#[test]
fn session_retry_gets_the_cached_response_from_any_leader() {
    let mut net = Net::group_of(3, |_| {});
    let session = open(&mut net, "b", 60_000);
    assert_eq!(net.write_ok("a", Some((session, 1)), "add x 5"), "5");
    assert_eq!(net.write_ok("b", Some((session, 1)), "add x 5"), "5");
    let old = net.wait_leader();
    net.crash(&old);
    let new = net.wait_leader();
    assert_eq!(net.write_ok(&new, Some((session, 1)), "add x 5"), "5");
    assert_eq!(
        outcome(net.write(&new, Some((session, 1)), "add x 6")),
        Outcome::SequenceReused
    );
    assert_eq!(net.write_ok(&new, Some((session, 2)), "add x 5"), "10");
    assert_eq!(
        outcome(net.write(&new, Some((session, 1)), "add x 5")),
        Outcome::SequenceTooLow { last: 2 }
    );
    assert_eq!(
        outcome(net.call(&new, Request::CloseSession { session })),
        Outcome::Closed
    );
    assert_eq!(
        outcome(net.write(&new, Some((session, 3)), "add x 5")),
        Outcome::SessionGone
    );
}

/// Clocks differ by days and jump by days on the leader. A session still lives exactly for its lifetime.
#[test]
fn session_expiry_ignores_clock_skew_and_jumps() {
    const DAY: Duration = Duration::from_secs(86_400);
    let mut net = Net::group_of(3, |_| {});
    let session = open(&mut net, "a", 60_000);
    let mut number = 0;
    let mut assert_session_alive = |net: &mut Net| {
        number += 1;
        loop {
            net.wait_leader();
            match net.write("b", Some((session, number)), "add x 1") {
                Reply::Refused(_) | Reply::Unknown => net.advance(),
                reply => {
                    let sum = Outcome::Response(number.to_string().into());
                    return assert_eq!(outcome(reply), sum);
                }
            }
        }
    };
    for name in ["a", "b", "c"] {
        let leader = net.wait_leader();
        net.members.get_mut(&leader).unwrap().clock_offset += DAY;
        assert_session_alive(&mut net);
        let other = follower(&mut net);
        net.members.get_mut(&other).unwrap().clock_offset += 3 * DAY;
        let to = Some(net.id(name));
        let leader = net.wait_leader();
        net.call(&leader, Request::Transfer { to });
        assert_session_alive(&mut net);
        net.run_for(Duration::from_secs(50));
        assert_session_alive(&mut net);
    }
    net.run_for(Duration::from_secs(62));
    assert_eq!(
        outcome(net.write("c", Some((session, 100)), "add x 1")),
        Outcome::SessionGone
    );
}

/// Without other writes the log carries no time. The session clock must still advance, and not too fast.
#[test]
fn session_expires_on_time_across_leader_changes() {
    let mut net = Net::group_of(3, |_| {});
    let session = open(&mut net, "a", 60_000);
    let transfer_leadership = |net: &mut Net| {
        let leader = net.wait_leader();
        let other = follower(net);
        let to = Some(net.id(&other));
        net.call(&leader, Request::Transfer { to });
        net.wait_leader();
        net.run_for(Duration::from_secs(5));
    };
    (0..10).for_each(|_| transfer_leadership(&mut net));
    let leader = net.wait_leader();
    assert_eq!(net.write_ok(&leader, Some((session, 1)), "add x 1"), "1");
    (0..10).for_each(|_| transfer_leadership(&mut net));
    let leader = net.wait_leader();
    assert_eq!(net.write_ok(&leader, Some((session, 2)), "add x 1"), "2");
    (0..13).for_each(|_| transfer_leadership(&mut net));
    let leader = net.wait_leader();
    assert_eq!(
        outcome(net.write(&leader, Some((session, 3)), "add x 1")),
        Outcome::SessionGone
    );
}

#[test]
fn a_session_expires_by_the_clock_in_the_log() {
    let mut net = Net::group_of(1, |config| config.max_sessions = 2);
    let session = open(&mut net, "a", 1000);
    net.run_for(Duration::from_millis(900));
    assert_eq!(net.write_ok("a", Some((session, 1)), "add x 1"), "1");
    net.run_for(Duration::from_millis(900));
    assert_eq!(
        net.write_ok("a", Some((session, 2)), "add x 1"),
        "2",
        "it was renewed"
    );
    net.run_for(Duration::from_millis(1100));
    assert_eq!(
        outcome(net.write("a", Some((session, 3)), "add x 1")),
        Outcome::SessionGone
    );
    assert_eq!(net.read("a", "x"), 2);
    open(&mut net, "a", 1000);
    open(&mut net, "a", 1000);
    assert_eq!(
        outcome(net.call("a", Request::OpenSession { lifetime_ms: 1000 })),
        Outcome::SessionsFull
    );
}

#[test]
fn a_duplicated_forward_is_applied_and_answered_once() {
    let mut net = Net::group_of(3, |_| {});
    net.duplicate = true;
    let follower = follower(&mut net);
    for count in 1..=20 {
        assert_eq!(net.write_ok(&follower, None, "add x 1"), count.to_string());
    }
    assert_eq!(net.read(&follower, "x"), 20);
}

/// Has the leader append a forwarded write, and returns a delayed duplicate of the forward.
fn forward_once(net: &mut Net) -> (String, u64, Vec<(MemberId, MemberId, Bytes)>) {
    let (leader, follower) = (net.wait_leader(), follower(net));
    net.run_for(Duration::from_millis(200));
    let before = net.groups(&leader).raft(GROUP).unwrap().last_index();
    let write = Write {
        session: None,
        command: "add x 1".into(),
    };
    let correlation_id = net.send_request(&follower, Request::Write(write));
    let copies = net.copies();
    net.advance();
    let taken = net.groups(&leader).raft(GROUP).unwrap().last_index();
    assert_eq!(taken, before + 1);
    (leader, correlation_id, copies)
}

/// A refusal means never applied, so a duplicate must not be refused when the first copy may be in the log.
#[test]
fn restarted_leader_does_not_refuse_a_forward_it_may_have_appended() {
    let mut net = Net::group_of(3, |_| {});
    let (leader, correlation_id, copies) = forward_once(&mut net);
    net.restart(&leader);
    net.deliver_late(copies);
    net.until("a reply", |net| net.replies.contains_key(&correlation_id));
    assert_eq!(net.replies[&correlation_id], Reply::Unknown);
    let other = follower(&mut net);
    assert_eq!(net.read(&other, "x"), 1, "it was applied");
}

#[test]
fn deposed_leader_does_not_refuse_a_forward_it_appended() {
    let mut net = Net::group_of(3, |_| {});
    let (leader, correlation_id, copies) = forward_once(&mut net);
    net.advance();
    net.cut(&leader);
    let term = net.groups(&leader).raft(GROUP).unwrap().term();
    net.wait_leader();
    net.heal();
    net.until("the old leader to learn of the new one", |net| {
        net.groups(&leader).raft(GROUP).unwrap().term() > term
    });
    assert!(!net.replies.contains_key(&correlation_id));
    net.deliver_late(copies);
    net.until("a reply", |net| net.replies.contains_key(&correlation_id));
    assert_eq!(
        outcome(net.replies[&correlation_id].clone()),
        Outcome::Response("1".into())
    );
}

#[test]
fn a_forward_of_an_earlier_term_has_no_effect_ever() {
    let mut net = Net::group_of(3, |_| {});
    let (leader, follower) = (net.wait_leader(), follower(&mut net));
    let term = net.groups(&leader).raft(GROUP).unwrap().term();
    net.restart(&leader);
    let leader = net.wait_leader();
    let command = net.groups(&leader).raft(GROUP).unwrap().last_index();
    let body = PeerBody::Forward {
        term,
        id: 5,
        command: bytes::Bytes::from_static(b"whatever it is"),
    };
    let (from, member_address) = (net.id(&follower), net.members[&follower].member_address());
    net.step(
        &leader,
        Input::Peer {
            from,
            member_address,
            message: PeerMessage {
                group: GROUP,
                body,
                health: None,
            },
        },
    );
    assert_eq!(
        net.groups(&leader).raft(GROUP).unwrap().last_index(),
        command
    );
}

#[test]
fn leader_refuses_an_undecodable_forward() {
    let mut net = Net::group_of(3, |_| {});
    let (leader, follower) = (net.wait_leader(), follower(&mut net));
    let raft = net.groups(&leader).raft(GROUP).unwrap();
    let (term, last) = (raft.term(), raft.last_index());
    let body = PeerBody::Forward {
        term,
        id: 5,
        command: bytes::Bytes::from_static(b"\xff garbage"),
    };
    let (from, member_address) = (net.id(&follower), net.members[&follower].member_address());
    net.step(
        &leader,
        Input::Peer {
            from,
            member_address,
            message: PeerMessage {
                group: GROUP,
                body,
                health: None,
            },
        },
    );
    assert_eq!(net.groups(&leader).raft(GROUP).unwrap().last_index(), last);
}

#[test]
fn unanswered_forward_is_unknown_and_unsent_write_is_refused() {
    let mut net = Net::group_of(3, |_| {});
    let (leader, follower) = (net.wait_leader(), follower(&mut net));
    net.cut(&leader);
    let write = || {
        Request::Write(Write {
            session: None,
            command: "add x 1".into(),
        })
    };
    let sent = net.send_request(&follower, write());
    let id = net.id(&leader);
    net.step(&follower, Input::Unreachable(id));
    assert_eq!(net.replies[&sent], Reply::Unknown);
    let sent = net.send_request(&follower, write());
    net.run_for(Duration::from_secs(6));
    assert_eq!(net.replies[&sent], Reply::Unknown);
    // Only the old leader appended it, and another entry replaces it, so it is certainly not applied.
    let alone = net.send_request(&leader, write());
    net.heal();
    let new = net.wait_leader();
    net.write_ok(&new, None, "add x 7");
    net.caught_up(&leader);
    net.run_for(Duration::from_secs(1));
    assert!(
        matches!(net.replies[&alone], Reply::Refused(_)),
        "{:?}",
        net.replies[&alone]
    );
    assert_eq!(net.read(&leader, "x"), 7);
}

#[test]
fn forwarded_write_is_answered_when_other_messages_are_dropped() {
    let mut net = Net::group_of(3, |_| {});
    let (leader, follower) = (net.wait_leader(), follower(&mut net));
    let write = Request::Write(Write {
        session: None,
        command: "add x 1".into(),
    });
    let sent = net.send_request(&follower, write);
    assert!(!net.replies.contains_key(&sent));
    let id = net.id(&leader);
    net.step(&follower, Input::Dropped(id));
    net.run_for(Duration::from_secs(1));
    let reply = &net.replies[&sent];
    assert!(matches!(reply, Reply::Outcome { .. }), "{reply:?}");
    assert_eq!(net.read(&leader, "x"), 1);
}

#[test]
fn after_dropped_messages_a_follower_gets_no_entries_until_the_next_heartbeat() {
    let mut net = Net::group_of(3, |_| {});
    let (leader, follower) = (net.wait_leader(), follower(&mut net));
    let messages_of_a_write = |net: &mut Net| {
        let before = net.sent[&GROUP];
        let write = Write {
            session: None,
            command: "add x 1".into(),
        };
        net.send_request(&leader, Request::Write(write));
        let sent = net.sent[&GROUP] - before;
        net.run_for(Duration::from_secs(1));
        sent
    };
    assert_eq!(messages_of_a_write(&mut net), 2);
    let id = net.id(&follower);
    net.step(&leader, Input::Dropped(id));
    assert_eq!(messages_of_a_write(&mut net), 1);
    assert_eq!(net.value(&follower, "x"), 2);
}

#[test]
fn overwritten_proposal_is_refused() {
    let mut net = Net::group_of(3, |_| {});
    let leader = net.wait_leader();
    net.cut(&leader);
    let alone = net.send_request(
        &leader,
        Request::Write(Write {
            session: None,
            command: "add x 1".into(),
        }),
    );
    assert!(!net.replies.contains_key(&alone));
    let new = net.wait_leader();
    net.write_ok(&new, None, "add x 7");
    net.heal();
    net.until("a reply", |net| net.replies.contains_key(&alone));
    assert!(
        matches!(
            net.replies[&alone],
            Reply::Refused(Refused::NoLeader { .. })
        ),
        "{:?}",
        net.replies[&alone]
    );
}

#[test]
fn partitioned_leader_serves_only_stale_reads_with_a_bound() {
    let mut net = Net::group_of(3, |_| {});
    let leader = net.wait_leader();
    net.write_ok(&leader, None, "add x 1");
    let begun = net.now;
    net.read(&leader, "x");
    net.cut(&leader);
    let cut_off = net.now;
    let waiting = net.send_request(&leader, Request::Read);
    net.run_for(Duration::from_secs(4));
    assert!(matches!(
        net.replies[&waiting],
        Reply::Refused(Refused::NoLeader { .. })
    ));
    let Reply::Stale { sent: Some(sent) } = net.call(&leader, Request::StaleRead) else {
        panic!("no bound")
    };
    assert!(
        (begun..=cut_off).contains(&sent),
        "{begun:?} {sent:?} {cut_off:?}"
    );
    net.heal();
    net.run_for(Duration::from_secs(2));
    net.call(&leader, Request::StaleRead);
    net.run_for(Duration::from_millis(500));
    let Reply::Stale { sent: Some(later) } = net.call(&leader, Request::StaleRead) else {
        panic!("no bound")
    };
    assert!(later > cut_off, "a stale read asks for a new bound");
}

#[test]
fn below_the_reserve_writes_are_refused_here_and_when_forwarded_but_reads_and_deletes_go_on() {
    let mut net = Net::group_of(3, |_| {});
    let (leader, follower) = (net.wait_leader(), follower(&mut net));
    net.write_ok(&leader, None, "add x 1");
    // Fill the leader's disk last, or it would transfer leadership to a member with space.
    for name in ["a", "b", "c"].into_iter().filter(|name| *name != leader) {
        net.step(name, Input::ReadOnly(true));
    }
    net.run_for(Duration::from_millis(200));
    net.step(&leader, Input::ReadOnly(true));
    assert_eq!(
        net.write(&leader, None, "add x 1"),
        Reply::Refused(Refused::ReadOnly)
    );
    assert_eq!(
        net.write(&follower, None, "add x 1"),
        Reply::Refused(Refused::ReadOnly)
    );
    assert_eq!(net.read(&follower, "x"), 1);
    net.write_ok(&follower, None, "delete x 0");
    for name in ["a", "b", "c"] {
        net.step(name, Input::ReadOnly(false));
    }
    net.run_for(Duration::from_millis(200));
    assert_eq!(net.write_ok(&follower, None, "add x 5"), "5");
}

#[test]
fn tables_are_bounded() {
    let mut net = Net::group_of(3, |config| config.max_pending_requests = 5);
    let follower = follower(&mut net);
    let leader = net.wait_leader();
    net.cut(&leader);
    let correlation_ids: Vec<u64> = (0..8)
        .map(|_| {
            net.send_request(
                &follower,
                Request::Write(Write {
                    session: None,
                    command: "add x 1".into(),
                }),
            )
        })
        .collect();
    let busy = correlation_ids.iter().filter(|correlation_id| {
        matches!(
            net.replies.get(correlation_id),
            Some(Reply::Refused(Refused::Busy(_)))
        )
    });
    assert_eq!(busy.count(), 3);
    net.run_for(Duration::from_secs(8));
    assert_eq!(net.groups(&follower).pending(), (0, 0));
}
