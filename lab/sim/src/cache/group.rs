//! A model of the Raft group: one map, changed by one command at a time. A proposal through a member without a majority may
//! have an unknown outcome and still be applied.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use quorate_cache_core::cluster::control::{Input, Outcome};
use quorate_cache_core::cluster::{Machine, Map};

use super::world::{Event as Happens, World};
use crate::queue::{Time, ms};

/// An event of the group model.
#[derive(Debug)]
pub enum Event {
    /// Members catch up, and an isolated leader is replaced.
    Tick,
    /// A command reaches the log.
    Commit {
        at: usize,
        life: u64,
        ticket: u64,
        command: Bytes,
        /// The proposer has already been given an outcome.
        told: bool,
    },
    /// A linearizable read takes effect.
    Sample { at: usize, life: u64, round: u64 },
}

/// The state of the group model.
#[derive(Debug, Default)]
pub struct Group {
    /// The committed map.
    pub map: Arc<Map>,
    pub leader: Option<usize>,
    /// When the leader lost its majority.
    alone_since: Option<Time>,
    /// Per member: its process generation, and the leader that it knows.
    believed: BTreeMap<usize, (u64, Option<usize>)>,
}

impl World {
    /// Whether a member reaches a majority, counting itself.
    fn reaches_majority(&self, at: usize) -> bool {
        let voters = self.swarm.settings.group.len();
        let reached = (0..voters).filter(|other| {
            let place = &self.places[*other];
            let runs = place.process.is_some() && place.paused_until <= self.now();
            let linked = !self.network.is_cut(at, *other) && !self.network.is_cut(*other, at);
            runs && (at == *other || linked)
        });
        reached.count() > voters / 2
    }

    pub(super) fn propose(&mut self, at: usize, ticket: u64, command: Bytes) {
        let (life, told) = (self.places[at].life, false);
        let commit = Event::Commit {
            at,
            life,
            ticket,
            command,
            told,
        };
        let delay = self.rng.u64(300..3000);
        self.queue.after(delay, Happens::Group(commit));
    }

    pub(super) fn read(&mut self, at: usize, round: u64) {
        let life = self.places[at].life;
        let delay = self.rng.u64(300..2000);
        let sample = Event::Sample { at, life, round };
        self.queue.after(delay, Happens::Group(sample));
    }

    pub(super) fn group_acts(&mut self, event: Event) {
        match event {
            Event::Tick => self.group_ticks(),
            Event::Sample { at, life, round } => {
                let reached = self.reaches_majority(at);
                let map = reached.then(|| self.group.map.clone());
                let delay = if reached {
                    self.rng.u64(300..2000)
                } else {
                    ms(250)
                };
                let input = Input::Read { round, map };
                self.queue
                    .after(delay, Happens::Control { at, life, input });
            }
            Event::Commit {
                at,
                life,
                ticket,
                command,
                told,
            } => self.commit(at, life, ticket, command, told),
        }
    }

    fn commit(&mut self, at: usize, life: u64, ticket: u64, command: Bytes, told: bool) {
        let doubt = self.swarm.doubts && !told && self.rng.u8(..12) == 0;
        let outcome = if (!self.reaches_majority(at) && !told) || doubt {
            if self.rng.bool() {
                let late = Event::Commit {
                    at,
                    life,
                    ticket,
                    command,
                    told: true,
                };
                let delay = ms(self.rng.u64(1..900));
                self.queue.after(delay, Happens::Group(late));
            }
            self.counters.add("proposals with unknown outcome");
            Outcome::Unknown
        } else if self.swarm.doubts && self.rng.u8(..30) == 0 {
            Outcome::Refused
        } else {
            Outcome::Applied(self.apply(command))
        };
        if !told {
            let patience = if doubt { ms(1) } else { ms(200) };
            let known = outcome != Outcome::Unknown;
            let delay = if known {
                self.rng.u64(300..2000)
            } else {
                patience
            };
            let input = Input::Proposed { ticket, outcome };
            self.queue
                .after(delay, Happens::Control { at, life, input });
        }
    }

    fn apply(&mut self, command: Bytes) -> Bytes {
        let before = self.group.map.clone();
        let mut map = Map::clone(&before);
        let answer = Machine::run(&mut map, command).expect("a proposed command decodes");
        let now = self.now();
        self.trace.event(now, &[6, map.version], || {
            format!("the group has map {}: {}", map.version, told(&map))
        });
        self.group.map = Arc::new(map);
        self.judge_map(&before);
        for at in 0..self.swarm.settings.group.len() {
            if self.reaches_majority(at) {
                self.spread(at);
            }
        }
        answer
    }

    fn spread(&mut self, at: usize) {
        let delay = match self.rng.u8(..8) {
            0 => ms(self.rng.u64(1..80)),
            _ => self.rng.u64(300..3000),
        };
        let (life, input) = (self.places[at].life, Input::Map(self.group.map.clone()));
        self.queue
            .after(delay, Happens::Control { at, life, input });
    }

    fn group_ticks(&mut self) {
        let now = self.now();
        let voters = self.swarm.settings.group.len();
        let leads = self
            .group
            .leader
            .is_some_and(|at| self.reaches_majority(at));
        let since = self.group.alone_since.filter(|_| !leads);
        self.group.alone_since = (!leads).then_some(since.unwrap_or(now));
        if since.is_some_and(|since| now > since + ms(100)) {
            self.elect();
        }
        for at in 0..voters {
            let life = self.places[at].life;
            let believes = (life, self.group.leader);
            // An isolated member keeps its stale view.
            if !self.reaches_majority(at) || self.rng.u8(..3) == 0 {
                continue;
            }
            if self.group.believed.insert(at, believes) != Some(believes) {
                let leader = self.group.leader.map(|at| self.places[at].name.clone());
                let input = Input::Leader(leader);
                self.queue.after(1, Happens::Control { at, life, input });
                self.spread(at);
            }
        }
        let pause = ms(self.rng.u64(10..40));
        self.queue.after(pause, Happens::Group(Event::Tick));
    }

    /// Elects a random member that reaches a majority.
    pub(super) fn elect(&mut self) {
        let voters = 0..self.swarm.settings.group.len();
        let able: Vec<usize> = voters.filter(|at| self.reaches_majority(*at)).collect();
        if able.is_empty() {
            return;
        }
        let leader = Some(able[self.rng.usize(..able.len())]);
        self.counters
            .add_if("Raft leader changes", leader != self.group.leader);
        self.group.leader = leader;
    }
}

/// The shards' primaries and in-sync sets, for the trace.
fn told(map: &Map) -> String {
    let shards = map.shards.iter().map(|place| {
        let primary = place.primary.as_ref().map(|id| id.to_string());
        let in_sync: Vec<&str> = place.in_sync.keys().map(|name| &**name).collect();
        let primary = primary.unwrap_or_else(|| "nobody".into());
        format!("epoch {} {primary} of {}", place.epoch, in_sync.join("+"))
    });
    shards.collect::<Vec<_>>().join(", ")
}
