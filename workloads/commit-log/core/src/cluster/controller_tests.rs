//! Tests of the controller's timers, its queue of requests, and changes of the Raft leader.

use std::sync::Arc;
use std::time::Duration;

use quorate_multi_raft_core::metadata::{self, Controller as _};

use super::control::{Controller, Effect, Input};
use super::*;

const ALLOCATE: Command = Command::AllocateProducerIds(AllocateProducerIds {});

/// The active controller 0, with sessions of one second.
struct Fixture(Controller);

impl Fixture {
    fn new(state: ClusterMetadata) -> Self {
        let mut this = Self(Controller::new(0, Duration::from_secs(1), Duration::ZERO));
        for input in [
            leader(0),
            Input::Level(state::MIN_FEATURE_LEVEL),
            Input::State(Arc::new(ClusterMetadata {
                version: 1,
                ..state
            })),
        ] {
            this.step(0, input);
        }
        this
    }

    /// Returns the proposed commands and the sent messages.
    fn step(&mut self, millis: u64, input: Input) -> (Vec<Command>, Vec<(i32, Message)>) {
        let (mut effects, mut commands, mut messages) = (Vec::new(), Vec::new(), Vec::new());
        self.0
            .step(input, Duration::from_millis(millis), &mut effects);
        for effect in effects {
            match effect {
                Effect::Propose { command, .. } => commands = wire::decode(command).unwrap(),
                Effect::Output(sent) => messages.push(sent),
                Effect::Read { .. } => {}
            }
        }
        (commands, messages)
    }

    fn regain_leadership(&mut self, millis: u64) {
        for id in [1, 0] {
            assert_eq!(self.step(millis, leader(id)).0, []);
        }
    }
}

fn leader(id: i32) -> Input {
    Input::Leader(Some(format!("log-{id}")))
}

fn from_broker(session: i64, message: Message) -> Input {
    Input::Event(Envelope {
        from: 1,
        session,
        number: 0,
        message,
    })
}

fn heartbeat(session: i64, version: i64) -> Input {
    from_broker(session, Message::Heartbeat(BrokerHeartbeat { version }))
}

fn request(number: i64, count: usize) -> Input {
    from_broker(
        0,
        Message::Request(ControllerRequest {
            number,
            commands: vec![ALLOCATE; count],
        }),
    )
}

fn ended(id: u64) -> Input {
    Input::Proposed {
        id,
        outcome: metadata::Outcome::Unknown,
    }
}

fn one_broker() -> ClusterMetadata {
    ClusterMetadata {
        brokers: [(1, BrokerRegistration::default())].into(),
        ..Default::default()
    }
}

#[test]
fn a_new_controller_waits_four_sessions_before_each_preferred_election() {
    let partitions = vec![PartitionState {
        replicas: vec![0, 1],
        isr: [0, 1].into(),
        leader: 1,
        ..Default::default()
    }];
    let mut it = Fixture::new(ClusterMetadata {
        topics: [(
            "t".into(),
            Topic {
                partitions,
                ..Default::default()
            },
        )]
        .into(),
        ..Default::default()
    });
    it.regain_leadership(3000);
    assert_eq!(it.step(7000, leader(0)).0, []);
    assert_eq!(
        it.step(7001, Input::Tick).0,
        [Command::ElectPreferred(Elect::default())]
    );
    assert_eq!(it.step(11_001, ended(1)).0, []);
}

#[test]
fn a_full_round_of_preferred_elections_is_followed_by_the_next_soon() {
    let state = PartitionState {
        replicas: vec![0, 1],
        isr: [0, 1].into(),
        leader: 1,
        ..Default::default()
    };
    let topic = Topic {
        partitions: vec![state; 300],
        ..Default::default()
    };
    let mut it = Fixture::new(ClusterMetadata {
        topics: [("t".into(), topic)].into(),
        ..Default::default()
    });
    it.regain_leadership(3000);
    assert_eq!(it.step(7001, Input::Tick).0.len(), 100);
    assert_eq!(it.step(7251, ended(1)).0.len(), 0);
    assert_eq!(it.step(7252, Input::Tick).0.len(), 100);
}

