//! The simulation's event loop, and the driver of its nodes and controllers.

use std::sync::Arc;

use fastrand::Rng;
use quorate_cache_core::cluster::control;
use quorate_cache_core::cluster::member::{Effect, Input, Release};
use quorate_cache_core::cluster::{
    ClusterMap, Envelope, Layout, Message, Name, ProcessId, ReplicationMessage, Role,
};
use quorate_group_core::metadata::Controller as _;

use super::client::{Client, Op};
use super::group::Group;
use super::host::{Host, PendingReply};
use super::oracle::Oracle;
use super::store::WALL_SKEW;
use super::swarm::{Swarm, name};
use crate::counters::Counters;
use crate::network::{MessageFault, Network};
use crate::queue::{Queue, Time, ms};
use crate::runs::Outcome;
use crate::trace::{Trace, fingerprint};

/// Runs one simulation. Panics if a property is violated. `print` traces every event.
pub(super) fn simulate(seed: u64, print: bool) -> Outcome<Counters> {
    let mut world = World::new(seed, print);
    world.begin();
    while world.phase != Phase::Over {
        let Some(event) = world.queue.next() else {
            panic!("liveness: nothing will ever happen again")
        };
        world.handle(event);
    }
    Outcome {
        counters: world.counters,
        hash: world.trace.hash(),
        length: world.trace.events(),
    }
}

/// A simulation event. `at` is a host's index. An event with a `generation` is dropped if that process has exited.
#[derive(Debug)]
pub(super) enum Event {
    /// A process ends its round and releases replies.
    Wake { at: usize, generation: u64 },
    /// A message arrives.
    Deliver { at: usize, message: Envelope },
    /// A node learns that it cannot reach another.
    Disconnected {
        at: usize,
        generation: u64,
        name: Name,
    },
    /// A controller gets an input from the group or the operator.
    Control {
        at: usize,
        generation: u64,
        input: control::Input,
    },
    /// An event of the group model.
    Group(super::group::Event),
    /// A process starts.
    Start { at: usize },
    /// A process's shutdown grace period ends.
    Kill { at: usize, generation: u64 },
    /// A client starts a request.
    Client { client: usize },
    /// A request arrives at a node.
    Request { client: usize, op: Op, at: usize },
    /// A reply arrives at a client.
    Reply {
        client: usize,
        op: Op,
        reply: super::client::Reply,
    },
    /// A client's request times out.
    ClientTimeout { client: usize, number: u64 },
    /// A fault is injected.
    Fault,
    /// A network partition heals.
    Heal,
    /// The desired layout changes.
    Scale,
    /// The operator reconciles.
    Reconcile,
    /// The operator receives a map.
    Observed { map: Arc<ClusterMap> },
    /// Faults end.
    EndOfFaults,
    /// Liveness is checked.
    Check,
}

/// The phase of a simulation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    /// Faults are injected.
    Faults,
    /// Faults have ended, and clients continue.
    Healing,
    /// Clients have stopped.
    Draining,
    /// The cluster has converged.
    Over,
}

pub(super) struct World {
    pub rng: Rng,
    pub swarm: Swarm,
    /// The desired layout.
    pub layout: Layout,
    /// The number of hosts in use, from the first.
    pub nodes: usize,
    pub queue: Queue<Event>,
    pub network: Network,
    pub hosts: Vec<Host>,
    pub group: Group,
    pub clients: Vec<Client>,
    pub oracle: Oracle,
    pub counters: Counters,
    pub trace: Trace,
    pub phase: Phase,
    pub phase_since: Time,
}

impl World {
    fn new(seed: u64, print: bool) -> Self {
        let mut rng = Rng::with_seed(seed);
        let swarm = Swarm::draw(&mut rng);
        let host = |number| Host {
            name: name(number),
            zone: format!("z-{}", number % 3),
            clock_rate: swarm.clock_rate(&mut rng),
            wall_ahead: rng.u64(..=WALL_SKEW),
            generation: 0,
            paused_until: 0,
            process: None,
        };
        let hosts: Vec<Host> = (0..swarm.nodes()).map(host).collect();
        World {
            network: Network::new(hosts.len(), swarm.network, true),
            clients: (0..swarm.clients).map(|_| Client::default()).collect(),
            group: Group::default(),
            oracle: Oracle::default(),
            counters: Counters::default(),
            trace: Trace::new(print),
            phase: Phase::Faults,
            phase_since: 0,
            queue: Queue::default(),
            layout: swarm.layout,
            nodes: 0,
            hosts,
            swarm,
            rng,
        }
    }

