//! One simulation run: the event loop, the clients and the network.

use std::collections::BTreeSet;
use std::time::Duration;

use fastrand::Rng;
use quorate_rate_limiter_core::ring::{Command, Notification, Ring};
use quorate_rate_limiter_core::{Action, Descriptor, Rules};

use super::oracle::{Oracle, UsageInFlight};
use super::process::{Node, Request};
use super::swarm::{DOMAINS, Swarm};
use crate::counters::Counters;
use crate::network::{FaultRates, MessageFault, Network};
use crate::queue::{Queue, Time, ms};
use crate::runs::Outcome;
use crate::trace::{Trace, fingerprint};

/// Requests start once all members have joined, so that faults have state to lose.
const BEGIN: Time = ms(2500);
/// The largest offset between wall clocks.
const MAX_CLOCK_OFFSET: u64 = 2 * 3_600_000_000;

/// Runs one simulation. Panics when a property is violated. `print` logs every event.
pub(super) fn simulate(seed: u64, print: bool) -> Outcome<Counters> {
    let mut world = World::new(seed, print);
    world.begin();
    while !world.is_over {
        let Some(event) = world.queue.next() else {
            panic!("liveness: nothing will ever happen again")
        };
        world.dispatch(event);
    }
    Outcome {
        counters: world.counters,
        hash: world.trace.hash(),
        length: world.trace.events(),
    }
}

/// A scheduled event. `at` is the node and `generation` identifies its process: events for an earlier process are dropped.
#[derive(Debug)]
pub(super) enum Event {
    /// A member starts a ring read. `ServeRead` and `ReadResponse` follow.
    Read {
        at: usize,
        generation: u64,
    },
    ServeRead {
        at: usize,
        generation: u64,
        asked: Duration,
    },
    ReadResponse {
        at: usize,
        generation: u64,
        asked: Duration,
        ring: Ring,
    },
    /// A proposal is committed.
    Change(Command),
    /// The leader checks for missing members.
    EvictionCheck,
    /// A member hands over the counters of a ring change.
    HandOver {
        at: usize,
        generation: u64,
    },
    /// A member replicates its long-window counters.
    Replicate {
        at: usize,
        generation: u64,
    },
    /// A member gossips and returns expired leases.
    Tick {
        at: usize,
        generation: u64,
    },
    /// A frame arrives from another member.
    Deliver {
        at: usize,
        from: usize,
        frame: Frame,
    },
    /// A client makes a request.
    Client,
    /// A member handles or retries a request.
    Request {
        at: usize,
        generation: u64,
        request: Request,
    },
    /// A member retries the current round of a two-phase request.
    RetryRound {
        at: usize,
        generation: u64,
        request: u64,
    },
    /// A forwarded request times out.
    Timeout {
        at: usize,
        generation: u64,
        number: u64,
    },
    /// A process starts.
    Start {
        at: usize,
    },
    /// Nemesis events: inject a fault, heal partitions, stop injecting, check for recovery.
    Fault,
    Heal,
    EndOfFaults,
    Check,
}

/// A message between members, in the production encoding.
#[derive(Clone, Debug)]
pub(super) enum Frame {
    /// A request or notification, with the oracle's record of the usage that it carries.
    Message(Vec<u8>, UsageInFlight),
    Response(Vec<u8>),
}

pub(super) struct World {
    pub rng: Rng,
    pub swarm: Swarm,
    pub rules: Rules,
    pub queue: Queue<Event>,
    /// Carries requests and handovers: in order, or not at all.
    pub reliable: Network,
    /// Carries gossip and lease messages, which may be lost, delayed or duplicated.
    pub lossy: Network,
    pub nodes: Vec<Node>,
    pub ring: Ring,
    /// Since when the leader has missed each member.
    pub missing_since: Vec<Option<Time>>,
    /// The shard keys of all counters so far.
    pub shard_keys: BTreeSet<u64>,
    pub oracle: Oracle,
    pub counters: Counters,
    pub trace: Trace,
    /// The last number used for a forwarded request.
    pub last_request_number: u64,
    pub healed_at: Option<Time>,
    /// When a member last used local fallback.
    pub last_fallback_at: Time,
    pub is_over: bool,
}

