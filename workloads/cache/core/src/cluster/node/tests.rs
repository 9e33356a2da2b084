//! Tests of two nodes with their engines. The test controls the map and the clock.

use quorate_resp::Request;

use super::*;
use crate::{Engine, Session, Slots};

struct Place {
    node: Node,
    engine: Engine,
    said: Vec<(Name, Message)>,
}

struct Scene {
    places: Vec<Place>,
    map: Map,
    now: Duration,
}

const LEASE: Duration = Duration::from_millis(1500);

impl Scene {
    /// One shard, of which a is the primary and b a replica.
    fn new(acknowledge: Acknowledge) -> Self {
        let settings = Settings {
            acknowledge,
            group: vec!["a".into()],
            ..Settings::default()
        };
        let place = |name: &str| Place {
            node: Node::new(
                id(name),
                Contact::default(),
                settings.clone(),
                Duration::ZERO,
            ),
            engine: Engine::new(crate::Settings {
                cluster: true,
                journal: true,
                ..crate::Settings::default()
            }),
            said: Vec::new(),
        };
        let member = || crate::cluster::map::Member {
            incarnation: 1,
            contact: Contact::default(),
        };
        let shard = Shard {
            slots: Slots::all(),
            epoch: 1,
            revision: 1,
            emptied: 1,
            primary: Some(id("a")),
            members: ["a".into(), "b".into()].into(),
            in_sync: [("a".into(), 1)].into(),
            gives: None,
        };
        let mut scene = Scene {
            places: ["a", "b"].map(place).into(),
            map: Map {
                version: 1,
                nodes: [("a".into(), member()), ("b".into(), member())].into(),
                shards: vec![shard],
                ..Map::default()
            },
            now: Duration::from_secs(1),
        };
        scene.spread();
        scene
    }

    /// Sends the map to both nodes.
    fn spread(&mut self) {
        self.map.version += 1;
        let map = Arc::new(self.map.clone());
        for to in 0..2 {
            self.tell(to, Message::Tell(Tell::Map(map.clone())));
        }
    }

    fn tell(&mut self, to: usize, message: Message) {
        let from = id(if to == 0 { "b" } else { "a" });
        let input = Input::Message { from, message };
        let (mut out, now) = (Vec::new(), self.now);
        let place = &mut self.places[to];
        let mut data = Data {
            engine: &mut place.engine,
            now: 0,
        };
        place.node.step(input, now, &mut data, &mut out);
        place.hear(out);
    }

    /// Runs rounds until no replication messages remain.
    fn run(&mut self) {
        loop {
            let mut said = Vec::new();
            for place in &mut self.places {
                let mut out = Vec::new();
                let mut data = Data {
                    engine: &mut place.engine,
                    now: 0,
                };
                place.node.flush(self.now, &mut data, &mut out);
                place.hear(out);
                said.append(&mut place.said);
            }
            said.retain(|(_, message)| matches!(message, Message::Stream(_)));
            if said.is_empty() {
                return;
            }
            for (to, message) in said {
                self.tell(usize::from(&*to == "b"), message);
            }
        }
    }

    /// The in-sync set that the primary proposes in this round.
    fn proposal(&mut self) -> Option<Vec<Name>> {
        let (mut out, place) = (Vec::new(), &mut self.places[0]);
        let mut data = Data {
            engine: &mut place.engine,
            now: 0,
        };
        place.node.flush(self.now, &mut data, &mut out);
        out.into_iter().find_map(|effect| match effect {
            Effect::Send {
                message: Message::Ask(Ask::Sync { in_sync, .. }),
                ..
            } => Some(in_sync.into_keys().collect()),
            _ => None,
        })
    }

    fn lease(&mut self) {
        let lease = Tell::Lease {
            to: 1,
            sent: self.now.as_micros() as u64,
            shard: 0,
            epoch: self.map.shards[0].epoch,
        };
        self.tell(0, Message::Tell(lease));
    }

