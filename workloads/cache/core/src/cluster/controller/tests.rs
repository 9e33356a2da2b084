//! Tests of the Cache cluster's controller against a fake Raft group that responds immediately.

mod recovery;

use quorate_multi_raft_core::metadata::Controller as _;

use super::*;
use crate::cluster::map::{DataLoss, Endpoint};
use crate::cluster::settings::{Acknowledge, Settings};

struct Fixture {
    controller: Controller,
    map: ClusterMap,
    now: Duration,
    /// Messages sent to nodes since the last check.
    responses: Vec<(Name, ControllerResponse)>,
    /// Reads that are not answered yet.
    reads: Vec<u64>,
    answers_reads: bool,
}

const LEASE: Duration = Duration::from_millis(1500);

fn id(name: &str) -> ProcessId {
    ProcessId {
        name: name.into(),
        incarnation: 1,
    }
}

impl Fixture {
    /// One shard on a and b. The active controller is a.
    fn new() -> Self {
        Self::of(&["a", "b"], 1, false)
    }

    fn without_nodes(controller: &str, is_persistent: bool) -> Self {
        let settings = Settings {
            group: vec![controller.into()],
            is_persistent,
            ..Settings::default()
        };
        assert_eq!((settings.lease, settings.validate()), (LEASE, Ok(())));
        let mut fixture = Fixture {
            controller: Controller::new(id(controller), settings, Duration::ZERO),
            map: ClusterMap::default(),
            now: Duration::ZERO,
            responses: Vec::new(),
            reads: Vec::new(),
            answers_reads: true,
        };
        fixture.step(Input::Leader(Some(controller.into())));
        fixture
    }

    fn register(&mut self, name: &str) {
        let register = ControllerRequest::Register {
            replaces: None,
            endpoint: Endpoint::default(),
        };
        self.request(name, register);
    }

    /// These nodes in equal shards, with only the primaries in sync. The first is the active controller.
    fn of(names: &[&str], shards: u32, is_persistent: bool) -> Self {
        let mut fixture = Self::without_nodes(names[0], is_persistent);
        names.iter().for_each(|name| fixture.register(name));
        fixture.step(Input::Event(Event::SetLayout(Layout {
            generation: 1,
            shards,
            replicas: names.len() as u32 / shards - 1,
        })));
        names.iter().for_each(|name| fixture.report(name, None));
        fixture
    }

    /// A heartbeat of a node's registered process, which has the latest map and this epoch and offset.
    fn report(&mut self, name: &str, position: Option<(u64, u64)>) {
        let from = self.map.process(&name.into()).unwrap();
        let renew = ControllerRequest::Renew {
            sent: self.now.as_micros() as u64,
            version: self.map.version,
            position: position.map(|(epoch, offset)| Position { epoch, offset }),
        };
        self.step(Input::Event(Event::Request(from, renew)));
    }

    fn step(&mut self, input: Input) {
        let mut inputs = vec![input];
        while let Some(input) = inputs.pop() {
            let mut effects = Vec::new();
            self.controller.step(input, self.now, &mut effects);
            for effect in effects {
                match effect {
                    Effect::Output((to, message)) => {
                        if let Message::Response(response) = message {
                            self.responses.push((to, response));
                        }
                    }
                    Effect::Read { id: round } if self.answers_reads => {
                        let map = Some(Arc::new(self.map.clone()));
                        inputs.push(Input::Read {
                            id: round,
                            state: map,
                        });
                    }
                    Effect::Read { id: round } => self.reads.push(round),
                    Effect::Propose { id, command, .. } => {
                        let outcome =
                            Outcome::Applied(MapStateMachine::run(&mut self.map, command).unwrap());
                        inputs.push(Input::State(Arc::new(self.map.clone())));
                        inputs.push(Input::Proposed { id, outcome });
                    }
                }
            }
        }
    }

    fn request(&mut self, name: &str, request: ControllerRequest) {
        let from = id(name);
        self.step(Input::Event(Event::Request(from, request)));
    }

    fn renew(&mut self, name: &str) {
        let renew = ControllerRequest::Renew {
            sent: self.now.as_micros() as u64,
            version: 0,
            position: Some(Position::default()),
        };
        self.request(name, renew);
    }

    /// A heartbeat of a node that has this map version and no complete data.
    fn renew_empty(&mut self, name: &str, version: u64) {
        let renew = ControllerRequest::Renew {
            sent: self.now.as_micros() as u64,
            version,
            position: None,
        };
        self.request(name, renew);
    }

    fn restart(&mut self, name: &str) {
        let from = ProcessId {
            incarnation: 2,
            ..id(name)
        };
        let request = ControllerRequest::Register {
            replaces: Some(1),
            endpoint: Endpoint::default(),
        };
        self.step(Input::Event(Event::Request(from, request)));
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
        let responses = std::mem::take(&mut self.responses).into_iter();
        responses
            .filter(|(_, response)| matches!(response, ControllerResponse::Lease { .. }))
            .count()
    }

