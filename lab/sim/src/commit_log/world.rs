//! The simulation's event loop, which drives the brokers, controllers and disks.

use bytes::Bytes;
use fastrand::Rng;
use quorate_commit_log_core::cluster::control::{Effect, Input};
use quorate_commit_log_core::cluster::{Envelope, Message, ReplicaAction};
use quorate_commit_log_core::{Broker, Flushes, Millis};
use quorate_group_core::metadata::Controller as _;

use super::client::Client;
use super::group::Group;
use super::nemesis::Damaged;
use super::oracle::Oracle;
use super::process::Node;
use super::swarm::Swarm;
use crate::counters::Counters;
use crate::network::{MessageFault, Network};
use crate::queue::{Queue, Time, ms};
use crate::runs::Outcome;
use crate::trace::{Trace, fingerprint};

/// Runs one seed and panics if an invariant is violated. `print` traces every event.
pub(super) fn simulate(seed: u64, print: bool) -> Outcome<Counters> {
    let mut world = World::new(seed, print);
    world.begin();
    while world.phase != Phase::Over {
        let Some(event) = world.queue.next() else {
            panic!("liveness: the event queue is empty")
        };
        world.handle(event);
    }
    Outcome {
        counters: world.counters,
        hash: world.trace.hash(),
        length: world.trace.events(),
    }
}

/// A simulation event. One with a process generation is dropped if that process has exited.
pub(super) enum Event {
    /// A process runs its timers.
    Wake { at: usize, generation: u64 },
    /// An inter-broker message arrives.
    Deliver { at: usize, envelope: Envelope },
    /// A controller gets an input from the metadata group.
    Control {
        at: usize,
        generation: u64,
        input: Input,
    },
    /// An event in the metadata group.
    Group(super::group::Event),
    /// A flush round starts.
    Flush { at: usize, generation: u64 },
    /// A flush round completes.
    Flushed {
        at: usize,
        generation: u64,
        flushes: Flushes,
    },
    /// A process starts.
    Start { at: usize },
    /// A process is killed and later restarted.
    Kill { at: usize, generation: u64 },
    /// A client sends its next request.
    Client { client: usize },
    /// A request arrives at a broker.
    Request {
        client: usize,
        number: u64,
        at: usize,
        frame: Bytes,
    },
    /// A response arrives at a client.
    Response {
        client: usize,
        frame: Bytes,
        /// Whether the sender led the group's offsets partition according to the committed metadata.
        is_leader: bool,
    },
    /// A client's request times out.
    Timeout { client: usize, number: u64 },
    /// The next fault is injected.
    Fault,
    /// A corrupted file is repaired.
    Restore(Damaged),
    /// Network partitions heal.
    Heal,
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
    /// Producers stop, and consumers read everything again.
    Draining,
    /// All liveness conditions are met.
    Over,
}

pub(super) struct World {
    pub rng: Rng,
    pub swarm: Swarm,
    pub queue: Queue<Event>,
    pub network: Network,
    pub nodes: Vec<Node>,
    pub group: Group,
    pub clients: Vec<Client>,
    pub oracle: Oracle,
    /// The broker whose disk was last replaced, and the old incarnation.
    pub replaced: Option<(i32, i64)>,
    /// No new fault is injected before this time.
    pub repaired_at: Time,
    /// When a process last crashed.
    pub last_crash_at: Time,
    pub counters: Counters,
    pub trace: Trace,
    pub phase: Phase,
    /// When the phase started or last made progress.
    pub phase_since: Time,
}

impl World {
    fn new(seed: u64, print: bool) -> Self {
        let mut rng = Rng::with_seed(seed);
        let swarm = Swarm::draw(&mut rng);
        let clients = Client::all(&swarm);
        World {
            network: Network::new(swarm.brokers, swarm.network, true),
            nodes: (0..swarm.brokers).map(|_| Node::new()).collect(),
            clients,
            group: Group::default(),
            oracle: Oracle::new(swarm.compacts),
            replaced: None,
            repaired_at: 0,
            last_crash_at: 0,
            counters: Counters::default(),
            trace: Trace::new(print),
            phase: Phase::Faults,
            phase_since: 0,
            queue: Queue::default(),
            swarm,
            rng,
        }
    }