    fn begin(&mut self) {
        let swarm = format!("{:?}", self.swarm);
        self.trace
            .event(0, &[fingerprint(swarm.as_bytes())], || swarm);
        self.queue.at(0, Event::Reconcile);
        self.queue.at(0, Event::Group(super::group::Event::Tick));
        for client in 0..self.clients.len() {
            self.queue.at(ms(100), Event::Client { client });
        }
        // Elect the first primaries without faults, so that there is data to lose.
        self.queue.at(ms(600), Event::Fault);
        let end = ms(600) + self.swarm.fault_duration;
        for _ in 0..self.swarm.scales {
            let scaled = ms(600) + self.rng.u64(..self.swarm.fault_duration);
            self.queue.at(scaled, Event::Scale);
        }
        self.queue.at(end, Event::EndOfFaults);
    }

    pub fn now(&self) -> Time {
        self.queue.now()
    }

    fn handle(&mut self, event: Event) {
        if let Some(until) = self.paused(&event) {
            return self.queue.at(until, event);
        }
        match event {
            Event::Wake { at, generation } => self.wake(at, generation),
            Event::Deliver { at, message } => self.deliver(at, message),
            Event::Disconnected {
                at,
                generation,
                name,
            } => {
                if self.is_running(at, generation) {
                    self.step_node(at, Input::Disconnected(name));
                }
            }
            Event::Control {
                at,
                generation,
                input,
            } => {
                if self.is_running(at, generation) {
                    self.step_controller(at, input);
                }
            }
            Event::Group(event) => self.on_group_event(event),
            Event::Start { at } => self.start(at),
            Event::Kill { at, generation } => {
                if self.is_running(at, generation) {
                    self.kill(at);
                    self.queue.after(ms(5), Event::Start { at });
                }
            }
            Event::Client { client } => self.start_request(client),
            Event::Request { client, op, at } => self.request(client, op, at),
            Event::Reply { client, op, reply } => self.on_reply(client, op, reply),
            Event::ClientTimeout { client, number } => self.on_client_timeout(client, number),
            Event::Fault => self.fault(),
            Event::Heal => self.network.restore_links(),
            Event::Scale => self.scale(),
            Event::Reconcile => self.reconcile(),
            Event::Observed { map } => self.on_observed(&map),
            Event::EndOfFaults => self.end_faults(),
            Event::Check => self.check(),
        }
    }

    /// When an event's process resumes, if it is paused. Its events are delayed in order.
    fn paused(&self, event: &Event) -> Option<Time> {
        let (Event::Wake { at, .. }
        | Event::Deliver { at, .. }
        | Event::Disconnected { at, .. }
        | Event::Control { at, .. }
        | Event::Request { at, .. }) = event
        else {
            return None;
        };
        let until = self.hosts[*at].paused_until;
        (until > self.now()).then_some(until)
    }

    pub fn is_running(&self, at: usize, generation: u64) -> bool {
        self.hosts[at].generation == generation && self.hosts[at].process.is_some()
    }

    fn start(&mut self, at: usize) {
        if self.hosts[at].process.is_some() || at >= self.nodes {
            return;
        }
        let (now, incarnation) = (self.now(), self.rng.u64(..));
        let host = &mut self.hosts[at];
        host.start(now, incarnation, &self.swarm.settings);
        self.trace.event(now, &[1, at as u64, incarnation], || {
            format!("{} starts as #{:04x}", host.name, incarnation as u16)
        });
        self.schedule_wake(at, now);
    }

    /// Kills a process, which loses its data.
    pub fn kill(&mut self, at: usize) {
        let now = self.now();
        let host = &mut self.hosts[at];
        host.paused_until = 0;
        if host.process.take().is_some() {
            let name = &host.name;
            self.trace
                .event(now, &[2, at as u64], || format!("{name} dies"));
        }
    }

