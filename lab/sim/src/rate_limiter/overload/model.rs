//! The modelled service, a pool of workers behind an unbounded FIFO queue, with its clients and
//! limiter members. The ring is scripted here; `admission` runs the real one.

use std::collections::{BTreeMap, VecDeque};

use fastrand::Rng;
use quorate_rate_limiter_core::admission::{
    Outcome, PeerMessage, Request, Service, TICK, Topology, Verdict,
};
use quorate_rate_limiter_core::ring::ProcessId;
use serde_json::json;

use crate::queue::{Queue, Time, ms};

pub const SECOND: Time = ms(1000);
/// The time that a permit is held outside the service.
const PROXY_TIME: Time = 300;
/// How long the ring takes to replace a lost member.
const FAILOVER: Time = 5 * SECOND;

/// The distribution of service times.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Distribution {
    /// Within 10 % of the mean.
    Narrow,
    Exponential,
    /// A tenth of the requests take 100 times as long as the others.
    Bimodal,
}

#[derive(Clone, Copy, Debug)]
pub struct Upstream {
    pub workers: usize,
    pub mean: Time,
    pub distribution: Distribution,
}

impl Upstream {
    /// In requests per second.
    pub fn capacity(&self) -> f64 {
        self.workers as f64 * SECOND as f64 / self.mean as f64
    }
}

#[derive(Clone, Copy)]
struct Call {
    member: usize,
    is_top: bool,
    attempt: u32,
    since: Time,
}

enum Event {
    Arrival,
    Retry(Call),
    Tick(usize),
    Message(usize, Box<PeerMessage>),
    WorkerDone(u64),
    Response(u64, Outcome),
}

/// What happened during one [`Model::run`].
#[derive(Default)]
pub struct Stats {
    /// Successes, relative to the capacity.
    pub goodput: f64,
    /// The mean number of requests in the service, per worker.
    pub concurrency: f64,
    pub offered: f64,
    pub shed: f64,
    pub top_shed: f64,
    pub top_latencies: Vec<Time>,
    /// The limit at each tick.
    pub limits: Vec<u32>,
}

impl Stats {
    pub fn top_p99(&self) -> f64 {
        self.top_latencies[self.top_latencies.len() * 99 / 100] as f64
    }
}

pub struct Model {
    pub upstream: Upstream,
    /// First attempts per second.
    pub rate: f64,
    /// The part of the requests that fails at once.
    pub error_rate: f64,
    /// Whether the service fails a request at once when all workers are busy.
    pub rejects: bool,
    /// Whether responses report the part of the workers that is busy.
    pub reports_load: bool,
    /// How long a response takes after its headers. It needs no worker.
    pub body_time: Time,
    pub max_attempts: u32,
    /// The part of the traffic at member 0, the first coordinator.
    pub skew: f64,
    /// The one-way delay between members.
    pub delay: Time,
    /// When member 0 lost its peers.
    cut_at: Option<Time>,
    members: Vec<Service>,
    calls: BTreeMap<u64, Call>,
    busy: usize,
    backlog: VecDeque<u64>,
    events: Queue<Event>,
    stats: Stats,
    rng: Rng,
}

impl Model {
    /// `load` is relative to the capacity.
    pub fn new(upstream: Upstream, load: f64, seed: u64) -> Self {
        let (mut rng, mut events) = (Rng::with_seed(seed), Queue::default());
        events.at(SECOND, Event::Arrival);
        let members = (0..3).map(|at| {
            events.at(rng.u64(1..TICK), Event::Tick(at));
            let spec = json!({ "priorities": [{ "name": "top", "when": [{ "key": "top", "value": "" }] }] });
            let id = ProcessId { name: at.to_string(), incarnation: rng.u64(..) };
            Service::new(id, serde_json::from_value(spec).unwrap(), 3, 0)
        });
        Self {
            upstream,
            rate: load * upstream.capacity(),
            error_rate: 0.0,
            rejects: false,
            reports_load: false,
            body_time: 0,
            max_attempts: 1,
            skew: 1.0 / 3.0,
            delay: 500,
            cut_at: None,
            members: members.collect(),
            calls: BTreeMap::new(),
            busy: 0,
            backlog: VecDeque::new(),
            events,
            stats: Stats::default(),
            rng,
        }
    }

    pub fn cut_off_coordinator(&mut self) {
        self.cut_at = Some(self.events.now());
    }

    pub fn run(&mut self, seconds: u64) -> Stats {
        let end = self.events.now() + seconds * SECOND;
        while let Some(event) = self.events.next_until(end) {
            self.handle(event, self.events.now());
        }
        self.stats.goodput /= seconds as f64 * self.upstream.capacity();
        self.stats.concurrency /= (self.stats.limits.len() * self.upstream.workers) as f64;
        self.stats.top_latencies.sort_unstable();
        std::mem::take(&mut self.stats)
    }