    fn set(&mut self, value: &str) -> Barrier {
        let place = &mut self.places[0];
        place.ask(&["SET", "key", value]);
        let mut data = Data {
            engine: &mut place.engine,
            now: 0,
        };
        place.node.executed(&mut data)
    }

    fn verdict(&self, barrier: Barrier) -> Verdict {
        self.places[0].node.verdict(barrier, self.now)
    }
}

impl Place {
    fn hear(&mut self, effects: Vec<Effect>) {
        for effect in effects {
            if let Effect::Send { to, message } = effect {
                self.said.push((to, message));
            }
        }
    }

    fn ask(&mut self, words: &[&str]) -> String {
        let (mut session, mut out) = (Session::new(1), Vec::new());
        session.readonly = true;
        let request = Request::of(words);
        self.engine
            .execute(&mut session, request.args(), 0, &mut out);
        String::from_utf8(out).unwrap()
    }
}

fn id(name: &str) -> Id {
    Id {
        name: name.into(),
        incarnation: 1,
    }
}

#[test]
fn a_reply_leaves_under_the_lease_alone() {
    let mut scene = Scene::new(Acknowledge::Primary);
    assert!(scene.places[0].node.admits(true, scene.now).is_err());
    scene.lease();
    assert_eq!(scene.places[0].node.admits(true, scene.now), Ok(()));
    let barrier = scene.set("1");
    assert_eq!(scene.verdict(barrier), Verdict::Go);
    scene.now += LEASE;
    assert_eq!(scene.verdict(barrier), Verdict::Wait);
    scene.lease();
    assert_eq!(scene.verdict(barrier), Verdict::Go);
    let place = &mut scene.map.shards[0];
    (place.epoch, place.primary) = (2, Some(id("b")));
    scene.spread();
    assert_eq!(scene.verdict(barrier), Verdict::Gone);
}

#[test]
fn a_write_is_acknowledged_when_all_in_sync_have_it() {
    let mut scene = Scene::new(Acknowledge::Replica);
    scene.lease();
    let refused = scene.places[0].node.admits(true, scene.now).unwrap_err();
    assert!(refused.to_string().starts_with("NOREPLICAS"));
    scene.run();
    let place = &mut scene.map.shards[0];
    place.in_sync.insert("b".into(), 1);
    place.revision += 1;
    scene.spread();
    assert_eq!(scene.places[0].node.admits(true, scene.now), Ok(()));
    let barrier = scene.set("1");
    assert_eq!(scene.verdict(barrier), Verdict::Wait);
    scene.run();
    assert_eq!(scene.verdict(barrier), Verdict::Go);
    assert_eq!(scene.places[1].ask(&["GET", "key"]), "$1\r\n1\r\n");
}

#[test]
fn who_was_proposed_and_is_gone_is_not_waited_for() {
    let mut scene = Scene::new(Acknowledge::Replica);
    scene.run();
    scene.now += Duration::from_millis(500);
    assert_eq!(scene.proposal(), Some(vec!["a".into(), "b".into()]));
    // The proposal with b may or may not have been applied. Only a new revision proves that b is out.
    scene.now += LEASE;
    assert_eq!(scene.proposal(), Some(vec!["a".into()]));
}

#[test]
fn a_replica_that_comes_back_gets_what_it_lacks() {
    let mut scene = Scene::new(Acknowledge::Primary);
    scene.lease();
    scene.set("1");
    scene.run();
    assert!(scene.places[1].node.is_whole());
    // The stream has timed out: the replica reconnects with a partial resync.
    scene.set("2");
    scene.now += LEASE;
    scene.places[1].said.clear();
    scene.run();
    assert_eq!(scene.places[1].ask(&["GET", "key"]), "$1\r\n2\r\n");
    assert_eq!(scene.places[1].node.offset(), scene.places[0].node.offset());
}