    /// Schedules a process to run at a time, unless it is already due earlier.
    pub fn schedule_wake(&mut self, at: usize, time: Time) {
        let host = &mut self.hosts[at];
        let Some(process) = &mut host.process else {
            return;
        };
        if process.wake_at.is_none_or(|wake| time < wake) {
            process.wake_at = Some(time);
            let generation = host.generation;
            self.queue.at(time, Event::Wake { at, generation });
        }
    }

    /// Ends a round: sends to the replicas first, and then releases replies.
    fn wake(&mut self, at: usize, generation: u64) {
        let now = self.now();
        if !self.is_running(at, generation) {
            return;
        }
        let clock = self.hosts[at].clock(now);
        let Some(process) = &mut self.hosts[at].process else {
            return;
        };
        if process.wake_at.is_none_or(|wake| wake > now) {
            return;
        }
        process.wake_at = None;
        let mut effects = Vec::new();
        let mut data = process.store.data(now);
        data.engine.tick(data.now);
        process.node.flush(clock, &mut data, &mut effects);
        let due = process.controller.as_ref();
        let due = due.is_some_and(|controller| controller.deadline() <= clock);
        self.apply_effects(at, effects);
        if due {
            self.step_controller(at, control::Input::Tick);
        }
        self.release(at);
        self.sleep(at);
    }

    fn sleep(&mut self, at: usize) {
        let now = self.now();
        let host = &self.hosts[at];
        let Some(process) = &host.process else {
            return;
        };
        let controller = process.controller.iter().map(|it| it.deadline());
        let deadline = controller.chain([process.node.deadline()]).min();
        let time = deadline.map_or(now, |deadline| host.time_of(deadline, now));
        self.schedule_wake(at, time.max(now + 100));
    }

    /// Sends, keeps or discards each pending reply.
    fn release(&mut self, at: usize) {
        let clock = self.hosts[at].clock(self.now());
        let Some(process) = &mut self.hosts[at].process else {
            return;
        };
        let mut leaving = Vec::new();
        let node = &process.node;
        process
            .replies
            .retain_mut(|held| match node.release(held.barrier, clock) {
                Release::Wait => true,
                Release::Discard => {
                    self.counters.add("replies discarded");
                    false
                }
                Release::Send => {
                    leaving.push((held.client, held.op, held.value, held.owner));
                    false
                }
            });
        for (client, op, value, owner) in leaving {
            self.acknowledge(at, client, op, value, owner);
        }
    }

    /// Gives a node an input.
    pub fn step_node(&mut self, at: usize, input: Input) {
        let now = self.now();
        let clock = self.hosts[at].clock(now);
        let Some(process) = &mut self.hosts[at].process else {
            return;
        };
        let mut effects = Vec::new();
        let mut data = process.store.data(now);
        process.node.step(input, clock, &mut data, &mut effects);
        self.apply_effects(at, effects);
        let pause = self.rng.u64(..200);
        self.schedule_wake(at, now + pause);
    }

