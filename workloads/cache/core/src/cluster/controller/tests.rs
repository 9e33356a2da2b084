//! Controller tests against a fake Raft group that responds immediately.

use super::*;
use crate::cluster::map::Contact;
use crate::cluster::settings::Settings;

struct Scene {
    controller: Controller,
    map: Map,
    now: Duration,
    /// Messages sent to nodes since the last check.
    told: Vec<(Name, Tell)>,
    /// Reads that are not answered yet.
    reads: Vec<u64>,
    answers_reads: bool,
}

const LEASE: Duration = Duration::from_millis(1500);

fn id(name: &str) -> Id {
    Id {
        name: name.into(),
        incarnation: 1,
    }
}

impl Scene {
    /// One shard on a and b. The active controller is a.
    fn new() -> Self {
        let settings = Settings {
            group: vec!["a".into()],
            ..Settings::default()
        };
        assert_eq!((settings.lease, settings.validate()), (LEASE, Ok(())));
        let mut scene = Scene {
            controller: Controller::new(id("a"), settings, Duration::ZERO),
            map: Map::default(),
            now: Duration::ZERO,
            told: Vec::new(),
            reads: Vec::new(),
            answers_reads: true,
        };
        scene.step(Input::Leader(Some("a".into())));
        for name in ["a", "b"] {
            let register = Ask::Register {
                replaces: None,
                contact: Contact::default(),
            };
            scene.ask(name, register);
            scene.renew(name);
        }
        scene.step(Input::Want(Layout {
            generation: 1,
            shards: 1,
            replicas: 1,
        }));
        scene
    }

    fn step(&mut self, input: Input) {
        let mut inputs = vec![input];
        while let Some(input) = inputs.pop() {
            let mut effects = Vec::new();
            self.controller.step(input, self.now, &mut effects);
            for effect in effects {
                match effect {
                    Effect::Send { to, message } => {
                        if let Message::Tell(tell) = message {
                            self.told.push((to, tell));
                        }
                    }
                    Effect::Read { round } if self.answers_reads => {
                        let map = Some(Arc::new(self.map.clone()));
                        inputs.push(Input::Read { round, map });
                    }
                    Effect::Read { round } => self.reads.push(round),
                    Effect::Propose { ticket, command } => {
                        let outcome =
                            Outcome::Applied(Machine::run(&mut self.map, command).unwrap());
                        inputs.push(Input::Map(Arc::new(self.map.clone())));
                        inputs.push(Input::Proposed { ticket, outcome });
                    }
                }
            }
        }
    }

    fn ask(&mut self, name: &str, ask: Ask) {
        let from = id(name);
        self.step(Input::Ask { from, ask });
    }

    fn renew(&mut self, name: &str) {
        let renew = Ask::Renew {
            sent: self.now.as_micros() as u64,
            version: 0,
            position: Some(Position::default()),
        };
        self.ask(name, renew);
    }

    fn wait(&mut self, time: Duration) {
        self.now += time;
        self.step(Input::Tick);
    }

    fn primary(&self) -> Option<&str> {
        let primary = self.map.shards[0].primary.as_ref();
        primary.map(|id| &*id.name)
    }

    fn leases(&mut self) -> usize {
        let told = std::mem::take(&mut self.told).into_iter();
        told.filter(|(_, tell)| matches!(tell, Tell::Lease { .. }))
            .count()
    }

    fn both_in_sync(&mut self) {
        let in_sync = [("a".into(), 1), ("b".into(), 1)].into();
        let place = &self.map.shards[0];
        let sync = Ask::Sync {
            shard: 0,
            epoch: place.epoch,
            revision: place.revision,
            in_sync,
        };
        self.ask("a", sync);
        assert_eq!(self.map.shards[0].in_sync.len(), 2);
    }
}

#[test]
fn the_first_nodes_get_slots_and_a_primary() {
    let scene = Scene::new();
    assert_eq!(scene.primary(), Some("a"));
    assert_eq!(scene.map.shards[0].members.len(), 2);
}

#[test]
fn another_is_appointed_when_the_lease_is_over_on_the_slowest_clock() {
    let mut scene = Scene::new();
    scene.both_in_sync();
    scene.renew("a");
    assert_eq!(scene.leases(), 1);
    scene.wait(LEASE);
    scene.renew("b");
    assert_eq!(scene.primary(), Some("a"));
    scene.wait(LEASE / 20);
    scene.renew("b");
    assert_eq!((scene.primary(), scene.map.shards[0].epoch), (Some("b"), 2));
}