    fn exponential(&mut self) -> f64 {
        -(1.0 - self.rng.f64()).ln()
    }

    fn handle(&mut self, event: Event, now: Time) {
        match event {
            Event::Arrival => {
                let pause = self.exponential() * SECOND as f64 / self.rate;
                self.events.after(pause.round() as Time, Event::Arrival);
                let member = if self.rng.f64() < self.skew {
                    0
                } else {
                    self.rng.usize(1..3)
                };
                let is_top = self.rng.u8(..10) == 0;
                self.acquire(Call {
                    member,
                    is_top,
                    attempt: 1,
                    since: now,
                });
            }
            Event::Retry(call) => self.acquire(call),
            Event::Tick(at) => {
                self.events.after(TICK, Event::Tick(at));
                let topology = self.topology(at);
                let sent = self.members[at].tick(&topology, now);
                self.send(at, sent);
                if at == 1 {
                    self.stats.concurrency += (self.busy + self.backlog.len()) as f64;
                    self.stats.limits.push(self.members[at].status(now).limit);
                }
            }
            Event::Message(at, message) => {
                let topology = self.topology(at);
                let sent = self.members[at].on_message(*message, &topology, now);
                self.send(at, sent);
            }
            Event::WorkerDone(id) => {
                self.busy -= 1;
                if self.body_time > 0 {
                    self.members[self.calls[&id].member].on_response(id, None, now);
                }
                self.events.after(
                    PROXY_TIME + self.body_time,
                    Event::Response(id, Outcome::Success),
                );
            }
            Event::Response(id, outcome) => self.respond(id, outcome, now),
        }
        for at in 0..self.members.len() {
            for decision in self.members[at].decisions().collect::<Vec<_>>() {
                self.on_verdict(decision.id, decision.verdict);
            }
        }
        while self.busy < self.upstream.workers
            && let Some(id) = self.backlog.pop_front()
        {
            self.busy += 1;
            let factor = match self.upstream.distribution {
                Distribution::Narrow => 0.9 + 0.2 * self.rng.f64(),
                Distribution::Exponential => self.exponential(),
                Distribution::Bimodal if self.rng.u8(..10) == 0 => 100.0 / 10.9,
                Distribution::Bimodal => 1.0 / 10.9,
            };
            self.events.after(
                (factor * self.upstream.mean as f64) as Time,
                Event::WorkerDone(id),
            );
        }
    }

    fn topology(&self, at: usize) -> Topology {
        let cut_for = self.cut_at.map(|since| self.events.now() - since);
        let coordinator = usize::from(at > 0 && cut_for > Some(FAILOVER));
        Topology {
            coordinator: Some(coordinator.to_string()),
            may_coordinate: at == coordinator && (at > 0 || cut_for < Some(ms(1500))),
            ring_version: coordinator as u64,
            members: 3,
        }
    }

    fn send(&mut self, from: usize, sent: Option<(String, PeerMessage)>) {
        if let Some((to, message)) = sent
            && (self.cut_at.is_none() || from != 0 && to != "0")
        {
            self.events.after(
                self.delay,
                Event::Message(to.parse().unwrap(), message.into()),
            );
        }
    }

    fn acquire(&mut self, call: Call) {
        let entries = &[("top", "")][..call.is_top.into()];
        let request = Request {
            entries,
            is_retry: call.attempt > 1,
            lease: None,
        };
        self.stats.offered += 1.0;
        self.calls.insert(
            self.members[call.member].acquire(&request, self.events.now()),
            call,
        );
    }

    fn on_verdict(&mut self, id: u64, verdict: Verdict) {
        let is_full = self.busy + self.backlog.len() >= self.upstream.workers;
        if let Verdict::Shed(_) = verdict {
            let call = self.calls.remove(&id).unwrap();
            self.stats.shed += 1.0;
            self.stats.top_shed += f64::from(call.is_top);
            self.retry(call);
        } else if self.rng.f64() < self.error_rate || self.rejects && is_full {
            self.events
                .after(PROXY_TIME, Event::Response(id, Outcome::Failure));
        } else {
            self.backlog.push_back(id);
        }
    }

    fn respond(&mut self, id: u64, outcome: Outcome, now: Time) {
        let call = self.calls.remove(&id).unwrap();
        let load = 100.0 * self.busy as f64 / self.upstream.workers as f64;
        self.members[call.member].on_response(id, self.reports_load.then_some(load), now);
        self.members[call.member].release(id, outcome, now);
        if outcome == Outcome::Failure {
            return self.retry(call);
        }
        self.stats.goodput += 1.0;
        self.stats
            .top_latencies
            .extend(call.is_top.then(|| now - call.since));
    }

    fn retry(&mut self, call: Call) {
        if call.attempt < self.max_attempts {
            self.events.after(
                ms(10),
                Event::Retry(Call {
                    attempt: call.attempt + 1,
                    ..call
                }),
            );
        }
    }
}
