//! The simulation's event loop, and the driver of its nodes and controllers.

use std::sync::Arc;

use fastrand::Rng;
use quorate_cache_core::cluster::control;
use quorate_cache_core::cluster::member::{Effect, Input, Verdict};
use quorate_cache_core::cluster::{Envelope, Id, Layout, Map, Message, Name, Role, Stream};

use super::client::{Client, Op};
use super::group::Group;
use super::oracle::Oracle;
use super::process::{Held, Place};
use super::store::WALL_SKEW;
use super::swarm::{Swarm, name};
use crate::counters::Counters;
use crate::network::{Network, Odd};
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
        world.take(event);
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
    Wake { at: usize, life: u64 },
    /// A message arrives.
    Deliver { at: usize, message: Envelope },
    /// A node learns that it cannot reach another.
    Lost { at: usize, life: u64, name: Name },
    /// A controller gets an input from the group or the operator.
    Control {
        at: usize,
        life: u64,
        input: control::Input,
    },
    /// An event of the group model.
    Group(super::group::Event),
    /// A process starts.
    Start { at: usize },
    /// A process's shutdown grace period ends.
    Kill { at: usize, life: u64 },
    /// A client starts a request.
    Client { client: usize },
    /// A request arrives at a node.
    Request { client: usize, op: Op, at: usize },
    /// A reply arrives at a client.
    Answer {
        client: usize,
        op: Op,
        answer: super::client::Answer,
    },
    /// A client's request times out.
    GiveUp { client: usize, number: u64 },
    /// A fault is injected.
    Fault,
    /// A network partition heals.
    Mend,
    /// The desired layout changes.
    Scale,
    /// The operator reconciles.
    Operate,
    /// The operator receives a map.
    Observed { map: Arc<Map> },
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
    pub places: Vec<Place>,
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
        let place = |number| Place {
            name: name(number),
            zone: format!("z-{}", number % 3),
            speed: swarm.speed(&mut rng),
            wall_ahead: rng.u64(..=WALL_SKEW),
            life: 0,
            paused_until: 0,
            process: None,
        };
        let places: Vec<Place> = (0..swarm.nodes()).map(place).collect();
        World {
            network: Network::new(places.len(), swarm.network, true),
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
            places,
            swarm,
            rng,
        }
    }

    fn begin(&mut self) {
        let swarm = format!("{:?}", self.swarm);
        self.trace
            .event(0, &[fingerprint(swarm.as_bytes())], || swarm);
        self.queue.at(0, Event::Operate);
        self.queue.at(0, Event::Group(super::group::Event::Tick));
        for client in 0..self.clients.len() {
            self.queue.at(ms(100), Event::Client { client });
        }
        // Elect the first primaries without faults, so that there is data to lose.
        self.queue.at(ms(600), Event::Fault);
        let end = ms(600) + self.swarm.faults_for;
        for _ in 0..self.swarm.scales {
            let scaled = ms(600) + self.rng.u64(..self.swarm.faults_for);
            self.queue.at(scaled, Event::Scale);
        }
        self.queue.at(end, Event::EndOfFaults);
    }

    pub fn now(&self) -> Time {
        self.queue.now()
    }

    fn take(&mut self, event: Event) {
        if let Some(until) = self.paused(&event) {
            return self.queue.at(until, event);
        }
        match event {
            Event::Wake { at, life } => self.wake(at, life),
            Event::Deliver { at, message } => self.deliver(at, message),
            Event::Lost { at, life, name } => {
                if self.lives(at, life) {
                    self.give(at, Input::Lost(name));
                }
            }
            Event::Control { at, life, input } => {
                if self.lives(at, life) {
                    self.control(at, input);
                }
            }
            Event::Group(event) => self.group_acts(event),
            Event::Start { at } => self.start(at),
            Event::Kill { at, life } => {
                if self.lives(at, life) {
                    self.kill(at);
                    self.queue.after(ms(5), Event::Start { at });
                }
            }
            Event::Client { client } => self.client_acts(client),
            Event::Request { client, op, at } => self.request(client, op, at),
            Event::Answer { client, op, answer } => self.client_hears(client, op, answer),
            Event::GiveUp { client, number } => self.client_gives_up(client, number),
            Event::Fault => self.fault(),
            Event::Mend => self.network.mend(),
            Event::Scale => self.scale(),
            Event::Operate => self.operate(),
            Event::Observed { map } => self.observed(&map),
            Event::EndOfFaults => self.end_faults(),
            Event::Check => self.check(),
        }
    }

    /// When an event's process resumes, if it is paused. Its events are delayed in order.
    fn paused(&self, event: &Event) -> Option<Time> {
        let (Event::Wake { at, .. }
        | Event::Deliver { at, .. }
        | Event::Lost { at, .. }
        | Event::Control { at, .. }
        | Event::Request { at, .. }) = event
        else {
            return None;
        };
        let until = self.places[*at].paused_until;
        (until > self.now()).then_some(until)
    }

    pub fn lives(&self, at: usize, life: u64) -> bool {
        self.places[at].life == life && self.places[at].process.is_some()
    }

    fn start(&mut self, at: usize) {
        if self.places[at].process.is_some() || at >= self.nodes {
            return;
        }
        let (now, incarnation) = (self.now(), self.rng.u64(..));
        let place = &mut self.places[at];
        place.start(now, incarnation, &self.swarm.settings);
        self.trace.event(now, &[1, at as u64, incarnation], || {
            format!("{} starts as #{:04x}", place.name, incarnation as u16)
        });
        self.poke(at, now);
    }

    /// Kills a process, which loses its data.
    pub fn kill(&mut self, at: usize) {
        let now = self.now();
        let place = &mut self.places[at];
        place.paused_until = 0;
        if place.process.take().is_some() {
            let name = &place.name;
            self.trace
                .event(now, &[2, at as u64], || format!("{name} dies"));
        }
    }

    /// Schedules a process to run at a time, unless it is already due earlier.
    pub fn poke(&mut self, at: usize, time: Time) {
        let place = &mut self.places[at];
        let Some(process) = &mut place.process else {
            return;
        };
        if process.wake_at.is_none_or(|wake| time < wake) {
            process.wake_at = Some(time);
            let life = place.life;
            self.queue.at(time, Event::Wake { at, life });
        }
    }

    /// Ends a round: sends to the replicas first, and then releases replies.
    fn wake(&mut self, at: usize, life: u64) {
        let now = self.now();
        if !self.lives(at, life) {
            return;
        }
        let clock = self.places[at].clock(now);
        let Some(process) = &mut self.places[at].process else {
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
        self.carry_out(at, effects);
        if due {
            self.control(at, control::Input::Tick);
        }
        self.release(at);
        self.sleep(at);
    }

    fn sleep(&mut self, at: usize) {
        let now = self.now();
        let place = &self.places[at];
        let Some(process) = &place.process else {
            return;
        };
        let controller = process.controller.iter().map(|it| it.deadline());
        let deadline = controller.chain([process.node.deadline()]).min();
        let time = deadline.map_or(now, |deadline| place.time_of(deadline, now));
        self.poke(at, time.max(now + 100));
    }

    /// Sends, keeps or discards each pending reply.
    fn release(&mut self, at: usize) {
        let clock = self.places[at].clock(self.now());
        let Some(process) = &mut self.places[at].process else {
            return;
        };
        let mut leaving = Vec::new();
        let node = &process.node;
        process
            .replies
            .retain_mut(|held| match node.verdict(held.barrier, clock) {
                Verdict::Wait => true,
                Verdict::Gone => {
                    self.counters.add("replies discarded");
                    false
                }
                Verdict::Go => {
                    leaving.push((held.client, held.op, held.value, held.owner));
                    false
                }
            });
        for (client, op, value, owner) in leaving {
            self.acknowledge(at, client, op, value, owner);
        }
    }

    /// Gives a node an input.
    pub fn give(&mut self, at: usize, input: Input) {
        let now = self.now();
        let clock = self.places[at].clock(now);
        let Some(process) = &mut self.places[at].process else {
            return;
        };
        let mut effects = Vec::new();
        let mut data = process.store.data(now);
        process.node.step(input, clock, &mut data, &mut effects);
        self.carry_out(at, effects);
        let pause = self.rng.u64(..200);
        self.poke(at, now + pause);
    }

    fn carry_out(&mut self, at: usize, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Send { to, message } => self.send(at, &to, message),
                Effect::Role(role) => self.became(at, role),
                Effect::Left => {
                    self.counters.add("graceful shutdowns");
                    self.kill(at);
                    let delay = ms(self.rng.u64(..100));
                    self.queue.after(delay, Event::Start { at });
                }
                Effect::End(why) => {
                    self.counters.add("fatal exits");
                    let name = &self.places[at].name;
                    let now = self.queue.now();
                    self.trace
                        .event(now, &[3, at as u64], || format!("{name} ends: {why}"));
                    self.kill(at);
                    self.queue.after(ms(5), Event::Start { at });
                }
            }
        }
    }

    fn became(&mut self, at: usize, role: Role) {
        let now = self.now();
        let place = &self.places[at];
        self.trace
            .event(now, &[4, at as u64, role_number(role)], || {
                format!("{} becomes {role:?}", place.name)
            });
        self.counters
            .add_if("primaries", matches!(role, Role::Primary { .. }));
    }

    pub fn send(&mut self, at: usize, to: &Name, message: Message) {
        let now = self.now();
        let Some(from) = self.id(at) else { return };
        let Some(target) = self.places.iter().position(|place| place.name == *to) else {
            panic!("{from} sends to {to}, which does not exist")
        };
        self.note(&message);
        let mut message = Envelope { from, message };
        if self.rng.u8(..16) == 0 {
            let read = Envelope::decode(message.encode());
            assert!(read.as_ref() == Ok(&message), "codec: {message:?}");
            message = read.unwrap_or(message);
        }
        let (network, counters) = (&mut self.network, &mut self.counters);
        let arrivals = match at == target {
            true => vec![now + 1],
            false => network.arrivals(at, target, now, &mut self.rng, |odd| {
                counters.add(match odd {
                    Odd::Lost => "messages lost",
                    Odd::Twice => "messages delivered twice",
                    Odd::Late => "messages delivered after newer ones",
                });
            }),
        };
        let there = self.places[target].process.is_some();
        if (arrivals.is_empty() || !there) && self.rng.bool() {
            let (life, name) = (self.places[at].life, to.clone());
            self.queue.after(ms(2), Event::Lost { at, life, name });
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

    fn note(&mut self, message: &Message) {
        use quorate_cache_core::cluster::Piece;
        if let Message::Stream(Stream::Feed { piece, .. }) = message {
            match piece {
                Piece::Resume { .. } => self.counters.add("partial resyncs"),
                Piece::Begin { .. } => self.counters.add("full resyncs started"),
                Piece::Renew { .. } => self.counters.add("slot resyncs"),
                Piece::Whole => self.counters.add("snapshots completed"),
                _ => {}
            }
        }
    }

    fn deliver(&mut self, at: usize, Envelope { from, message }: Envelope) {
        let now = self.now();
        let place = &self.places[at];
        if place.process.is_none() {
            return;
        }
        self.trace
            .event(now, &[5, at as u64, from.incarnation], || {
                format!("{} <- {from}: {}", place.name, brief(&message))
            });
        match message {
            Message::Ask(ask) => self.control(at, control::Input::Ask { from, ask }),
            message => self.give(at, Input::Message { from, message }),
        }
    }

    /// Gives a controller an input.
    pub fn control(&mut self, at: usize, input: control::Input) {
        let clock = self.places[at].clock(self.now());
        let process = self.places[at].process.as_mut();
        let Some(controller) = process.and_then(|process| process.controller.as_mut()) else {
            return;
        };
        let mut effects = Vec::new();
        controller.step(input, clock, &mut effects);
        for effect in effects {
            match effect {
                control::Effect::Send { to, message } => self.send(at, &to, message),
                control::Effect::Read { round } => self.read(at, round),
                control::Effect::Propose { ticket, command } => self.propose(at, ticket, command),
            }
        }
        self.sleep(at);
    }

    /// The id of a host's running process.
    pub fn id(&self, at: usize) -> Option<Id> {
        let process = self.places[at].process.as_ref();
        process.map(|process| process.node.id().clone())
    }

    /// Queues a reply until its barrier holds.
    pub fn hold(&mut self, at: usize, held: Held) {
        if let Some(process) = &mut self.places[at].process {
            process.replies.push(held);
        }
        let pause = self.rng.u64(..200);
        self.poke(at, self.queue.now() + pause);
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
    use quorate_cache_core::cluster::Tell;
    match message {
        Message::Tell(Tell::Map(map)) => format!("map {}", map.version),
        message => format!("{message:?}"),
    }
}
