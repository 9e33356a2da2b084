//! Tests that a replica keeps an out-of-sync copy for as long as its shard may need it.

use super::*;
use crate::cluster::node::replica_link::SendContext;

const OLD_VALUE: &str = "$3\r\nold\r\n";

impl Fixture {
    /// b has a complete copy that is not in sync.
    fn with_copy() -> Self {
        let mut fixture = Self::new(Acknowledge::Primary);
        fixture.set("old");
        fixture.run();
        fixture
    }

    /// a continues in a new epoch from another history, so b needs a full resync.
    fn diverge(&mut self) {
        self.nodes[0].node.replication.epoch = 2;
        let shard = &mut self.map.shards[0];
        (shard.epoch, shard.revision) = (3, 3);
        self.publish_map();
        self.set("new");
    }

    fn restart_a(&mut self) {
        self.map.nodes.get_mut("a").unwrap().incarnation = 2;
        self.publish_map();
    }

    fn value_on_b(&mut self) -> String {
        self.nodes[1].execute(&["GET", "key"])
    }
}

#[test]
fn an_out_of_sync_copy_in_memory_is_kept_when_it_is_promoted() {
    let mut fixture = Fixture::with_copy();
    assert!(!fixture.nodes[1].node.is_only_copy(fixture.now));
    fixture.restart_a();
    assert!(fixture.nodes[1].node.is_only_copy(fixture.now));
    let shard = &mut fixture.map.shards[0];
    (shard.epoch, shard.recovery_epoch, shard.revision) = (2, 2, 2);
    shard.primary = Some(id("b"));
    shard.in_sync = [("b".into(), 1)].into();
    fixture.publish_map();
    assert_eq!(fixture.value_on_b(), OLD_VALUE);
}

#[test]
fn a_late_resync_from_a_dead_primary_does_not_clear_the_copy() {
    let mut fixture = Fixture::with_copy();
    fixture.diverge();
    fixture.lease();
    fixture.round();
    let late = fixture.flush(0);
    fixture.restart_a();
    let mut resyncs = 0;
    for effect in late {
        if let Effect::Send { message, .. } = effect
            && let Message::Replication(ReplicationMessage::Data { payload, .. }) = &message
        {
            resyncs += usize::from(matches!(payload, Payload::FullResync { .. }));
            fixture.deliver(1, message);
        }
    }
    assert_eq!((resyncs, &*fixture.value_on_b()), (1, OLD_VALUE));
}

#[test]
fn only_a_primary_that_serves_replaces_a_copy() {
    for is_stopping in [false, true] {
        let mut fixture = Fixture::with_copy();
        fixture.diverge();
        fixture.run();
        assert_eq!(fixture.value_on_b(), OLD_VALUE, "a has no lease");
        fixture.lease();
        if is_stopping {
            let effects = fixture.terminate(0);
            fixture.nodes[0].collect(effects);
        }
        fixture.run();
        assert_eq!(fixture.value_on_b() == OLD_VALUE, is_stopping);
    }
}

#[test]
fn the_last_fallback_copy_is_replaced_only_after_another_replica_has_resynced() {
    let stale = Some(Position::default());
    for (positions, first, second) in [([stale, stale], "b", "c"), ([stale, None], "c", "b")] {
        let now = Duration::ZERO;
        let mut history = ReplicationState::new(1024);
        history.epoch = 1;
        let mut primary = Primary::new(&Settings::default(), None, 0, now);
        for (name, position) in ["b", "c"].into_iter().zip(positions) {
            primary.on_psync(&id(name), 1, position, &history, now);
        }
        let context = SendContext {
            history: &history,
            snapshot_chunk_bytes: 1024,
            send_window: 16,
            heartbeat_interval: LEASE,
            chunks_per_report: u32::MAX,
            now,
        };
        for expected in [first, second] {
            let engine = &mut Engine::new(crate::Settings::default());
            let mut out = Vec::new();
            primary.send_pending(
                &context,
                &mut EngineHandle { engine, now: 0 },
                true,
                &mut out,
            );
            let is_expected =
                |it: &Effect| matches!(it, Effect::Send { to, .. } if &**to == expected);
            assert!(!out.is_empty() && out.iter().all(is_expected), "{out:?}");
            primary.on_ack(&id(expected), 1, out.len() as u64, now);
        }
    }
}