impl World {
    fn new(seed: u64, print: bool) -> Self {
        let mut rng = Rng::with_seed(seed);
        let swarm = Swarm::draw(&mut rng);
        let node = |number| Node {
            name: format!("r-{number}"),
            speed: swarm.speed(&mut rng),
            generation: 0,
            paused_until: 0,
            process: None,
        };
        let nodes: Vec<Node> = (0..swarm.members).map(node).collect();
        World {
            reliable: Network::new(nodes.len(), FaultRates::default(), true),
            lossy: Network::new(nodes.len(), swarm.network, true),
            missing_since: vec![None; nodes.len()],
            rules: swarm.rules(),
            queue: Queue::default(),
            ring: Ring::default(),
            shard_keys: BTreeSet::new(),
            oracle: Oracle::new(swarm.is_exact(), swarm.has_room()),
            counters: Counters::default(),
            trace: Trace::new(print),
            last_request_number: 0,
            healed_at: None,
            last_fallback_at: 0,
            is_over: false,
            nodes,
            swarm,
            rng,
        }
    }

    fn begin(&mut self) {
        let swarm = format!("{:?}", self.swarm);
        self.trace
            .event(0, &[fingerprint(swarm.as_bytes())], || swarm);
        for at in 0..self.nodes.len() {
            let pause = self.rng.u64(..ms(20));
            self.queue.at(pause, Event::Start { at });
        }
        self.queue.at(BEGIN, Event::EvictionCheck);
        self.queue.at(BEGIN, Event::Client);
        self.queue.at(BEGIN + ms(200), Event::Fault);
        let end = BEGIN + self.swarm.faults_for;
        self.queue.at(end, Event::EndOfFaults);
    }

    pub fn now(&self) -> Time {
        self.queue.now()
    }

    fn dispatch(&mut self, event: Event) {
        if let Some((at, generation)) = self.target(&event) {
            let node = &self.nodes[at];
            // A paused process handles its events later, in the same order.
            if node.paused_until > self.now() {
                let until = node.paused_until;
                return self.queue.at(until, event);
            }
            if node.generation != generation || node.process.is_none() {
                return;
            }
        }
        match event {
            Event::Read { at, generation } => self.read(at, generation),
            Event::ServeRead {
                at,
                generation,
                asked,
            } => self.serve_read(at, generation, asked),
            Event::ReadResponse {
                at,
                generation,
                asked,
                ring,
            } => self.on_read_response(at, generation, asked, ring),
            Event::Change(command) => self.change(command),
            Event::EvictionCheck => self.evict_missing(),
            Event::HandOver { at, .. } => self.hand_over(at),
            Event::Replicate { at, generation } => self.replicate(at, generation),
            Event::Tick { at, generation } => self.tick(at, generation),
            Event::Deliver { at, from, frame } => self.on_frame(at, from, frame),
            Event::Client => self.client(),
            Event::Request {
                at,
                generation,
                request,
            } => self.handle_request(at, generation, request),
            Event::RetryRound { at, request, .. } => self.run_round(at, request),
            Event::Timeout { at, number, .. } => self.on_timeout(at, number),
            Event::Start { at } => self.start(at),
            Event::Fault => self.fault(),
            Event::Heal => {
                self.reliable.restore_links();
                self.lossy.restore_links();
            }
            Event::EndOfFaults => self.end_faults(),
            Event::Check => self.check(),
        }
    }

    /// The node and generation that an event is for. `None` for events that belong to no process.
    fn target(&self, event: &Event) -> Option<(usize, u64)> {
        match event {
            Event::Read { at, generation }
            | Event::ReadResponse { at, generation, .. }
            | Event::HandOver { at, generation }
            | Event::Replicate { at, generation }
            | Event::Tick { at, generation }
            | Event::Request { at, generation, .. }
            | Event::RetryRound { at, generation, .. }
            | Event::Timeout { at, generation, .. } => Some((*at, *generation)),
            Event::Deliver { at, .. } => Some((*at, self.nodes[*at].generation)),
            _ => None,
        }
    }

