//! Replication tests of two Cache nodes with their storage engines. The test controls the cluster map and the clock.

mod availability;
mod recovery;
mod resync;

use quorate_resp::Request;

use super::*;
use crate::cluster::bus::Payload;
use crate::{Engine, Session, Slots};

struct TestNode {
    node: Node,
    engine: Engine,
    outbox: Vec<(Name, Message)>,
}

struct Fixture {
    nodes: Vec<TestNode>,
    map: ClusterMap,
    now: Duration,
}

const LEASE: Duration = Duration::from_millis(1500);

impl Fixture {
    /// One shard, of which a is the primary and b a replica.
    fn new(acknowledge: Acknowledge) -> Self {
        let settings = Settings {
            acknowledge,
            group: vec!["a".into()],
            ..Settings::default()
        };
        let target = |name: &str| TestNode {
            node: Node::new(
                id(name),
                Endpoint::default(),
                settings.clone(),
                Duration::ZERO,
            ),
            engine: Engine::new(crate::Settings {
                cluster: true,
                journal: true,
                ..crate::Settings::default()
            }),
            outbox: Vec::new(),
        };
        let member = || crate::cluster::map::Member {
            incarnation: 1,
            endpoint: Endpoint::default(),
        };
        let shard = Shard {
            slots: Slots::all(),
            epoch: 1,
            revision: 1,
            recovery_epoch: 1,
            primary: Some(id("a")),
            members: ["a".into(), "b".into()].into(),
            in_sync: [("a".into(), 1)].into(),
            migration: None,
        };
        let mut fixture = Fixture {
            nodes: ["a", "b"].map(target).into(),
            map: ClusterMap {
                version: 1,
                nodes: [("a".into(), member()), ("b".into(), member())].into(),
                shards: vec![shard],
                ..ClusterMap::default()
            },
            now: Duration::from_secs(1),
        };
        fixture.publish_map();
        fixture
    }

    /// Sends the map to both nodes.
    fn publish_map(&mut self) {
        self.map.version += 1;
        let map = Arc::new(self.map.clone());
        for to in 0..2 {
            self.deliver(to, Message::Response(ControllerResponse::Map(map.clone())));
        }
    }

    fn deliver(&mut self, to: usize, message: Message) {
        let from = id(if to == 0 { "b" } else { "a" });
        let input = Input::Message { from, message };
        let (mut out, now) = (Vec::new(), self.now);
        let target = &mut self.nodes[to];
        let mut data = EngineHandle {
            engine: &mut target.engine,
            now: 0,
        };
        target.node.step(input, now, &mut data, &mut out);
        target.collect(out);
    }

    /// Runs rounds until no replication messages remain.
    fn run(&mut self) {
        while !self.round().is_empty() {}
    }

    /// Flushes both nodes, and returns the replication messages after delivering them.
    fn round(&mut self) -> Vec<(Name, Message)> {
        let mut messages = Vec::new();
        for target in &mut self.nodes {
            let mut out = Vec::new();
            let mut data = EngineHandle {
                engine: &mut target.engine,
                now: 0,
            };
            target.node.flush(self.now, &mut data, &mut out);
            target.collect(out);
            messages.append(&mut target.outbox);
        }
        messages.retain(|(_, message)| matches!(message, Message::Replication(_)));
        for (to, message) in &messages {
            self.deliver(usize::from(&**to == "b"), message.clone());
        }
        messages
    }

    /// Flushes one node, and returns its effects without delivering them.
    fn flush(&mut self, node: usize) -> Vec<Effect> {
        let (mut out, target) = (Vec::new(), &mut self.nodes[node]);
        let mut data = EngineHandle {
            engine: &mut target.engine,
            now: 0,
        };
        target.node.flush(self.now, &mut data, &mut out);
        out
    }

    /// The in-sync set that the primary proposes in this round.
    fn proposal(&mut self) -> Option<Vec<Name>> {
        self.flush(0).into_iter().find_map(|effect| match effect {
            Effect::Send {
                message: Message::Request(ControllerRequest::UpdateInSync { in_sync, .. }),
                ..
            } => Some(in_sync.into_keys().collect()),
            _ => None,
        })
    }

    fn lease(&mut self) {
        let lease = ControllerResponse::Lease {
            to: 1,
            sent: self.now.as_micros() as u64,
            shard: 0,
            epoch: self.map.shards[0].epoch,
        };
        self.deliver(0, Message::Response(lease));
    }

