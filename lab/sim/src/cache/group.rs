//! A model of the Raft group: one map, changed by one command at a time. A proposal through a member without a majority may
//! have an unknown outcome and still be applied.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use quorate_cache_core::cluster::control::Input;
use quorate_cache_core::cluster::{ClusterMap, MapStateMachine};
use quorate_group_core::metadata::Outcome;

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
        generation: u64,
        ticket: u64,
        command: Bytes,
        /// The proposer has already been given an outcome.
        reported: bool,
    },
    /// A linearizable read takes effect.
    Read {
        at: usize,
        generation: u64,
        round: u64,
    },
}

/// The state of the group model.
#[derive(Debug, Default)]
pub struct Group {
    /// The committed map.
    pub map: Arc<ClusterMap>,
    pub leader: Option<usize>,
    /// When the leader lost its majority.
    isolated_since: Option<Time>,
    /// Per member: its process generation, and the leader that it knows.
    known_leader: BTreeMap<usize, (u64, Option<usize>)>,
}

impl World {
    /// Whether a member reaches a majority, counting itself.
    fn reaches_majority(&self, at: usize) -> bool {
        let voters = self.swarm.settings.group.len();
        let reached = (0..voters).filter(|other| {
            let item = &self.hosts[*other];
            let runs = item.process.is_some() && item.paused_until <= self.now();
            let linked = !self.network.is_cut(at, *other) && !self.network.is_cut(*other, at);
            runs && (at == *other || linked)
        });
        reached.count() > voters / 2
    }

    pub(super) fn propose(&mut self, at: usize, ticket: u64, command: Bytes) {
        let (generation, reported) = (self.hosts[at].generation, false);
        let commit = Event::Commit {
            at,
            generation,
            ticket,
            command,
            reported,
        };
        let delay = self.rng.u64(300..3000);
        self.queue.after(delay, Happens::Group(commit));
    }

    pub(super) fn read(&mut self, at: usize, round: u64) {
        let generation = self.hosts[at].generation;
        let delay = self.rng.u64(300..2000);
        let sample = Event::Read {
            at,
            generation,
            round,
        };
        self.queue.after(delay, Happens::Group(sample));
    }

    pub(super) fn on_group_event(&mut self, event: Event) {
        match event {
            Event::Tick => self.tick_group(),
            Event::Read {
                at,
                generation,
                round,
            } => {
                let reached = self.reaches_majority(at);
                let map = reached.then(|| self.group.map.clone());
                let delay = if reached {
                    self.rng.u64(300..2000)
                } else {
                    ms(250)
                };
                let input = Input::Read {
                    id: round,
                    state: map,
                };
                self.queue.after(
                    delay,
                    Happens::Control {
                        at,
                        generation,
                        input,
                    },
                );
            }
            Event::Commit {
                at,
                generation,
                ticket,
                command,
                reported,
            } => self.commit(at, generation, ticket, command, reported),
        }
    }

    fn commit(&mut self, at: usize, generation: u64, ticket: u64, command: Bytes, reported: bool) {
        let is_indeterminate =
            self.swarm.indeterminate_proposals && !reported && self.rng.u8(..12) == 0;
        let outcome = if (!self.reaches_majority(at) && !reported) || is_indeterminate {
            if self.rng.bool() {
                let late = Event::Commit {
                    at,
                    generation,
                    ticket,
                    command,
                    reported: true,
                };
                let delay = ms(self.rng.u64(1..900));
                self.queue.after(delay, Happens::Group(late));
            }
            self.counters.add("proposals with unknown outcome");
            Outcome::Unknown
        } else if self.swarm.indeterminate_proposals && self.rng.u8(..30) == 0 {
            Outcome::Refused
        } else {
            Outcome::Applied(self.apply(command))
        };
        if !reported {
            let timeout = if is_indeterminate { ms(1) } else { ms(200) };
            let known = outcome != Outcome::Unknown;
            let delay = if known {
                self.rng.u64(300..2000)
            } else {
                timeout
            };
            let input = Input::Proposed {
                id: ticket,
                outcome,
            };
            self.queue.after(
                delay,
                Happens::Control {
                    at,
                    generation,
                    input,
                },
            );
        }
    }

    fn apply(&mut self, command: Bytes) -> Bytes {
        let before = self.group.map.clone();
        let mut map = ClusterMap::clone(&before);
        let response = MapStateMachine::run(&mut map, command).expect("a proposed command decodes");
        let now = self.now();
        self.trace.event(now, &[6, map.version], || {
            format!("the group has map {}: {}", map.version, describe(&map))
        });
        self.group.map = Arc::new(map);
        self.check_map_change(&before);
        for at in 0..self.swarm.settings.group.len() {
            if self.reaches_majority(at) {
                self.deliver_map(at);
            }
        }
        response
    }

    fn deliver_map(&mut self, at: usize) {
        let delay = match self.rng.u8(..8) {
            0 => ms(self.rng.u64(1..80)),
            _ => self.rng.u64(300..3000),
        };
        let (generation, input) = (
            self.hosts[at].generation,
            Input::State(self.group.map.clone()),
        );
        self.queue.after(
            delay,
            Happens::Control {
                at,
                generation,
                input,
            },
        );
    }

    fn tick_group(&mut self) {
        let now = self.now();
        let voters = self.swarm.settings.group.len();
        let leads = self
            .group
            .leader
            .is_some_and(|at| self.reaches_majority(at));
        let since = self.group.isolated_since.filter(|_| !leads);
        self.group.isolated_since = (!leads).then_some(since.unwrap_or(now));
        if since.is_some_and(|since| now > since + ms(100)) {
            self.elect();
        }
        for at in 0..voters {
            let generation = self.hosts[at].generation;
            let believes = (generation, self.group.leader);
            // An isolated member keeps its stale view.
            if !self.reaches_majority(at) || self.rng.u8(..3) == 0 {
                continue;
            }
            if self.group.known_leader.insert(at, believes) != Some(believes) {
                let leader = self.group.leader.map(|at| self.hosts[at].name.to_string());
                let input = Input::Leader(leader);
                self.queue.after(
                    1,
                    Happens::Control {
                        at,
                        generation,
                        input,
                    },
                );
                self.deliver_map(at);
            }
        }
        let pause = ms(self.rng.u64(10..40));
        self.queue.after(pause, Happens::Group(Event::Tick));
    }

    /// Elects a random member that reaches a majority.
    pub(super) fn elect(&mut self) {
        let voters = 0..self.swarm.settings.group.len();
        let candidates: Vec<usize> = voters.filter(|at| self.reaches_majority(*at)).collect();
        if candidates.is_empty() {
            return;
        }
        let leader = Some(candidates[self.rng.usize(..candidates.len())]);
        self.counters
            .add_if("Raft leader changes", leader != self.group.leader);
        self.group.leader = leader;
    }
}

/// The shards' primaries and in-sync sets, for the trace.
fn describe(map: &ClusterMap) -> String {
    let shards = map.shards.iter().map(|item| {
        let primary = item.primary.as_ref().map(|id| id.to_string());
        let in_sync: Vec<&str> = item.in_sync.keys().map(|name| &**name).collect();
        let primary = primary.unwrap_or_else(|| "nobody".into());
        format!("epoch {} {primary} of {}", item.epoch, in_sync.join("+"))
    });
    shards.collect::<Vec<_>>().join(", ")
}