#[test]
fn a_new_controller_grants_a_full_session_that_no_other_process_renews() {
    let mut it = Fixture::new(one_broker());
    it.step(100, heartbeat(0, 1));
    it.regain_leadership(500);
    assert_eq!(it.step(1500, Input::Tick).0, []);
    assert_eq!(it.0.deadline(), Duration::from_millis(1625));
    assert_eq!(
        it.step(1501, heartbeat(9, 1)).0,
        [Command::Fence(BrokerSession {
            broker: 1,
            session: 0
        })]
    );
}

#[test]
fn a_late_heartbeat_of_a_dead_process_does_not_fence_its_successor() {
    let mut it = Fixture::new(one_broker());
    assert_eq!(it.step(900, heartbeat(0, 1)).0, []);
    assert_eq!(it.step(1100, heartbeat(9, 1)).0, []);
    assert_eq!(it.step(1900, Input::Tick).0, []);
    assert!(matches!(
        it.step(1901, Input::Tick).0[..],
        [Command::Fence(_)]
    ));
}

#[test]
fn a_registration_begins_a_full_session() {
    let mut it = Fixture::new(ClusterMetadata::default());
    let commands = vec![Command::Register(Register {
        broker: 1,
        ..Default::default()
    })];
    let request = ControllerRequest {
        number: 0,
        commands,
    };
    it.step(5000, from_broker(0, Message::Request(request)));
    let registered = ClusterMetadata {
        version: 2,
        ..one_broker()
    };
    it.step(5001, Input::State(Arc::new(registered)));
    assert_eq!(it.step(6000, ended(1)).0, []);
    assert!(matches!(
        it.step(6001, Input::Tick).0[..],
        [Command::Fence(_)]
    ));
}

#[test]
fn only_the_active_controller_sends_metadata_and_only_if_it_is_newer() {
    let mut it = Fixture::new(one_broker());
    let state = |version| {
        Arc::new(ClusterMetadata {
            version,
            ..one_broker()
        })
    };
    let hint = |broker| (1, Message::ControllerHint(ControllerHint { broker }));
    let metadata = |version| (1, Message::Metadata(state(version)));
    for (input, expected) in [
        (heartbeat(0, 1), vec![hint(0)]),
        (heartbeat(0, 0), vec![hint(0), metadata(1)]),
        (Input::State(state(1)), vec![]),
        (Input::State(state(2)), vec![metadata(2)]),
        (leader(2), vec![]),
        (Input::State(state(3)), vec![]),
        (heartbeat(0, 0), vec![hint(2)]),
    ] {
        assert_eq!(it.step(0, input).1, expected);
    }
    assert_eq!(it.step(5000, Input::Tick).0, []);
}

#[test]
fn requests_are_batched_behind_one_proposal_and_dropped_with_the_leadership() {
    let mut it = Fixture::new(ClusterMetadata::default());
    let steps = [
        (request(1, 1), 1),
        (request(1, 1), 0),
        (request(2, 4096), 0),
        (request(3, 2), 0),
        (request(4, 3), 0),
        (ended(9), 0),
        (ended(1), 4098),
        (ended(2), 3),
        (request(5, 1), 0),
        (request(0, 1), 0),
        (leader(1), 0),
        (leader(0), 0),
        (ended(3), 0),
    ];
    for (row, (input, proposed)) in steps.into_iter().enumerate() {
        assert_eq!(it.step(0, input).0.len(), proposed, "row {row}");
    }
}

#[test]
fn a_late_shutdown_request_of_an_earlier_process_does_not_fence_its_successor() {
    let mut it = Fixture::new(one_broker());
    it.step(1500, heartbeat(0, 1));
    let commands = vec![Command::Fence(BrokerSession {
        broker: 1,
        session: 7,
    })];
    let request = Message::Request(ControllerRequest {
        number: 0,
        commands: commands.clone(),
    });
    assert_eq!(it.step(1501, from_broker(7, request)).0, commands);
}

#[test]
fn only_the_active_controller_names_the_fenced_brokers() {
    let mut state = one_broker();
    let fenced = BrokerRegistration {
        is_fenced: true,
        ..Default::default()
    };
    state.brokers.insert(7, fenced);
    let mut fixture = Fixture::new(state);
    assert_eq!(fixture.0.failed_members(Duration::ZERO), ["log-7"]);
    fixture.step(1, leader(1));
    assert!(fixture.0.failed_members(Duration::ZERO).is_empty());
}