    fn set(&mut self, value: &str) -> Barrier {
        let target = &mut self.nodes[0];
        target.execute(&["SET", "key", value]);
        let mut data = EngineHandle {
            engine: &mut target.engine,
            now: 0,
        };
        target.node.on_executed(&mut data)
    }

    fn release(&self, barrier: Barrier) -> Release {
        self.nodes[0].node.release(barrier, self.now)
    }
}

impl TestNode {
    fn collect(&mut self, effects: Vec<Effect>) {
        for effect in effects {
            if let Effect::Send { to, message } = effect {
                self.outbox.push((to, message));
            }
        }
    }

    fn execute(&mut self, args: &[&str]) -> String {
        let (mut session, mut out) = (Session::new(1), Vec::new());
        session.readonly = true;
        let request = Request::of(args);
        self.engine
            .execute(&mut session, request.args(), 0, &mut out);
        String::from_utf8(out).unwrap()
    }
}

fn id(name: &str) -> ProcessId {
    ProcessId {
        name: name.into(),
        incarnation: 1,
    }
}

#[test]
fn a_reply_is_sent_only_under_a_lease() {
    let mut fixture = Fixture::new(Acknowledge::Primary);
    assert!(fixture.nodes[0].node.admits(true, fixture.now).is_err());
    fixture.lease();
    assert_eq!(fixture.nodes[0].node.admits(true, fixture.now), Ok(()));
    let barrier = fixture.set("1");
    assert_eq!(fixture.release(barrier), Release::Send);
    fixture.now += LEASE;
    assert_eq!(fixture.release(barrier), Release::Wait);
    fixture.lease();
    assert_eq!(fixture.release(barrier), Release::Send);
    let target = &mut fixture.map.shards[0];
    (target.epoch, target.primary) = (2, Some(id("b")));
    fixture.publish_map();
    assert_eq!(fixture.release(barrier), Release::Discard);
}

#[test]
fn a_write_is_acknowledged_when_all_in_sync_have_it() {
    let mut fixture = Fixture::new(Acknowledge::Replica);
    fixture.lease();
    let refused = fixture.nodes[0].node.admits(true, fixture.now).unwrap_err();
    assert!(refused.to_string().starts_with("NOREPLICAS"));
    fixture.run();
    let target = &mut fixture.map.shards[0];
    target.in_sync.insert("b".into(), 1);
    target.revision += 1;
    fixture.publish_map();
    assert_eq!(fixture.nodes[0].node.admits(true, fixture.now), Ok(()));
    let barrier = fixture.set("1");
    assert_eq!(fixture.release(barrier), Release::Wait);
    fixture.run();
    assert_eq!(fixture.release(barrier), Release::Send);
    assert_eq!(fixture.nodes[1].execute(&["GET", "key"]), "$1\r\n1\r\n");
}

#[test]
fn a_proposed_replica_that_fails_is_withdrawn() {
    let mut fixture = Fixture::new(Acknowledge::Replica);
    fixture.run();
    fixture.now += Duration::from_millis(500);
    assert_eq!(fixture.proposal(), Some(vec!["a".into(), "b".into()]));
    // The proposal with b may or may not have been applied. Only a new revision proves that b is out.
    fixture.now += LEASE;
    assert_eq!(fixture.proposal(), Some(vec!["a".into()]));
}

#[test]
fn a_reconnecting_replica_catches_up() {
    let mut fixture = Fixture::new(Acknowledge::Primary);
    fixture.lease();
    fixture.set("1");
    fixture.run();
    assert!(fixture.nodes[1].node.is_complete());
    // The stream has timed out: the replica reconnects with a partial resync.
    fixture.set("2");
    fixture.now += LEASE;
    fixture.nodes[1].outbox.clear();
    fixture.run();
    assert_eq!(fixture.nodes[1].execute(&["GET", "key"]), "$1\r\n2\r\n");
    assert_eq!(
        fixture.nodes[1].node.offset(),
        fixture.nodes[0].node.offset()
    );
}

#[test]
fn replica_lag_is_the_time_since_the_latest_ack() {
    let mut fixture = Fixture::new(Acknowledge::Primary);
    let lag = |fixture: &Fixture| {
        let replica = &fixture.nodes[1].node.id().name;
        fixture.nodes[0].node.replica_lag(replica, fixture.now)
    };
    fixture.lease();
    fixture.run();
    fixture.now += LEASE / 10;
    assert_eq!(lag(&fixture), Some(LEASE / 10));
    fixture.set("1");
    fixture.run();
    assert_eq!(lag(&fixture), Some(Duration::ZERO));
}

