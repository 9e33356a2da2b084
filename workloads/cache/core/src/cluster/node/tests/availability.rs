//! Tests that stalls and planned restarts delay requests instead of failing them.

use super::*;
use crate::cluster::ActiveController;

impl Fixture {
    fn stall(&mut self) {
        self.now += LEASE * 4;
        self.nodes[0].node.on_stall(LEASE * 4, self.now);
    }

    fn promote_b(&mut self) {
        let shard = &mut self.map.shards[0];
        (shard.epoch, shard.revision, shard.primary) = (2, 3, Some(id("b")));
        self.map.version += 1;
    }
}

#[test]
fn a_stall_keeps_the_replicas_but_does_not_extend_the_lease() {
    let mut fixture = Fixture::replicated();
    let barrier = fixture.set("1");
    fixture.run();
    fixture.stall();
    assert_eq!(fixture.release(barrier), Release::Wait);
    let node = &fixture.nodes[0].node;
    assert!(node.awaits_grant(fixture.now) && !node.awaits_grant(fixture.now + LEASE));
    fixture.lease();
    assert_eq!(fixture.release(barrier), Release::Send);
    let node = &fixture.nodes[0].node;
    assert!(!node.awaits_grant(fixture.now));
    assert_eq!(node.admits(true, fixture.now), Ok(()));
    assert!(node.is_only_copy(fixture.now + LEASE));
}

#[test]
fn a_stall_does_not_cut_a_handover_short() {
    let mut fixture = Fixture::replicated();
    fixture.terminate(0);
    fixture.stall();
    assert!(!fixture.flush(0).contains(&Effect::ShutdownComplete));
}

#[test]
fn a_psync_that_arrives_before_the_promotion_is_served() {
    let mut fixture = Fixture::replicated();
    fixture.promote_b();
    let map = ControllerResponse::Map(Arc::new(fixture.map.clone()));
    fixture.deliver(0, Message::Response(map));
    fixture.run();
    fixture.publish_map();
    assert!(!fixture.nodes[1].node.is_only_copy(fixture.now));
}

#[test]
fn a_stopping_primary_does_not_follow_its_successor() {
    let mut fixture = Fixture::replicated();
    fixture.terminate(0);
    fixture.promote_b();
    fixture.map.shards[0].in_sync.remove("a");
    fixture.publish_map();
    fixture.run();
    assert_eq!(fixture.nodes[1].node.replicas().count(), 0);
}

#[test]
fn a_new_process_and_a_candidate_wait_for_the_map() {
    let mut fixture = Fixture::replicated();
    let now = fixture.now;
    assert!(!fixture.nodes[1].node.is_failing_over(now));
    fixture.deliver(1, Message::Response(ControllerResponse::ReportPosition));
    let new = Node::new(id("c"), Endpoint::default(), Settings::default(), now);
    for node in [&new, &fixture.nodes[1].node] {
        assert!(node.is_failing_over(now) && !node.is_failing_over(now + LEASE * 2));
    }
}

#[test]
fn a_primary_renews_at_once_with_a_new_controller() {
    let mut fixture = Fixture::replicated();
    fixture.map.controller_epoch += 1;
    fixture.map.controller = Some(ActiveController {
        id: id("b"),
        token: 1,
    });
    fixture.publish_map();
    assert!(fixture.flush(0).iter().any(|effect| matches!(
        effect,
        Effect::Send { to, message: Message::Request(ControllerRequest::Renew { .. }) } if &**to == "b"
    )));
}