#[test]
fn a_lease_rests_on_a_read_that_began_after_it_was_asked_for() {
    let mut scene = Scene::new();
    scene.leases();
    scene.answers_reads = false;
    scene.renew("a");
    assert_eq!((scene.reads.len(), scene.leases()), (1, 0));
    // Another controller has become active.
    let ruler = id("b");
    scene.map.apply(Command::Reign { ruler, token: 1 });
    let (round, map) = (scene.reads[0], Some(Arc::new(scene.map.clone())));
    scene.step(Input::Leader(Some("b".into())));
    scene.step(Input::Read { round, map });
    assert_eq!(scene.leases(), 0);
}

#[test]
fn a_new_ruler_waits_a_whole_lease() {
    let mut scene = Scene::new();
    scene.both_in_sync();
    scene.wait(LEASE * 2 / 3);
    // It lost the active role and regains it. The leases granted in between are unknown.
    let ruler = id("b");
    scene.map.apply(Command::Reign { ruler, token: 1 });
    scene.step(Input::Map(Arc::new(scene.map.clone())));
    scene.wait(LEASE);
    scene.renew("b");
    assert_eq!(scene.primary(), Some("a"));
    scene.wait(LEASE);
    scene.renew("b");
    assert_eq!(scene.primary(), Some("b"));
}

#[test]
fn who_resigns_is_followed_at_once() {
    let mut scene = Scene::new();
    scene.both_in_sync();
    scene.renew("a");
    scene.ask("a", Ask::Resign { shard: 0, epoch: 1 });
    scene.renew("b");
    assert_eq!(scene.primary(), Some("b"));
}

#[test]
fn who_gives_a_shard_up_for_nothing_has_it_again() {
    let mut scene = Scene::new();
    scene.ask("a", Ask::Resign { shard: 0, epoch: 1 });
    scene.renew("a");
    assert_eq!((scene.primary(), scene.map.shards[0].epoch), (Some("a"), 2));
    assert_eq!(scene.map.shards[0].emptied, 1);
}

#[test]
fn a_node_that_shall_hold_nothing_is_forgotten_when_it_is_gone() {
    let mut scene = Scene::new();
    let register = Ask::Register {
        replaces: None,
        contact: Contact::default(),
    };
    scene.ask("n-2", register);
    scene.renew("n-2");
    let seconds = Duration::from_secs;
    scene.wait(seconds(3));
    assert!(scene.map.nodes.contains_key("n-2"));
    scene.wait(seconds(2));
    assert!(!scene.map.nodes.contains_key("n-2"));
}

#[test]
fn a_dead_primarys_wish_to_go_on_alone_does_not_empty_its_shard() {
    let mut scene = Scene::new();
    scene.both_in_sync();
    let from = Id {
        incarnation: 2,
        ..id("a")
    };
    let ask = Ask::Register {
        replaces: Some(1),
        contact: Contact::default(),
    };
    scene.step(Input::Ask { from, ask });
    let place = &scene.map.shards[0];
    let alone = Ask::Sync {
        shard: 0,
        epoch: place.epoch,
        revision: place.revision,
        in_sync: [("a".into(), 1)].into(),
    };
    scene.ask("a", alone);
    scene.wait(LEASE * 2);
    scene.renew("b");
    assert_eq!(
        (scene.primary(), scene.map.shards[0].emptied),
        (Some("b"), 1)
    );
}

#[test]
fn a_command_above_the_feature_level_is_not_proposed() {
    let mut scene = Scene::new();
    for (level, is_registered) in [(0, false), (FIRST_LEVEL, true)] {
        scene.step(Input::Level(level));
        let register = Ask::Register {
            replaces: None,
            contact: Contact::default(),
        };
        scene.ask("c", register);
        assert_eq!(scene.map.nodes.contains_key("c"), is_registered);
    }
}

#[test]
fn silent_members_are_reported_only_on_request() {
    let mut scene = Scene::new();
    let reports = |scene: &mut Scene| -> Vec<Tell> {
        let told = scene.told.drain(..).map(|(_, tell)| tell);
        told.filter(|tell| matches!(tell, Tell::Failed(_)))
            .collect()
    };
    scene.ask("a", Ask::FAILURES);
    assert_eq!(reports(&mut scene), [], "the controller is too new to know");
    scene.now += LEASE * 2;
    scene.renew("a");
    assert_eq!(reports(&mut scene), []);
    scene.ask("a", Ask::FAILURES);
    assert_eq!(reports(&mut scene), [Tell::Failed([id("b")].into())]);
    scene.renew("b");
    scene.ask("a", Ask::FAILURES);
    assert_eq!(reports(&mut scene), [Tell::Failed([].into())]);
}