#[test]
fn wait_counts_only_healthy_replicas() {
    let mut fixture = Fixture::new(Acknowledge::Primary);
    let written = |fixture: &Fixture, by: usize, barrier| {
        let node = &fixture.nodes[by].node;
        node.count_acked_replicas(barrier, fixture.now)
    };
    fixture.lease();
    fixture.run();
    let barrier = fixture.set("1");
    assert_eq!(written(&fixture, 0, barrier), Ok(0));
    assert_eq!(written(&fixture, 0, Barrier::default()), Ok(1));
    fixture.run();
    assert_eq!(written(&fixture, 0, barrier), Ok(1));
    assert_eq!(written(&fixture, 1, barrier), Err(WaitError::NotPrimary));
    fixture.now += LEASE;
    assert_eq!(written(&fixture, 0, barrier), Ok(0));
    fixture.map.shards[0].epoch = 2;
    fixture.publish_map();
    assert_eq!(written(&fixture, 0, barrier), Err(WaitError::EpochChanged));
}

impl Fixture {
    /// `acknowledge: Replica`, with b in sync.
    fn replicated() -> Self {
        let mut fixture = Fixture::new(Acknowledge::Replica);
        fixture.lease();
        fixture.run();
        fixture.map.layout.replicas = 1;
        fixture.map.layout.shards = 1;
        let shard = &mut fixture.map.shards[0];
        shard.in_sync.insert("b".into(), 1);
        shard.revision += 1;
        fixture.publish_map();
        fixture
    }

    /// Signals a node to stop, and returns the effects of that round.
    fn terminate(&mut self, at: usize) -> Vec<Effect> {
        let (mut out, target) = (Vec::new(), &mut self.nodes[at]);
        let mut data = EngineHandle {
            engine: &mut target.engine,
            now: 0,
        };
        target
            .node
            .step(Input::Shutdown, self.now, &mut data, &mut out);
        target.node.flush(self.now, &mut data, &mut out);
        out
    }
}

#[test]
fn a_silent_replica_is_no_copy_although_the_map_lists_it_in_sync() {
    let fixture = Fixture::replicated();
    let primary = &fixture.nodes[0].node;
    assert!(!primary.is_only_copy(fixture.now));
    assert!(primary.is_only_copy(fixture.now + LEASE));
}

#[test]
fn the_last_replica_stops_without_waiting() {
    assert!(
        Fixture::replicated()
            .terminate(1)
            .contains(&Effect::ShutdownComplete)
    );
}

#[test]
fn a_replica_that_is_promoted_while_it_stops_gets_time_to_hand_over() {
    let mut fixture = Fixture::replicated();
    let shard = &mut fixture.map.shards[0];
    shard.in_sync.insert("c".into(), 1);
    shard.revision += 1;
    fixture.publish_map();
    let exits_after = |fixture: &mut Fixture, wait: Duration| {
        fixture.now += wait;
        fixture.terminate(1).contains(&Effect::ShutdownComplete)
    };
    assert!(!exits_after(&mut fixture, Duration::ZERO));
    for _ in 0..19 {
        assert!(!exits_after(&mut fixture, LEASE / 10));
    }
    let shard = &mut fixture.map.shards[0];
    (shard.epoch, shard.revision, shard.primary) = (2, shard.revision + 1, Some(id("b")));
    fixture.publish_map();
    for _ in 0..19 {
        assert!(!exits_after(&mut fixture, LEASE / 10));
    }
    assert!((0..3).any(|_| exits_after(&mut fixture, LEASE / 10)));
}

#[test]
fn requests_wait_during_a_planned_failover_for_a_bounded_time() {
    let mut fixture = Fixture::replicated();
    let waits = |fixture: &Fixture, at: usize, after: Duration| {
        fixture.nodes[at].node.is_failing_over(fixture.now + after)
    };
    assert!(!waits(&fixture, 0, Duration::ZERO));
    fixture.terminate(0);
    assert!(waits(&fixture, 0, Duration::ZERO) && !waits(&fixture, 0, LEASE * 3));
    let shard = &mut fixture.map.shards[0];
    (shard.epoch, shard.revision, shard.primary) = (2, 3, Some(id("b")));
    fixture.publish_map();
    assert!(!waits(&fixture, 0, Duration::ZERO), "it redirects now");
    assert!(waits(&fixture, 1, Duration::ZERO) && !waits(&fixture, 1, LEASE));
    let lease = ControllerResponse::Lease {
        to: 1,
        sent: fixture.now.as_micros() as u64,
        shard: 0,
        epoch: 2,
    };
    fixture.deliver(1, Message::Response(lease));
    assert!(waits(&fixture, 1, Duration::ZERO), "no replica follows yet");
}

