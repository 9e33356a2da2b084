//! Tests that one copy suffices for a new replica and for a slot migration.

use std::collections::VecDeque;

use super::*;
use crate::cluster::SlotMigration;

const KEYS: usize = 4000;
const SECOND: Duration = Duration::from_secs(1);

impl Fixture {
    /// a has several send windows of keys. b has just begun to copy them, as a replica or as an importing primary.
    fn copying(is_import: bool) -> Self {
        let mut fixture = Self::new(Acknowledge::Primary);
        for key in 0..KEYS {
            fixture.nodes[0].execute(&["SET", &key.to_string(), &"v".repeat(1000)]);
        }
        if is_import {
            let source = &mut fixture.map.shards[0];
            source.members.remove("b");
            source.migration = Some(SlotMigration {
                id: 1,
                to: 1,
                slots: Slots::all(),
            });
            fixture.map.shards.push(Shard {
                primary: Some(id("b")),
                ..Shard::default()
            });
            fixture.publish_map();
        }
        fixture.round();
        fixture.round();
        assert!((1..KEYS / 2).contains(&fixture.nodes[1].engine.len(0)));
        assert!(fixture.nodes[1].node.copied_bytes() > Some(0));
        fixture
    }

    /// Runs until b has all keys. Returns the number of copies that it has begun.
    fn finish_copy(&mut self) -> u64 {
        for _ in 0..5 {
            self.now += SECOND;
            self.run();
        }
        assert_eq!(self.nodes[1].engine.len(0), self.nodes[0].engine.len(0));
        let statistics = self.nodes[1].node.transfer_statistics();
        statistics.full_resyncs + statistics.slot_resyncs + statistics.imports
    }

    /// Runs one node alone, and loses what it sends.
    fn isolate(&mut self, node: usize, seconds: u32) {
        for _ in 0..seconds {
            self.now += SECOND;
            self.flush(node);
        }
    }

    fn disconnect(&mut self, node: usize) {
        let target = &mut self.nodes[node];
        let mut data = EngineHandle {
            engine: &mut target.engine,
            now: 0,
        };
        let input = Input::Disconnected(["b", "a"][node].into());
        target
            .node
            .step(input, self.now, &mut data, &mut Vec::new());
    }
}

#[test]
fn a_copy_continues_after_a_pause_of_the_sender_but_not_after_a_minute() {
    for is_import in [false, true] {
        for (seconds, copies) in [(50, 1), (61, 2)] {
            let mut fixture = Fixture::copying(is_import);
            fixture.isolate(1, seconds);
            assert_eq!(fixture.finish_copy(), copies, "{seconds} s");
        }
    }
}

#[test]
fn a_pause_of_the_receiver_is_not_silence() {
    for is_import in [false, true] {
        let mut fixture = Fixture::copying(is_import);
        fixture.round();
        fixture.flush(1);
        fixture.now += 100 * SECOND;
        fixture.nodes[1].node.on_stall(100 * SECOND, fixture.now);
        assert_eq!(fixture.finish_copy(), 1);
    }
}

#[test]
fn messages_that_a_broken_connection_lost_are_sent_again() {
    for is_import in [false, true] {
        let mut fixture = Fixture::copying(is_import);
        fixture.round();
        fixture.round();
        fixture.round();
        fixture.isolate(0, 10);
        fixture.disconnect(0);
        fixture.disconnect(1);
        assert_eq!(fixture.finish_copy(), 1);
    }
}

#[test]
fn writes_wait_for_a_copy_only_while_it_advances() {
    let mut fixture = Fixture::copying(false);
    for _ in 0..9 {
        fixture.set(&"v".repeat(1 << 20));
    }
    assert!(fixture.nodes[0].node.should_throttle_writes(fixture.now));
    // b repeats its acknowledgement, but hears nothing.
    for _ in 0..3 {
        fixture.now += SECOND;
        fixture.flush(0);
        for message in replication_messages(fixture.flush(1)) {
            fixture.deliver(0, message);
        }
    }
    assert!(!fixture.nodes[0].node.should_throttle_writes(fixture.now));
    assert_eq!(fixture.finish_copy(), 1);
}

#[test]
fn a_write_in_every_round_does_not_starve_a_copy_with_a_long_round_trip() {
    const DELAY_ROUNDS: usize = 40;
    for is_import in [false, true] {
        let mut fixture = Fixture::copying(is_import);
        let mut network = VecDeque::new();
        for round in 0..1000 {
            fixture.set("v");
            network.extend(replication_messages(fixture.flush(0)).map(|it| (round, it)));
            // One message arrives per round, so each acknowledgement frees one place in the window.
            if let Some((_, message)) =
                network.pop_front_if(|(sent, _)| *sent + DELAY_ROUNDS <= round)
            {
                fixture.deliver(1, message);
            }
            for message in replication_messages(fixture.flush(1)) {
                fixture.deliver(0, message);
            }
        }
        assert_eq!(fixture.nodes[1].engine.len(0), KEYS + 1);
        if is_import {
            assert_eq!(fixture.nodes[0].node.route(0), Route::TryAgain);
        }
    }
}

#[test]
fn a_copy_resumes_in_a_new_epoch() {
    let mut fixture = Fixture::copying(false);
    for _ in 0..4 {
        fixture.round();
    }
    let missing = fixture.nodes[1].node.replication.missing.clone().unwrap();
    let mut keys = (0..KEYS).map(|key| key.to_string());
    let copied = keys
        .find(|key| !missing.contains(crate::slot::of(key.as_bytes())))
        .unwrap();

    // The write in the new epoch is to a slot that b has already.
    fixture.map.shards[0].epoch = 2;
    fixture.publish_map();
    fixture.nodes[0].execute(&["SET", &copied, "new"]);
    fixture.run();
    let statistics = fixture.nodes[1].node.transfer_statistics();
    assert_eq!((statistics.full_resyncs, statistics.slot_resyncs), (1, 1));
    assert!(
        statistics.snapshot_bytes < KEYS as u64 * 1400,
        "{statistics:?}"
    );
    assert_eq!(fixture.nodes[1].engine.len(0), KEYS);
    assert_eq!(fixture.nodes[1].execute(&["GET", &copied]), "$3\r\nnew\r\n");
}

fn replication_messages(effects: Vec<Effect>) -> impl Iterator<Item = Message> {
    effects.into_iter().filter_map(|effect| match effect {
        Effect::Send {
            message: message @ Message::Replication(_),
            ..
        } => Some(message),
        _ => None,
    })
}