    fn begin(&mut self) {
        let swarm = format!("{:?}", self.swarm);
        self.trace
            .event(0, &[fingerprint(swarm.as_bytes())], || swarm);
        for at in 0..self.nodes.len() {
            // Non-voters may start after topics exist.
            let is_late = at >= self.swarm.voters() && self.rng.bool();
            let delay = ms(self.rng.u64(..if is_late { 1500 } else { 20 }));
            self.queue.at(delay, Event::Start { at });
        }
        self.queue.at(0, Event::Group(super::group::Event::Tick));
        for client in 0..self.clients.len() {
            self.queue.at(ms(400), Event::Client { client });
        }
        // The first leaders are elected without faults, so that there is data to lose.
        self.queue.at(ms(700), Event::Fault);
        let end = ms(700) + self.swarm.fault_duration;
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
            Event::Deliver { at, envelope } => self.deliver(at, envelope),
            Event::Control {
                at,
                generation,
                input,
            } => {
                if self.is_running(at, generation) {
                    self.control(at, input);
                }
            }
            Event::Group(event) => self.step_group(event),
            Event::Flush { at, generation } => self.flush(at, generation),
            Event::Flushed {
                at,
                generation,
                flushes,
            } => self.flushed(at, generation, flushes),
            Event::Start { at } => self.start(at),
            Event::Kill { at, generation } => {
                if self.is_running(at, generation) {
                    self.kill_and_restart(at);
                }
            }
            Event::Client { client } => self.step_client(client),
            Event::Request {
                client,
                number,
                at,
                frame,
            } => self.request(client, number, at, frame),
            Event::Response {
                client,
                frame,
                is_leader,
            } => self.handle_response(client, frame, is_leader),
            Event::Timeout { client, number } => self.client_timeout(client, number),
            Event::Fault => self.fault(),
            Event::Restore(damaged) => self.restore(&damaged),
            Event::Heal => self.network.restore_links(),
            Event::EndOfFaults => self.end_faults(),
            Event::Check => self.check(),
        }
    }

    /// A paused process handles its events later, in the same order.
    fn paused(&self, event: &Event) -> Option<Time> {
        let (Event::Wake { at, .. }
        | Event::Deliver { at, .. }
        | Event::Control { at, .. }
        | Event::Flush { at, .. }
        | Event::Flushed { at, .. }
        | Event::Request { at, .. }) = event
        else {
            return None;
        };
        let until = self.nodes[*at].paused_until;
        (until > self.now()).then_some(until)
    }

    pub fn is_running(&self, at: usize, generation: u64) -> bool {
        self.nodes[at].generation == generation && self.nodes[at].process.is_some()
    }

    fn start(&mut self, at: usize) {
        if self.nodes[at].process.is_some() {
            return;
        }
        let (now, seed) = (self.now(), self.rng.u64(..));
        self.nodes[at].start(at, seed, &self.swarm, now);
        self.trace
            .event(now, &[1, at as u64], || format!("{at} starts"));
        self.schedule_wake(at, now);
    }

    /// Kills a process.
    pub fn kill(&mut self, at: usize) {
        let now = self.now();
        self.nodes[at].paused_until = 0;
        if self.nodes[at].process.take().is_some() {
            self.trace
                .event(now, &[2, at as u64], || format!("{at} dies"));
        }
    }

    /// Schedules a wake-up, unless an earlier one is pending.
    pub fn schedule_wake(&mut self, at: usize, time: Time) {
        let node = &mut self.nodes[at];
        let Some(process) = &mut node.process else {
            return;
        };
        if process.wake_at.is_none_or(|wake| time < wake) {
            process.wake_at = Some(time);
            let generation = node.generation;
            self.queue.at(time, Event::Wake { at, generation });
        }
    }

    fn wake(&mut self, at: usize, generation: u64) {
        let now = self.now();
        if !self.is_running(at, generation) {
            return;
        }
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        if process.wake_at.is_none_or(|wake| wake > now) {
            return;
        }
        process.wake_at = None;
        if self.phase < Phase::Draining && clean(&mut process.broker, process.clock.at(now)) {
            self.counters.add("partitions compacted");
        }
        let has_found = scrub(&mut process.broker, process.clock.at(now));
        self.counters
            .add_if("corruptions found by scrubbing", has_found);
        let next = process.broker.tick(process.clock.at(now));
        let rest = (next - process.clock.at(now)).max(1) as u64;
        let controller = process.controller.as_ref();
        let controller = controller.map(|controller| controller.deadline().as_micros() as Time);
        self.drain_output(at);
        if controller.is_some_and(|due| due <= now) {
            self.control(at, Input::Tick);
        }
        let next = now + ms(rest);
        self.schedule_wake(
            at,
            controller.map_or(next, |due| next.min(due.max(now + 500))),
        );
    }

    /// Sends a broker's pending messages and responses, and schedules its flush.
    pub fn drain_output(&mut self, at: usize) {
        let now = self.now();
        let generation = self.nodes[at].generation;
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        let (messages, responses) = (
            process.broker.take_messages(),
            process.broker.take_responses(),
        );
        let begins = process.broker.is_dirty() && !process.is_flushing;
        process.is_flushing |= begins;
        let due = process.broker.deadline();
        let rest = due.map(|due| (due - process.clock.at(now)).max(0) as u64);
        let responses = responses.into_iter().filter_map(|(id, frame)| {
            let mut clients = process.clients.iter();
            let (client, _) = clients.find(|(_, known)| **known == id)?;
            Some((*client, Bytes::from(frame.concat()).slice(4..)))
        });
        let responses: Vec<_> = responses.collect();
        let is_leader = self.leads_group(at);
        for (client, frame) in responses {
            let delay = self.rng.u64(100..1000);
            let response = Event::Response {
                client,
                frame,
                is_leader,
            };
            self.queue.after(delay, response);
        }
        for (to, envelope) in messages {
            self.send(at, to as usize, envelope);
        }
        if begins {
            let delay = self.rng.u64(20..400);
            self.queue.after(delay, Event::Flush { at, generation });
        }
        if let Some(rest) = rest {
            self.schedule_wake(at, now + ms(rest));
        }
    }

    fn flush(&mut self, at: usize, generation: u64) {
        let now = self.now();
        if !self.is_running(at, generation) {
            return;
        }
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        let flushes = process.broker.begin_flush(process.clock.at(now));
        let stall = self.nodes[at].slow_until.saturating_sub(now);
        let delay = stall + self.rng.u64(100..1500);
        self.queue.after(
            delay,
            Event::Flushed {
                at,
                generation,
                flushes,
            },
        );
        self.drain_output(at);
    }

    fn flushed(&mut self, at: usize, generation: u64, flushes: Flushes) {
        let now = self.now();
        if !self.is_running(at, generation) {
            return;
        }
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        process.is_flushing = false;
        for (id, mut flush) in flushes {
            let result = flush.run();
            process
                .broker
                .end_flush(id, flush, result, process.clock.at(now));
        }
        self.drain_output(at);
    }

    fn send(&mut self, at: usize, to: usize, mut envelope: Envelope) {
        let now = self.now();
        if self.rng.u8(..16) == 0 {
            let read = Envelope::decode(envelope.encode());
            assert!(read.as_ref() == Ok(&envelope), "codec: {envelope:?}");
            envelope = read.unwrap_or(envelope);
        }
        if let Message::ReplicaFetchResponse(feed) = &envelope.message {
            for piece in &feed.partitions {
                self.counters.add(match piece.action {
                    ReplicaAction::Append(_) => "replica appends sent",
                    ReplicaAction::Truncate(_) => "follower truncations",
                    ReplicaAction::TruncateFully(_) => "full follower truncations",
                });
            }
        }
        if self.delay_isr_expansion(at, to, &envelope) {
            return;
        }
        let (network, counters) = (&mut self.network, &mut self.counters);
        let arrivals = match at == to {
            true => vec![now + 1],
            false => network.arrivals(at, to, now, &mut self.rng, |message_fault| {
                counters.add(match message_fault {
                    MessageFault::Lost => "messages lost",
                    MessageFault::Duplicated => "messages delivered twice",
                    MessageFault::Reordered => "messages delivered after newer ones",
                });
            }),
        };
        for time in arrivals {
            let envelope = envelope.clone();
            self.queue.at(time, Event::Deliver { at: to, envelope });
        }
    }

    fn deliver(&mut self, at: usize, envelope: Envelope) {
        let now = self.now();
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        let trace_fields = [5, at as u64, envelope.from as u64, envelope.number as u64];
        self.trace.event(now, &trace_fields, || {
            format!("{at} <- {}: {}", envelope.from, brief(&envelope.message))
        });
        if envelope.message.is_for_controller() {
            return self.control(at, Input::Event(envelope));
        }
        process
            .broker
            .handle_message(envelope, process.clock.at(now));
        self.drain_output(at);
    }

    /// Passes an input to a controller and executes the effects.
    pub fn control(&mut self, at: usize, input: Input) {
        let now = self.now();
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        let Some(controller) = &mut process.controller else {
            return;
        };
        let mut effects = Vec::new();
        controller.step(input, std::time::Duration::from_micros(now), &mut effects);
        let mut proposals = Vec::new();
        for effect in effects {
            match effect {
                Effect::Output((to, message)) => process.broker.send_message(to, message),
                Effect::Propose { id, command, .. } => proposals.push((id, command)),
                Effect::Read { .. } => {}
            }
        }
        for (ticket, commands) in proposals {
            self.propose(at, ticket, commands);
        }
        self.drain_output(at);
    }

    /// Whether a broker leads the group's offsets partition.
    fn leads_group(&self, at: usize) -> bool {
        let topic = self.group.state.topics.get("__consumer_offsets");
        let partition_state =
            topic.and_then(|topic| topic.partitions.get(super::client::OFFSETS_PARTITION));
        partition_state.is_some_and(|partition_state| partition_state.leader == at as i32)
    }
}

/// Compacts the next partition that needs it. Returns whether there was one.
fn clean(broker: &mut Broker, now: Millis) -> bool {
    let Some((id, clean)) = broker.begin_clean(now) else {
        return false;
    };
    let mut next = Some(clean);
    while let Some(mut clean) = next {
        let result = clean.run();
        next = broker.end_clean(id, clean, result, now);
    }
    true
}

/// Runs one scrub step. Returns whether it found corruption.
fn scrub(broker: &mut Broker, now: Millis) -> bool {
    let Some((id, mut scrub)) = broker.begin_scrub(now) else {
        return false;
    };
    scrub.run();
    broker.end_scrub(id, &scrub, now).is_some()
}

/// A short description for the trace.
fn brief(message: &Message) -> String {
    match message {
        Message::Metadata(state) => format!("state {}", state.version),
        message => {
            let description = format!("{message:?}");
            description.chars().take(400).collect()
        }
    }
}