#[test]
fn failed_members_and_a_missing_controller_are_reported() {
    let mut fixture = Fixture::replicated();
    fixture.deliver(
        1,
        Message::Response(ControllerResponse::ActiveController(Some("a".into()))),
    );
    let view = |fixture: &Fixture| {
        let node = &fixture.nodes[1].node;
        let health = node.health(&fixture.map.shards[0], &"a".into());
        (health, node.slots_ok(fixture.now))
    };
    assert_eq!(view(&fixture), (Health::Online, 16384));
    fixture.deliver(
        1,
        Message::Response(ControllerResponse::Failed([id("a")].into())),
    );
    assert_eq!(view(&fixture), (Health::Failed, 0));
    fixture.deliver(1, Message::Response(ControllerResponse::Failed([].into())));
    assert_eq!(view(&fixture), (Health::Online, 16384));
    fixture.now += LEASE * 2;
    assert_eq!(view(&fixture), (Health::Online, 0));
}

/// A primary with a collection of several send windows, and a replica that has yet to copy it.
fn with_large_collection(add: &[&str]) -> Fixture {
    let mut fixture = Fixture::new(Acknowledge::Primary);
    let primary = &mut fixture.nodes[0];
    for number in 0..4000 {
        assert!(
            primary
                .execute(&[add, &[&format!("{number:01000}")]].concat())
                .starts_with(':')
        );
    }
    fixture
}

#[test]
fn a_large_collection_is_copied_in_small_messages_while_it_changes() {
    for (add, pop) in [
        (&["RPUSH", "c"][..], "RPOP"),
        (&["SADD", "c"], "SPOP"),
        (&["ZADD", "c", "1"], "ZPOPMAX"),
    ] {
        let mut fixture = with_large_collection(add);
        for _ in 0..20 {
            for (_, message) in fixture.round() {
                let envelope = crate::cluster::Envelope {
                    from: id("a"),
                    message,
                };
                assert!(envelope.encode().len() < 140 << 10);
            }
            fixture.nodes[0].execute(&[pop, "c"]);
        }
        fixture.run();
        let [primary, replica] = [0, 1].map(|at| {
            let mut out = Vec::new();
            fixture.nodes[at].engine.snapshot_next(
                &mut crate::Snapshot::of(&Slots::all()),
                1 << 30,
                &mut out,
            );
            out
        });
        assert!(
            primary == replica && fixture.nodes[1].node.is_complete(),
            "{pop}"
        );
    }
}

#[test]
fn writes_do_not_push_the_copy_of_a_large_collection_out_of_the_backlog() {
    let mut fixture = with_large_collection(&["RPUSH", "c"]);
    fixture.round();
    fixture.round();
    for _ in 0..9 {
        fixture.set(&"v".repeat(1 << 20));
    }
    let primary = &fixture.nodes[0].node;
    assert!(primary.should_throttle_writes(fixture.now));
    assert!(!primary.should_throttle_writes(fixture.now + LEASE));
    fixture.run();
    assert!(!fixture.nodes[0].node.should_throttle_writes(fixture.now));
}

#[test]
fn a_replica_that_applies_slowly_finishes_its_resync() {
    let mut fixture = with_large_collection(&["RPUSH", "c"]);
    for _ in 0..10 {
        fixture.round();
        fixture.round();
        fixture.now += LEASE;
    }
    assert!(fixture.nodes[1].node.is_complete());
}

#[test]
fn a_removed_node_does_not_rejoin_while_its_process_exits() {
    let mut fixture = Fixture::new(Acknowledge::Replica);
    let member = fixture.map.nodes.remove("b").unwrap();
    fixture.publish_map();
    fixture.now += LEASE;
    assert_eq!(fixture.flush(1), []);
    fixture.map.nodes.insert("b".into(), member);
    fixture.publish_map();
    assert_eq!(fixture.nodes[1].node.role(), Role::Idle);
}