#[test]
fn a_replica_that_cannot_catch_up_does_not_take_the_new_epoch() {
    let mut fixture = Fixture::with_copy();
    let before = fixture.nodes[1].node.position();
    for _ in 0..20 {
        fixture.set(&"v".repeat(1 << 20));
    }
    fixture.map.shards[0].epoch = 2;
    fixture.publish_map();
    fixture.run();
    assert_eq!(fixture.nodes[1].node.position(), before);
    fixture.lease();
    fixture.run();
    assert_eq!(
        fixture.nodes[1].node.position(),
        fixture.nodes[0].node.position()
    );
}

#[test]
fn a_recovering_shard_names_the_failed_members_that_it_waits_for() {
    let mut fixture = Fixture::with_copy();
    let member = fixture.map.nodes["b"].clone();
    fixture.map.nodes.insert("c".into(), member);
    fixture.map.shards[0].members.insert("c".into());
    fixture.publish_map();
    let failed = ControllerResponse::Failed([id("c")].into());
    fixture.deliver(1, Message::Response(failed));
    assert!(fixture.nodes[1].node.recovery_blockers().is_empty());
    fixture.restart_a();
    assert_eq!(fixture.nodes[1].node.recovery_blockers(), [Name::from("c")]);
}

#[test]
fn damaged_files_are_kept_until_a_primary_with_a_lease_answers() {
    let mut fixture = Fixture::new(Acknowledge::Primary);
    let settings = Settings {
        is_persistent: true,
        group: vec!["a".into()],
        ..Settings::default()
    };
    let damaged = &mut fixture.nodes[1];
    damaged.node = Node::new(id("b"), Endpoint::default(), settings, fixture.now);
    let mut data = EngineHandle {
        engine: &mut damaged.engine,
        now: 0,
    };
    damaged
        .node
        .step(Input::Damaged, fixture.now, &mut data, &mut Vec::new());
    fixture.publish_map();
    for expected in [Damage::MayBeNeeded, Damage::Dispensable] {
        fixture.now += LEASE / 2;
        for effect in fixture.flush(1) {
            if let Effect::Send { message, .. } = effect {
                fixture.deliver(0, message);
            }
        }
        for (_, message) in std::mem::take(&mut fixture.nodes[0].outbox) {
            fixture.deliver(1, message);
        }
        assert_eq!(fixture.nodes[1].node.damage(), Some(expected));
        fixture.lease();
    }
}

#[test]
fn a_final_position_is_reported_only_while_its_process_is_in_sync() {
    let mut fixture = Fixture::with_copy();
    assert_eq!(fixture.nodes[1].node.final_position(), None);
    let position = fixture.nodes[0].node.position().unwrap();
    let stored = fixture.nodes[0].node.final_position().unwrap().encode();
    for at in 0..stored.len() {
        let mut damaged = stored.clone();
        damaged[at] ^= 1;
        assert!(FinalPosition::decode(&damaged).is_err(), "{at}");
    }

    let restarted = ProcessId {
        incarnation: 3,
        ..id("a")
    };
    let mut node = Node::new(
        restarted,
        Endpoint::default(),
        Settings::default(),
        fixture.now,
    );
    node.previous_stop = Some(FinalPosition::decode(&stored).unwrap());
    for (registered, in_sync, expected) in [(3, 1, Some(position)), (1, 1, None), (3, 2, None)] {
        fixture.map.nodes.get_mut("a").unwrap().incarnation = registered;
        fixture.map.shards[0].in_sync.insert("a".into(), in_sync);
        node.map = Arc::new(fixture.map.clone());
        assert_eq!(node.damage_report().reported_end(), expected);
    }
}