    fn both_in_sync(&mut self) {
        let in_sync = [("a".into(), 1), ("b".into(), 1)].into();
        let state = &self.map.shards[0];
        let sync = ControllerRequest::UpdateInSync {
            shard: 0,
            epoch: state.epoch,
            revision: state.revision,
            in_sync,
        };
        self.request("a", sync);
        assert_eq!(self.map.shards[0].in_sync.len(), 2);
    }
}

#[test]
fn the_first_nodes_get_slots_and_a_primary() {
    let fixture = Fixture::new();
    assert_eq!(fixture.primary(), Some("a"));
    assert_eq!(fixture.map.shards[0].members.len(), 2);
}

#[test]
fn failover_waits_for_the_lease_on_the_slowest_clock() {
    let mut fixture = Fixture::new();
    fixture.both_in_sync();
    fixture.renew("a");
    assert_eq!(fixture.leases(), 1);
    fixture.wait(LEASE);
    fixture.renew("b");
    assert_eq!(fixture.primary(), Some("a"));
    fixture.wait(LEASE / 20);
    fixture.renew("b");
    assert_eq!(
        (fixture.primary(), fixture.map.shards[0].epoch),
        (Some("b"), 2)
    );
}

#[test]
fn a_lease_needs_a_read_started_after_the_renewal() {
    let mut fixture = Fixture::new();
    fixture.leases();
    fixture.answers_reads = false;
    fixture.renew("a");
    assert_eq!((fixture.reads.len(), fixture.leases()), (1, 0));
    // Another controller has become active.
    let controller = id("b");
    fixture.map.apply(Command::Activate {
        controller,
        token: 1,
    });
    let (round, map) = (fixture.reads[0], Some(Arc::new(fixture.map.clone())));
    fixture.step(Input::Leader(Some("b".into())));
    fixture.step(Input::Read {
        id: round,
        state: map,
    });
    assert_eq!(fixture.leases(), 0);
}

#[test]
fn a_new_controller_waits_a_whole_lease() {
    let mut fixture = Fixture::new();
    fixture.both_in_sync();
    fixture.wait(LEASE * 2 / 3);
    // It lost the active role and regains it. The leases granted in between are unknown.
    let controller = id("b");
    fixture.map.apply(Command::Activate {
        controller,
        token: 1,
    });
    fixture.step(Input::State(Arc::new(fixture.map.clone())));
    fixture.wait(LEASE);
    fixture.renew("b");
    assert_eq!(fixture.primary(), Some("a"));
    fixture.wait(LEASE);
    fixture.renew("b");
    assert_eq!(fixture.primary(), Some("b"));
}

#[test]
fn a_resignation_fails_over_immediately() {
    let mut fixture = Fixture::new();
    fixture.both_in_sync();
    fixture.renew("a");
    fixture.request("a", ControllerRequest::Resign { shard: 0, epoch: 1 });
    fixture.renew("b");
    assert_eq!(fixture.primary(), Some("b"));
}

#[test]
fn a_failover_is_lossy_unless_the_primary_resigned_or_waited_for_its_replicas() {
    for (acknowledge, resigns, is_lossy) in [
        (Acknowledge::Primary, false, true),
        (Acknowledge::Primary, true, false),
        (Acknowledge::Replica, false, false),
    ] {
        let mut fixture = Fixture::new();
        fixture.controller.settings.acknowledge = acknowledge;
        fixture.both_in_sync();
        fixture.renew("a");
        if resigns {
            fixture.request("a", ControllerRequest::Resign { shard: 0, epoch: 1 });
        } else {
            fixture.wait(LEASE * 2);
        }
        assert!(fixture.controller.lossy_failovers().is_empty());
        fixture.renew("b");
        assert_eq!(fixture.primary(), Some("b"));
        let expected = LossyFailover {
            epoch: 2,
            from: "a".into(),
            to: id("b"),
        };
        assert_eq!(
            fixture.controller.lossy_failovers().get(&0),
            is_lossy.then_some(&expected)
        );
    }
}

#[test]
fn a_resigned_primary_without_candidates_is_promoted_again() {
    let mut fixture = Fixture::new();
    fixture.request("a", ControllerRequest::Resign { shard: 0, epoch: 1 });
    fixture.renew("a");
    assert_eq!(
        (fixture.primary(), fixture.map.shards[0].epoch),
        (Some("a"), 2)
    );
    assert_eq!(fixture.map.shards[0].recovery_epoch, 1);
}

#[test]
fn a_silent_surplus_node_is_forgotten() {
    let mut fixture = Fixture::new();
    let register = ControllerRequest::Register {
        replaces: None,
        endpoint: Endpoint::default(),
    };
    fixture.request("n-2", register);
    fixture.renew("n-2");
    let seconds = Duration::from_secs;
    fixture.wait(seconds(3));
    assert!(fixture.map.nodes.contains_key("n-2"));
    fixture.wait(seconds(2));
    assert!(!fixture.map.nodes.contains_key("n-2"));
}