#[test]
fn a_replica_does_not_acknowledge_a_write_that_it_cannot_apply() {
    let mut fixture = Fixture::new(Acknowledge::Replica);
    fixture.lease();
    fixture.run();
    let shard = &mut fixture.map.shards[0];
    shard.in_sync.insert("b".into(), 1);
    shard.revision += 1;
    fixture.publish_map();
    let applied = fixture.set("1");
    fixture.run();
    assert_eq!(fixture.release(applied), Release::Send);

    let corrupted = fixture.set("2");
    for effect in fixture.flush(0) {
        if let Effect::Send { mut message, .. } = effect
            && let Message::Replication(ReplicationMessage::Data { payload, .. }) = &mut message
        {
            *payload = Payload::Frames(vec![0xff; 3].into());
            fixture.deliver(1, message);
        }
    }
    fixture.run();
    assert_eq!(fixture.release(corrupted), Release::Wait);
    assert!(!fixture.nodes[1].node.is_complete());
}

#[test]
fn a_reassigned_replica_is_not_proposed_until_it_has_resynced() {
    let mut fixture = Fixture::replicated();
    let replicas = |fixture: &Fixture| fixture.nodes[0].node.replicas().count();
    fixture.map.shards[0].members.remove("b");
    fixture.publish_map();
    assert_eq!(replicas(&fixture), 1, "b is still a failover candidate");
    fixture.map.shards[0].in_sync.remove("b");
    fixture.map.shards[0].revision += 1;
    fixture.publish_map();
    assert!(!fixture.nodes[1].node.is_complete());

    fixture.map.shards[0].members.insert("b".into());
    fixture.publish_map();
    assert_eq!((fixture.proposal(), replicas(&fixture)), (None, 0));
    fixture.run();
    fixture.now += Duration::from_millis(500);
    assert_eq!(fixture.proposal(), Some(vec!["a".into(), "b".into()]));
}

#[test]
fn a_delayed_replication_stream_is_not_applied_as_an_import() {
    let mut fixture = Fixture::new(Acknowledge::Primary);
    fixture.set("old");
    fixture.round();
    let delayed = fixture.round();

    // b becomes the primary of the key's slot, and imports another slot from a.
    let slot = crate::slot::of(b"key");
    let source = &mut fixture.map.shards[0];
    source.members.remove("b");
    source.slots.remove(slot);
    source.migration = Some(crate::cluster::SlotMigration {
        id: 1,
        to: 1,
        slots: [slot + 1].into_iter().collect(),
    });
    fixture.map.shards.push(Shard {
        slots: [slot].into_iter().collect(),
        primary: Some(id("b")),
        ..Shard::default()
    });
    fixture.publish_map();
    assert_eq!(fixture.nodes[1].execute(&["SET", "key", "new"]), "+OK\r\n");
    fixture.flush(1);

    for (_, message) in delayed {
        fixture.deliver(1, message);
    }
    assert_eq!(fixture.nodes[1].execute(&["GET", "key"]), "$3\r\nnew\r\n");
}

#[test]
fn a_replica_that_is_only_proposed_does_not_make_a_write_replicated() {
    let mut fixture = Fixture::new(Acknowledge::Replica);
    fixture.run();
    fixture.now += Duration::from_millis(500);
    assert_eq!(fixture.proposal(), Some(vec!["a".into(), "b".into()]));
    fixture.lease();
    let barrier = fixture.set("1");
    fixture.run();
    assert_eq!(fixture.nodes[1].execute(&["GET", "key"]), "$1\r\n1\r\n");
    assert_eq!(fixture.release(barrier), Release::Wait);
}

#[test]
fn a_node_sends_its_renewals_to_the_controller_that_another_member_names() {
    let mut fixture = Fixture::new(Acknowledge::Primary);
    fixture.run();
    let redirect = ControllerResponse::ActiveController(Some("c".into()));
    fixture.deliver(1, Message::Response(redirect));
    fixture.now += Duration::from_millis(10);
    let renewals = fixture
        .flush(1)
        .into_iter()
        .filter_map(|effect| match effect {
            Effect::Send {
                to,
                message: Message::Request(ControllerRequest::Renew { .. }),
            } => Some(to),
            _ => None,
        });
    assert_eq!(Vec::from_iter(renewals), [Name::from("c")]);
}