    fn apply_effects(&mut self, at: usize, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Send { to, message } => self.send(at, &to, message),
                Effect::RoleChanged(role) => self.on_role_change(at, role),
                Effect::ShutdownComplete => {
                    self.counters.add("graceful shutdowns");
                    self.kill(at);
                    let delay = ms(self.rng.u64(..100));
                    self.queue.after(delay, Event::Start { at });
                }
                Effect::Fatal(why) => {
                    self.counters.add("fatal exits");
                    let name = &self.hosts[at].name;
                    let now = self.queue.now();
                    self.trace
                        .event(now, &[3, at as u64], || format!("{name} ends: {why}"));
                    self.kill(at);
                    self.queue.after(ms(5), Event::Start { at });
                }
            }
        }
    }

    fn on_role_change(&mut self, at: usize, role: Role) {
        let now = self.now();
        let host = &self.hosts[at];
        self.trace
            .event(now, &[4, at as u64, role_number(role)], || {
                format!("{} becomes {role:?}", host.name)
            });
        self.counters
            .add_if("primaries", matches!(role, Role::Primary { .. }));
    }

    pub fn send(&mut self, at: usize, to: &Name, message: Message) {
        let now = self.now();
        let Some(from) = self.id(at) else { return };
        let Some(target) = self.hosts.iter().position(|host| host.name == *to) else {
            panic!("{from} sends to {to}, which does not exist")
        };
        self.count_resync(&message);
        let mut message = Envelope { from, message };
        if self.rng.u8(..16) == 0 {
            let read = Envelope::decode(message.encode());
            assert!(read.as_ref() == Ok(&message), "codec: {message:?}");
            message = read.unwrap_or(message);
        }
        let (network, counters) = (&mut self.network, &mut self.counters);
        let arrivals = match at == target {
            true => vec![now + 1],
            false => network.arrivals(at, target, now, &mut self.rng, |message_fault| {
                counters.add(match message_fault {
                    MessageFault::Lost => "messages lost",
                    MessageFault::Duplicated => "messages delivered twice",
                    MessageFault::Reordered => "messages delivered after newer ones",
                });
            }),
        };
        let there = self.hosts[target].process.is_some();
        if (arrivals.is_empty() || !there) && self.rng.bool() {
            let (generation, name) = (self.hosts[at].generation, to.clone());
            self.queue.after(
                ms(2),
                Event::Disconnected {
                    at,
                    generation,
                    name,
                },
            );
        }
        for time in arrivals {
            let message = message.clone();
            self.queue.at(
                time,
                Event::Deliver {
                    at: target,
                    message,
                },
            );
        }
    }

    fn count_resync(&mut self, message: &Message) {
        use quorate_cache_core::cluster::Payload;
        if let Message::Replication(ReplicationMessage::Data { payload, .. }) = message {
            match payload {
                Payload::PartialResync { .. } => self.counters.add("partial resyncs"),
                Payload::FullResync { .. } => self.counters.add("full resyncs started"),
                Payload::SlotResync { .. } => self.counters.add("slot resyncs"),
                Payload::SnapshotEnd => self.counters.add("snapshots completed"),
                _ => {}
            }
        }
    }

    fn deliver(&mut self, at: usize, Envelope { from, message }: Envelope) {
        let now = self.now();
        let host = &self.hosts[at];
        if host.process.is_none() {
            return;
        }
        self.trace
            .event(now, &[5, at as u64, from.incarnation], || {
                format!("{} <- {from}: {}", host.name, brief(&message))
            });
        match message {
            Message::Request(request) => self.step_controller(
                at,
                control::Input::Event(control::Event::Request(from, request)),
            ),
            message => self.step_node(at, Input::Message { from, message }),
        }
    }

    /// Gives a controller an input.
    pub fn step_controller(&mut self, at: usize, input: control::Input) {
        let clock = self.hosts[at].clock(self.now());
        let process = self.hosts[at].process.as_mut();
        let Some(controller) = process.and_then(|process| process.controller.as_mut()) else {
            return;
        };
        let mut effects = Vec::new();
        controller.step(input, clock, &mut effects);
        for effect in effects {
            match effect {
                control::Effect::Output((to, message)) => self.send(at, &to, message),
                control::Effect::Read { id: round } => self.read(at, round),
                control::Effect::Propose {
                    id: ticket,
                    command,
                    ..
                } => self.propose(at, ticket, command),
            }
        }
        self.sleep(at);
    }

    /// The id of a host's running process.
    pub fn id(&self, at: usize) -> Option<ProcessId> {
        let process = self.hosts[at].process.as_ref();
        process.map(|process| process.node.id().clone())
    }

    /// Queues a reply until its barrier holds.
    pub fn hold(&mut self, at: usize, held: PendingReply) {
        if let Some(process) = &mut self.hosts[at].process {
            process.replies.push(held);
        }
        let pause = self.rng.u64(..200);
        self.schedule_wake(at, self.queue.now() + pause);
    }
}

fn role_number(role: Role) -> u64 {
    match role {
        Role::Idle => 0,
        Role::Primary { shard, epoch } => 1 + 4 * (u64::from(shard) + 8 * epoch),
        Role::Replica { shard, epoch } => 2 + 4 * (u64::from(shard) + 8 * epoch),
    }
}

/// A message for the trace, with a map reduced to its version.
fn brief(message: &Message) -> String {
    use quorate_cache_core::cluster::ControllerResponse;
    match message {
        Message::Response(ControllerResponse::Map(map)) => format!("map {}", map.version),
        message => format!("{message:?}"),
    }
}
