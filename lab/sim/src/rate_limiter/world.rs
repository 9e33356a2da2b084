//! One simulation run: the event loop, the clients and the network.

use std::collections::BTreeSet;
use std::time::Duration;

use fastrand::Rng;
use quorate_rate_limiter_core::ring::{Command, Notice, Ring};
use quorate_rate_limiter_core::{Act, Ask, Rules};

use super::oracle::{Carried, Oracle};
use super::process::{Place, Request};
use super::swarm::{DOMAINS, Swarm};
use crate::counters::Counters;
use crate::network::{Network, Odd, Odds};
use crate::queue::{Queue, Time, ms};
use crate::runs::Outcome;
use crate::trace::{Trace, fingerprint};

/// Requests start once all members have joined, so that faults have state to lose.
const BEGIN: Time = ms(2500);
/// The largest offset between wall clocks.
const HOURS: u64 = 2 * 3_600_000_000;

/// Runs one simulation. Panics when a property is violated. `print` logs every event.
pub(super) fn simulate(seed: u64, print: bool) -> Outcome<Counters> {
    let mut world = World::new(seed, print);
    world.begin();
    while !world.is_over {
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

/// A scheduled event. `at` is the node and `life` its generation: events for an earlier process are dropped.
#[derive(Debug)]
pub(super) enum Event {
    /// A member starts a ring read. `ServeRead` and `ReadResponse` follow.
    Read {
        at: usize,
        life: u64,
    },
    Shown {
        at: usize,
        life: u64,
        asked: Duration,
    },
    Ring {
        at: usize,
        life: u64,
        asked: Duration,
        ring: Ring,
    },
    /// A proposal is committed.
    Change(Command),
    /// The leader checks for missing members.
    Look,
    /// A member hands over the counters of a ring change.
    HandOver {
        at: usize,
        life: u64,
    },
    /// A member replicates its long-window counters.
    Copy {
        at: usize,
        life: u64,
    },
    /// A member gossips and returns expired leases.
    Tick {
        at: usize,
        life: u64,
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
    Ask {
        at: usize,
        life: u64,
        request: Request,
    },
    /// A member retries the current round of a two-phase request.
    Together {
        at: usize,
        life: u64,
        request: u64,
    },
    /// A forwarded request times out.
    Late {
        at: usize,
        life: u64,
        number: u64,
    },
    /// A process starts.
    Start {
        at: usize,
    },
    /// Nemesis events: inject a fault, heal partitions, stop injecting, check for recovery.
    Fault,
    Mend,
    EndOfFaults,
    Check,
}

/// A message between members, in the production encoding.
#[derive(Clone, Debug)]
pub(super) enum Frame {
    /// A request or notification, with the oracle's record of the usage that it carries.
    Said(Vec<u8>, Carried),
    Answered(Vec<u8>),
}

pub(super) struct World {
    pub rng: Rng,
    pub swarm: Swarm,
    pub rules: Rules,
    pub queue: Queue<Event>,
    /// Carries requests and handovers: in order, or not at all.
    pub steady: Network,
    /// Carries gossip and lease messages, which may be lost, delayed or duplicated.
    pub loose: Network,
    pub places: Vec<Place>,
    pub ring: Ring,
    /// Since when the leader has missed each member.
    pub away: Vec<Option<Time>>,
    /// The shard keys of all counters so far.
    pub roots: BTreeSet<u64>,
    pub oracle: Oracle,
    pub counters: Counters,
    pub trace: Trace,
    /// The last number used for a forwarded request.
    pub numbers: u64,
    pub healed_at: Option<Time>,
    /// When a member last used local fallback.
    pub alone_at: Time,
    pub is_over: bool,
}

impl World {
    fn new(seed: u64, print: bool) -> Self {
        let mut rng = Rng::with_seed(seed);
        let swarm = Swarm::draw(&mut rng);
        let place = |number| Place {
            name: format!("r-{number}"),
            speed: swarm.speed(&mut rng),
            life: 0,
            paused_until: 0,
            process: None,
        };
        let places: Vec<Place> = (0..swarm.members).map(place).collect();
        World {
            steady: Network::new(places.len(), Odds::default(), true),
            loose: Network::new(places.len(), swarm.network, true),
            away: vec![None; places.len()],
            rules: swarm.rules(),
            queue: Queue::default(),
            ring: Ring::default(),
            roots: BTreeSet::new(),
            oracle: Oracle::new(swarm.is_exact(), swarm.has_room()),
            counters: Counters::default(),
            trace: Trace::new(print),
            numbers: 0,
            healed_at: None,
            alone_at: 0,
            is_over: false,
            places,
            swarm,
            rng,
        }
    }

    fn begin(&mut self) {
        let swarm = format!("{:?}", self.swarm);
        self.trace
            .event(0, &[fingerprint(swarm.as_bytes())], || swarm);
        for at in 0..self.places.len() {
            let pause = self.rng.u64(..ms(20));
            self.queue.at(pause, Event::Start { at });
        }
        self.queue.at(BEGIN, Event::Look);
        self.queue.at(BEGIN, Event::Client);
        self.queue.at(BEGIN + ms(200), Event::Fault);
        let end = BEGIN + self.swarm.faults_for;
        self.queue.at(end, Event::EndOfFaults);
    }

    pub fn now(&self) -> Time {
        self.queue.now()
    }

    fn take(&mut self, event: Event) {
        if let Some((at, life)) = self.whose(&event) {
            let place = &self.places[at];
            // A paused process handles its events later, in the same order.
            if place.paused_until > self.now() {
                let until = place.paused_until;
                return self.queue.at(until, event);
            }
            if place.life != life || place.process.is_none() {
                return;
            }
        }
        match event {
            Event::Read { at, life } => self.read(at, life),
            Event::Shown { at, life, asked } => self.shown(at, life, asked),
            Event::Ring {
                at,
                life,
                asked,
                ring,
            } => self.learn(at, life, asked, ring),
            Event::Change(command) => self.change(command),
            Event::Look => self.look(),
            Event::HandOver { at, .. } => self.hand_over(at),
            Event::Copy { at, life } => self.copy(at, life),
            Event::Tick { at, life } => self.tick(at, life),
            Event::Deliver { at, from, frame } => self.hear(at, from, frame),
            Event::Client => self.client(),
            Event::Ask { at, life, request } => self.ask(at, life, request),
            Event::Together { at, request, .. } => self.ask_together(at, request),
            Event::Late { at, number, .. } => self.is_late(at, number),
            Event::Start { at } => self.start(at),
            Event::Fault => self.fault(),
            Event::Mend => {
                self.steady.mend();
                self.loose.mend();
            }
            Event::EndOfFaults => self.end_faults(),
            Event::Check => self.check(),
        }
    }

    /// The node and generation that an event is for. `None` for events that belong to no process.
    fn whose(&self, event: &Event) -> Option<(usize, u64)> {
        match event {
            Event::Read { at, life }
            | Event::Ring { at, life, .. }
            | Event::HandOver { at, life }
            | Event::Copy { at, life }
            | Event::Tick { at, life }
            | Event::Ask { at, life, .. }
            | Event::Together { at, life, .. }
            | Event::Late { at, life, .. } => Some((*at, *life)),
            Event::Deliver { at, .. } => Some((*at, self.places[*at].life)),
            _ => None,
        }
    }

    fn start(&mut self, at: usize) {
        if self.places[at].process.is_some() {
            return;
        }
        let now = self.now();
        let drawn = (self.rng.u64(1..), self.rng.u64(..HOURS));
        let place = &mut self.places[at];
        place.start(now, drawn, self.swarm.most);
        let life = place.life;
        self.trace.event(now, &[7, at as u64, drawn.0], || {
            format!("{} starts", self.places[at].name)
        });
        self.queue.at(now, Event::Read { at, life });
        let pause = self.rng.u64(..ms(100));
        self.queue.after(pause, Event::Tick { at, life });
        self.queue.after(pause, Event::Copy { at, life });
    }

    /// Kills a process and discards its state.
    pub fn kill(&mut self, at: usize) {
        let now = self.now();
        let place = &mut self.places[at];
        place.paused_until = 0;
        if let Some(process) = place.process.take() {
            let lost = self.oracle.forgets(process.id());
            self.counters
                .add_if("counters lost with their owner", lost > 0);
            self.trace
                .event(now, &[8, at as u64], || format!("{} dies", place.name));
        }
    }

    /// Restarts a process that has completed a graceful shutdown.
    pub fn restart(&mut self, at: usize) {
        self.kill(at);
        let pause = ms(self.rng.u64(1..500));
        self.queue.after(pause, Event::Start { at });
    }

    fn client(&mut self) {
        let at = self.rng.usize(..self.places.len());
        // Daily counters would soon fill a small table.
        let domains = &DOMAINS[usize::from(!self.swarm.has_room())..];
        let domain = domains[self.rng.usize(..domains.len())];
        let tenant = self.rng.u32(..self.swarm.tenants).to_string();
        let user = self.rng.u32(..self.swarm.users).to_string();
        let entries = [("tenant", tenant.as_str()), ("user", user.as_str())];
        let ask = Ask {
            domain,
            entries: &entries,
            cost: if self.rng.u8(..8) == 0 { 2 } else { 1 },
            act: Act::Take,
            own: None,
        };
        let mut claims = Vec::new();
        self.rules.claim(0, &ask, &mut claims);
        self.roots.extend(claims.iter().map(|claim| claim.root));
        self.roots.iter().for_each(|root| self.judge_owners(*root));
        let place = &self.places[at];
        if place.process.as_ref().is_some_and(|it| it.has_begun) {
            let (life, begun) = (place.life, self.now());
            let request = Request { claims, begun };
            self.queue.at(begun, Event::Ask { at, life, request });
        }
        let pause = self.rng.u64(..2 * self.swarm.think);
        self.queue.after(pause, Event::Client);
    }

    /// Sends on the reliable network.
    pub fn send(&mut self, at: usize, to: &str, frame: Frame) {
        self.carry(at, to, frame, true);
    }

    /// Sends on the lossy network.
    pub fn tell(&mut self, at: usize, to: &str, notice: &Notice) {
        let frame = Frame::Said(notice.encode(), Carried::new());
        self.carry(at, to, frame, false);
    }

    fn carry(&mut self, from: usize, to: &str, frame: Frame, is_steady: bool) {
        let now = self.now();
        let Some(at) = self.places.iter().position(|place| place.name == to) else {
            panic!("member {from} sends to {to}, which does not exist")
        };
        let network = match is_steady {
            true => &mut self.steady,
            false => &mut self.loose,
        };
        let counters = &mut self.counters;
        let arrivals = network.arrivals(from, at, now, &mut self.rng, |odd| {
            counters.add(match odd {
                Odd::Lost => "messages lost",
                Odd::Twice => "messages delivered twice",
                Odd::Late => "messages delivered after newer ones",
            });
        });
        for time in arrivals {
            let frame = frame.clone();
            self.queue.at(time, Event::Deliver { at, from, frame });
        }
    }
}
