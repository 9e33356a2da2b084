//! Idle groups send nothing, and still notice every failure.

use super::*;

/// Asserts that no data group sends for five seconds. Returns the number of other messages.
#[track_caller]
fn assert_silent(net: &mut Net) -> usize {
    net.sent.clear();
    net.run_for(SECOND * 5);
    assert_eq!(net.sent.keys().collect::<Vec<_>>(), [&GROUP]);
    net.sent[&GROUP]
}

#[test]
fn a_thousand_idle_groups_send_as_much_as_one() {
    let mut net = cluster(1001, sharded);
    assert_eq!(net.running("c").replicas.len(), 1001);
    assert_eq!(
        assert_silent(&mut net),
        assert_silent(&mut cluster(2, sharded))
    );
    assert_eq!(net.write_ok("b", None, "add k 1"), "1");
    net.run_for(SECOND * 3);
    assert_eq!(net.read("c", "k"), 1);
    assert_eq!(net.sent.keys().collect::<Vec<_>>(), [&GROUP, &2]);
}

#[test]
fn a_leader_that_crashes_restarts_or_is_cut_off_is_replaced() {
    let faults: [fn(&mut Net); 3] = [
        |net| net.crash("a"),
        |net| _ = net.restart("a"),
        |net| net.cut("a"),
    ];
    for fault in faults {
        let mut net = cluster(2, sharded);
        assert_silent(&mut net);
        let term = net.replica("b").unwrap().term;
        fault(&mut net);
        net.run_for(SECOND * 3);
        assert!(net.leader().is_some() && net.replica("b").unwrap().term > term);
        assert!(
            net.replica("a")
                .is_none_or(|old| old.term > term || old.leader.is_none())
        );
    }
}

#[test]
fn a_group_quiesces_without_a_dead_follower_and_wakes_at_its_return() {
    let mut net = cluster(2, sharded);
    let before = net.replica("a").unwrap().clone();
    assert_eq!(before.caught_up.len(), 3);
    net.crash("c");
    net.run_for(SECOND * 3);
    assert_eq!(
        net.replica("a").unwrap().caught_up,
        [net.id("a"), net.id("b")].into()
    );
    net.write_ok("a", None, "add k 1");
    net.run_for(SECOND);
    assert_silent(&mut net);
    net.start("c");
    net.run_for(SECOND * 3 / 4);
    assert_eq!(net.value("c", "k"), 1);
    let after = net.replica("a").unwrap();
    assert_eq!(
        (after.term, &after.caught_up),
        (before.term, &before.caught_up)
    );
    assert_silent(&mut net);
}

#[test]
fn a_degraded_member_hands_over_its_quiescent_groups() {
    let mut net = cluster(2, sharded);
    assert_silent(&mut net);
    net.step("a", Input::ReadOnly(true));
    net.until("another leader", |net| {
        net.leader().is_some_and(|name| name != "a")
    });
}