#[test]
fn a_surplus_node_is_not_forgotten_before_its_first_heartbeat_is_due() {
    let mut fixture = Fixture::new();
    let seconds = Duration::from_secs;
    // The second time, the controller has an old heartbeat under this name.
    for _ in 0..2 {
        fixture.wait(seconds(60));
        assert!(!fixture.map.nodes.contains_key("n-2"));
        let register = ControllerRequest::Register {
            replaces: None,
            endpoint: Endpoint::default(),
        };
        fixture.request("n-2", register);
        fixture.wait(seconds(3));
        assert!(fixture.map.nodes.contains_key("n-2"));
        fixture.renew("n-2");
    }
}

#[test]
fn a_dead_primarys_in_sync_update_does_not_empty_its_shard() {
    let mut fixture = Fixture::new();
    fixture.both_in_sync();
    fixture.restart("a");
    let state = &fixture.map.shards[0];
    let alone = ControllerRequest::UpdateInSync {
        shard: 0,
        epoch: state.epoch,
        revision: state.revision,
        in_sync: [("a".into(), 1)].into(),
    };
    fixture.request("a", alone);
    fixture.wait(LEASE * 2);
    fixture.renew("b");
    assert_eq!(
        (fixture.primary(), fixture.map.shards[0].recovery_epoch),
        (Some("b"), 1)
    );
}

#[test]
fn an_in_sync_replica_without_data_does_not_block_failover() {
    let mut fixture = Fixture::new();
    fixture.both_in_sync();
    fixture.wait(LEASE * 2);
    fixture.renew_empty("b", fixture.map.version);
    assert_eq!(fixture.primary(), Some("a"), "a may still have the data");
    fixture.restart("a");
    fixture.report("b", None);
    fixture.report("b", None);
    assert_eq!(fixture.map.shards[0].epoch, 1, "a may have it on its disk");
    fixture.report("a", None);
    assert_eq!(
        (fixture.primary(), fixture.map.shards[0].recovery_epoch),
        (Some("a"), 2)
    );
}

#[test]
fn a_heartbeat_from_before_a_resync_does_not_empty_the_shard() {
    let mut fixture = Fixture::new();
    let during_resync = fixture.map.version;
    fixture.both_in_sync();
    fixture.restart("a");
    fixture.wait(LEASE * 2);
    fixture.renew_empty("b", during_resync);
    fixture.renew("b");
    assert_eq!(
        (fixture.primary(), fixture.map.shards[0].recovery_epoch),
        (Some("b"), 1)
    );
}

#[test]
fn a_command_above_the_feature_level_is_not_proposed() {
    let mut fixture = Fixture::new();
    for (level, is_registered) in [(0, false), (MIN_FEATURE_LEVEL, true)] {
        fixture.step(Input::Level(level));
        let register = ControllerRequest::Register {
            replaces: None,
            endpoint: Endpoint::default(),
        };
        fixture.request("c", register);
        assert_eq!(fixture.map.nodes.contains_key("c"), is_registered);
    }
}

#[test]
fn silent_members_are_reported_only_on_request() {
    let mut fixture = Fixture::new();
    let reports = |fixture: &mut Fixture| -> Vec<ControllerResponse> {
        let responses = fixture.responses.drain(..).map(|(_, response)| response);
        responses
            .filter(|response| matches!(response, ControllerResponse::Failed(_)))
            .collect()
    };
    fixture.request("a", ControllerRequest::FAILURES);
    assert_eq!(
        reports(&mut fixture),
        [],
        "the controller is too new to know"
    );
    fixture.now += LEASE * 2;
    fixture.renew("a");
    assert_eq!(reports(&mut fixture), []);
    fixture.request("a", ControllerRequest::FAILURES);
    assert_eq!(
        reports(&mut fixture),
        [ControllerResponse::Failed([id("b")].into())]
    );
    assert_eq!(fixture.controller.failed_members(fixture.now), ["b"]);
    fixture.renew("b");
    assert!(fixture.controller.failed_members(fixture.now).is_empty());
    fixture.request("a", ControllerRequest::FAILURES);
    assert_eq!(
        reports(&mut fixture),
        [ControllerResponse::Failed([].into())]
    );
}

#[test]
fn a_failover_asks_the_candidates_for_their_positions_once() {
    let mut fixture = Fixture::new();
    fixture.both_in_sync();
    fixture.renew("a");
    fixture.responses.clear();
    fixture.wait(LEASE * 11 / 10);
    fixture.wait(LEASE / 100);
    let asked = fixture.responses.iter().filter_map(|(to, response)| {
        matches!(response, ControllerResponse::ReportPosition).then_some(&**to)
    });
    assert_eq!(Vec::from_iter(asked), ["a", "b"]);
}

#[test]
fn shards_are_created_without_a_missing_node_only_late_and_without_persistence() {
    for is_persistent in [false, true] {
        let mut fixture = Fixture::without_nodes("a", is_persistent);
        fixture.register("a");
        fixture.step(Input::Event(Event::SetLayout(Layout {
            generation: 1,
            shards: 1,
            replicas: 1,
        })));
        fixture.wait(Settings::default().bootstrap_wait - Duration::from_millis(1));
        assert!(fixture.map.shards.is_empty());
        fixture.wait(Duration::from_millis(1));
        assert_eq!(fixture.map.shards.is_empty(), is_persistent);
    }
}
