//! Runs a protocol model on the harness, with the network and the fsync latency that Raft has.

use std::collections::BTreeMap;

use anyhow::Result;
use fastrand::Rng;
use quorate_lab_plan::{Plan, WorkloadName};
use serde_json::json;

use super::protocol::{Command, Effect, Input, Protocol, Request, TICK_INTERVAL};
use crate::harness::{Action, Call, Config, DataShape, Guarantee, Kind, Response, World};
use crate::plan::{Features, Setup, Spec, Target, numbered};
use crate::queue::{Time, ms};

/// How long the nodes get to find their roles, and to converge after the faults.
const SETTLE_TIME: Time = ms(1000);

pub struct Host<P: Protocol> {
    /// The disks of the nodes that are down.
    disks: BTreeMap<usize, P::Disk>,
}

pub struct Process<P> {
    node: P,
    /// When the latest fsync ends.
    synced_at: Time,
}

#[derive(Clone, Debug)]
pub enum Packet<M> {
    Protocol(M),
    Forwarded(Request),
    /// The values that a forwarded request read, or `None` if it found no leader.
    Result(u64, Option<Vec<u64>>),
}

impl<P: Protocol> Kind for Host<P> {
    const NAME: &str = "model";
    const OPERATIONS: &[&str] = &[];
    const GUARANTEES: &[Guarantee] = &[];
    type Process = Process<P>;
    type Message = Packet<P::Message>;
    /// A packet whose fsyncs have ended, with its sender and receiver.
    type Event = (usize, usize, Self::Message);

    fn new(_: DataShape, _: &mut Rng) -> (Self, Config<Self>) {
        (
            Self {
                disks: BTreeMap::new(),
            },
            Config::default(),
        )
    }

    fn begin(_: &mut World<Self>) {}

    fn start(world: &mut World<Self>, at: usize) -> Process<P> {
        let disk = world.kind.disks.remove(&at).unwrap_or_default();
        Process {
            node: P::start(at, world.nodes.len(), disk, world.now()),
            synced_at: 0,
        }
    }

    fn on_exit(world: &mut World<Self>, at: usize, process: Process<P>) {
        world.kind.disks.insert(at, process.node.crash());
    }

    fn wake(world: &mut World<Self>, at: usize) {
        world.wake_at(at, world.now() + TICK_INTERVAL);
        step(world, at, Input::Tick);
    }

    fn receive(world: &mut World<Self>, at: usize, from: usize, packet: Self::Message) {
        match packet {
            Packet::Protocol(message) => step(world, at, Input::Message(from, message)),
            Packet::Forwarded(request) => step(world, at, Input::Request(request)),
            Packet::Result(id, None) => world.respond(id, Response::Fail("no leader".into())),
            Packet::Result(id, Some(values)) => {
                let is_set = world
                    .open_call(id)
                    .is_some_and(|call| call.action == Action::ReadSet);
                world.respond(
                    id,
                    Response::Ok(if is_set {
                        json!(values)
                    } else {
                        json!(values.first())
                    }),
                );
            }
        }
    }

    fn handle(world: &mut World<Self>, (from, to, packet): Self::Event) {
        world.send(from, to, packet);
    }

    /// The checkers judge convergence, by the final reads.
    fn check(_: &mut World<Self>) -> Option<String> {
        None
    }

    fn lagging(world: &World<Self>) -> Option<String> {
        let is_settled =
            world.now() - world.phase_since >= SETTLE_TIME && Self::owner(world, 0).is_some();
        (!is_settled).then(|| "there is no leader".into())
    }

    fn audit(_: &mut World<Self>, _: usize) {}

    fn max_step_bytes(&self) -> usize {
        usize::MAX
    }
}

impl<P: Protocol> Target for Host<P> {
    const FEATURES: Features = Features {
        workloads: &[WorkloadName::Register, WorkloadName::Set],
        faults: &["disk-slow"],
        ..Features::NONE
    };

    fn configure(_: &Plan, spec: &mut Spec, rng: &mut Rng) -> Result<Setup<Self>> {
        let (kind, config) = Self::new(DataShape::PLAIN, rng);
        Ok(Setup {
            kind,
            config,
            names: numbered("n", spec.count("members", 3, 1..=7)?),
        })
    }

    fn call(
        world: &mut World<Self>,
        at: usize,
        Call {
            id, key, action, ..
        }: Call,
    ) {
        let command = match action {
            Action::Write => Command::Put(key.to_string(), id),
            Action::Read => Command::Get(key.to_string()),
            Action::Add => Command::Put(format!("{key}/{id}"), id),
            Action::ReadSet => Command::Scan(format!("{key}/")),
            other => unreachable!("no workload of a model has {other:?}"),
        };
        step(
            world,
            at,
            Input::Request(Request {
                id,
                origin: at,
                command,
            }),
        );
    }

    fn owner(world: &World<Self>, _: u64) -> Option<usize> {
        let nodes = world.nodes.iter().enumerate();
        let leaders =
            nodes.filter_map(|(at, node)| Some((node.process.as_ref()?.node.leader_epoch()?, at)));
        leaders.max().map(|(_, at)| at)
    }
}

/// Gives a node an input, and carries out the effects.
fn step<P: Protocol>(world: &mut World<Host<P>>, at: usize, input: Input<P::Message>) {
    let now = world.now();
    let mut process = world.nodes[at]
        .process
        .take()
        .expect("only a running process gets input");
    for effect in process.node.step(input, now) {
        let delay = process.synced_at.saturating_sub(now);
        match effect {
            Effect::Sync => process.synced_at = now + delay.max(world.sync_delay(at)),
            Effect::Send(to, message) => {
                world.after_on(delay, at, (at, to, Packet::Protocol(message)))
            }
            Effect::Broadcast(message) => {
                for to in (0..world.nodes.len()).filter(|to| *to != at) {
                    world.after_on(delay, at, (at, to, Packet::Protocol(message.clone())));
                }
            }
            Effect::Reply(request, values) => world.after_on(
                delay,
                at,
                (at, request.origin, Packet::Result(request.id, Some(values))),
            ),
            Effect::Forward(Some(leader), request) if request.origin == at && leader != at => {
                _ = world.send(at, leader, Packet::Forwarded(request))
            }
            Effect::Forward(_, request) => {
                _ = world.send(at, request.origin, Packet::Result(request.id, None))
            }
        }
    }
    world.nodes[at].process = Some(process);
}