#[test]
fn replicas_that_have_a_write_are_counted_while_they_are_there() {
    let mut scene = Scene::new(Acknowledge::Primary);
    let written = |scene: &Scene, by: usize, barrier| {
        let node = &scene.places[by].node;
        node.written_by(barrier, scene.now)
    };
    scene.lease();
    scene.run();
    let barrier = scene.set("1");
    assert_eq!(written(&scene, 0, barrier), Ok(0));
    assert_eq!(written(&scene, 0, Barrier::default()), Ok(1));
    scene.run();
    assert_eq!(written(&scene, 0, barrier), Ok(1));
    assert_eq!(written(&scene, 1, barrier), Err(Uncounted::Follows));
    scene.now += LEASE;
    assert_eq!(written(&scene, 0, barrier), Ok(0));
    scene.map.shards[0].epoch = 2;
    scene.spread();
    assert_eq!(written(&scene, 0, barrier), Err(Uncounted::AnotherEpoch));
}

impl Scene {
    /// `acknowledge: Replica`, with b in sync.
    fn replicated() -> Self {
        let mut scene = Scene::new(Acknowledge::Replica);
        scene.lease();
        scene.run();
        scene.map.layout.replicas = 1;
        scene.map.layout.shards = 1;
        let shard = &mut scene.map.shards[0];
        shard.in_sync.insert("b".into(), 1);
        shard.revision += 1;
        scene.spread();
        scene
    }

    /// Signals a node to stop, and returns the effects of that round.
    fn terminate(&mut self, at: usize) -> Vec<Effect> {
        let (mut out, place) = (Vec::new(), &mut self.places[at]);
        let mut data = Data {
            engine: &mut place.engine,
            now: 0,
        };
        place.node.step(Input::Leave, self.now, &mut data, &mut out);
        place.node.flush(self.now, &mut data, &mut out);
        out
    }
}

#[test]
fn a_silent_replica_is_no_copy_although_the_map_lists_it_in_sync() {
    let scene = Scene::replicated();
    let primary = &scene.places[0].node;
    assert!(!primary.is_only_copy(scene.now));
    assert!(primary.is_only_copy(scene.now + LEASE));
}

#[test]
fn the_last_replica_stops_without_waiting() {
    assert!(Scene::replicated().terminate(1).contains(&Effect::Left));
}

#[test]
fn requests_wait_during_a_planned_failover_for_a_bounded_time() {
    let mut scene = Scene::replicated();
    let waits = |scene: &Scene, at: usize, after: Duration| {
        scene.places[at].node.is_failing_over(scene.now + after)
    };
    assert!(!waits(&scene, 0, Duration::ZERO));
    scene.terminate(0);
    assert!(waits(&scene, 0, Duration::ZERO) && !waits(&scene, 0, LEASE * 3));
    let shard = &mut scene.map.shards[0];
    (shard.epoch, shard.revision, shard.primary) = (2, 3, Some(id("b")));
    scene.spread();
    assert!(!waits(&scene, 0, Duration::ZERO), "it redirects now");
    assert!(waits(&scene, 1, Duration::ZERO) && !waits(&scene, 1, LEASE));
    let lease = Tell::Lease {
        to: 1,
        sent: scene.now.as_micros() as u64,
        shard: 0,
        epoch: 2,
    };
    scene.tell(1, Message::Tell(lease));
    assert!(waits(&scene, 1, Duration::ZERO), "no replica follows yet");
}

#[test]
fn failed_members_and_a_missing_controller_are_reported() {
    let mut scene = Scene::replicated();
    scene.tell(1, Message::Tell(Tell::Ruler(Some("a".into()))));
    let view = |scene: &Scene| {
        let node = &scene.places[1].node;
        let health = node.health(&scene.map.shards[0], &"a".into());
        (health, node.slots_ok(scene.now))
    };
    assert_eq!(view(&scene), (Health::Online, 16384));
    scene.tell(1, Message::Tell(Tell::Failed([id("a")].into())));
    assert_eq!(view(&scene), (Health::Failed, 0));
    scene.tell(1, Message::Tell(Tell::Failed([].into())));
    assert_eq!(view(&scene), (Health::Online, 16384));
    scene.now += LEASE * 2;
    assert_eq!(view(&scene), (Health::Online, 0));
}