    fn start(&mut self, at: usize) {
        if self.nodes[at].process.is_some() {
            return;
        }
        let now = self.now();
        let drawn = (self.rng.u64(1..), self.rng.u64(..MAX_CLOCK_OFFSET));
        let node = &mut self.nodes[at];
        node.start(now, drawn, self.swarm.max_counters);
        let generation = node.generation;
        self.trace.event(now, &[7, at as u64, drawn.0], || {
            format!("{} starts", self.nodes[at].name)
        });
        self.queue.at(now, Event::Read { at, generation });
        let pause = self.rng.u64(..ms(100));
        self.queue.after(pause, Event::Tick { at, generation });
        self.queue.after(pause, Event::Replicate { at, generation });
    }

    /// Kills a process and discards its state.
    pub fn kill(&mut self, at: usize) {
        let now = self.now();
        let node = &mut self.nodes[at];
        node.paused_until = 0;
        if let Some(process) = node.process.take() {
            let lost = self.oracle.on_exit(process.id());
            self.counters
                .add_if("counters lost with their owner", lost > 0);
            self.trace
                .event(now, &[8, at as u64], || format!("{} dies", node.name));
        }
    }

    /// Restarts a process that has completed a graceful shutdown.
    pub fn restart(&mut self, at: usize) {
        self.kill(at);
        let pause = ms(self.rng.u64(1..500));
        self.queue.after(pause, Event::Start { at });
    }

    fn client(&mut self) {
        let at = self.rng.usize(..self.nodes.len());
        // Daily counters would soon fill a small table.
        let domains = &DOMAINS[usize::from(!self.swarm.has_room())..];
        let domain = domains[self.rng.usize(..domains.len())];
        let tenant = self.rng.u32(..self.swarm.tenants).to_string();
        let user = self.rng.u32(..self.swarm.users).to_string();
        let entries = [("tenant", tenant.as_str()), ("user", user.as_str())];
        let descriptor = Descriptor {
            domain,
            entries: &entries,
            cost: if self.rng.u8(..8) == 0 { 2 } else { 1 },
            action: Action::Consume,
            limit_override: None,
        };
        let mut debits = Vec::new();
        self.rules.debit(0, &descriptor, &mut debits);
        self.shard_keys
            .extend(debits.iter().map(|debit| debit.shard_key));
        self.shard_keys
            .iter()
            .for_each(|root| self.check_single_owner(*root));
        let node = &self.nodes[at];
        if node.process.as_ref().is_some_and(|it| it.has_joined) {
            let (generation, begun) = (node.generation, self.now());
            let request = Request { debits, begun };
            self.queue.at(
                begun,
                Event::Request {
                    at,
                    generation,
                    request,
                },
            );
        }
        let pause = self.rng.u64(..2 * self.swarm.think);
        self.queue.after(pause, Event::Client);
    }

    /// Sends on the reliable network.
    pub fn send(&mut self, at: usize, to: &str, frame: Frame) {
        self.transmit(at, to, frame, true);
    }

    /// Sends on the lossy network.
    pub fn send_lossy(&mut self, at: usize, to: &str, notice: &Notification) {
        let frame = Frame::Message(notice.encode(), UsageInFlight::new());
        self.transmit(at, to, frame, false);
    }

    fn transmit(&mut self, from: usize, to: &str, frame: Frame, is_reliable: bool) {
        let now = self.now();
        let Some(at) = self.nodes.iter().position(|node| node.name == to) else {
            panic!("member {from} sends to {to}, which does not exist")
        };
        let network = match is_reliable {
            true => &mut self.reliable,
            false => &mut self.lossy,
        };
        let counters = &mut self.counters;
        let arrivals = network.arrivals(from, at, now, &mut self.rng, |message_fault| {
            counters.add(match message_fault {
                MessageFault::Lost => "messages lost",
                MessageFault::Duplicated => "messages delivered twice",
                MessageFault::Reordered => "messages delivered after newer ones",
            });
        });
        for time in arrivals {
            let frame = frame.clone();
            self.queue.at(time, Event::Deliver { at, from, frame });
        }
    }
}
