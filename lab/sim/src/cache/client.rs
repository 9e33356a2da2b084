//! Simulated cluster clients. Each has one request in flight, caches routes and follows redirects.

use std::collections::BTreeMap;

use quorate_cache_core::cluster::Role;
use quorate_cache_core::cluster::member::{Refusal, Route};

use super::process::{Held, Owner, Process};
use super::store::{KEYS, Value, slot_of};
use super::world::{Event, Phase, World};
use crate::queue::{Time, ms};

/// A request.
#[derive(Clone, Copy, Debug)]
pub struct Op {
    pub number: u64,
    pub key: u8,
    pub kind: Kind,
    /// The key's latest acknowledged write when the request started.
    pub floor: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Write {
        adds: bool,
    },
    Read,
    /// A READONLY read from a replica.
    StaleRead,
}

/// The reply that a client receives.
#[derive(Clone, Copy, Debug)]
pub enum Answer {
    Done,
    /// A redirect to this host.
    Moved(usize),
    /// Any other error.
    Failed,
}

/// A client's request in flight and its cached route per key.
#[derive(Debug, Default)]
pub struct Client {
    busy: Option<u64>,
    number: u64,
    known: BTreeMap<u8, usize>,
}

impl World {
    pub(super) fn client_acts(&mut self, client: usize) {
        if self.phase >= Phase::Draining || self.clients[client].busy.is_some() {
            return;
        }
        let key = self.rng.u8(..KEYS);
        let kind = match self.rng.u8(..8) {
            0..3 => Kind::Write { adds: false },
            3 | 4 => Kind::Write { adds: true },
            5 | 6 => Kind::Read,
            _ => Kind::StaleRead,
        };
        let state = &mut self.clients[client];
        state.number += 1;
        state.busy = Some(state.number);
        let op = Op {
            number: state.number,
            key,
            kind,
            floor: self.oracle.floor(key),
        };
        let known = state.known.get(&key).copied();
        let known = known.filter(|_| kind != Kind::StaleRead);
        let at = known.unwrap_or_else(|| self.rng.usize(..self.places.len()));
        self.ask(client, op, at);
        let number = op.number;
        self.queue.after(ms(400), Event::GiveUp { client, number });
    }

    fn ask(&mut self, client: usize, op: Op, at: usize) {
        let delay = self.rng.u64(100..600);
        self.queue.after(delay, Event::Request { client, op, at });
    }

    fn answer(&mut self, client: usize, op: Op, answer: Answer) {
        let delay = self.rng.u64(100..600);
        self.queue
            .after(delay, Event::Answer { client, op, answer });
    }

    /// A node executes or redirects a request.
    pub(super) fn request(&mut self, client: usize, op: Op, at: usize) {
        let now = self.now();
        let clock = self.places[at].clock(now);
        let lives = ms(self.rng.u64(20..400));
        let Some(process) = &mut self.places[at].process else {
            return self.answer(client, op, Answer::Failed);
        };
        let Process { node, store, .. } = process;
        if op.kind == Kind::StaleRead {
            let follows = matches!(node.role(), Role::Replica { .. });
            if let Some(value) = follows.then(|| store.read(op.key, now)).flatten() {
                self.oracle.saw(op.key, value, now);
                self.counters.add("stale reads");
            }
            return self.answer(client, op, Answer::Done);
        }
        if let Err(refusal) = node.admits(matches!(op.kind, Kind::Write { .. }), clock) {
            self.counters.add(match refusal {
                Refusal::NoLease => "requests refused without a lease",
                Refusal::NoReplicas => "writes refused without replicas",
            });
            return self.answer(client, op, Answer::Failed);
        }
        let mut done = Some(());
        if let Kind::Write { adds } = op.kind {
            let write = self.oracle.next_write(now + lives);
            done = store.write(op.key, write, adds, lives, now);
        }
        let barrier = node.executed(&mut store.data(now));
        let primary = matches!(node.role(), Role::Primary { .. });
        let value = done
            .and_then(|()| store.read(op.key, now))
            .filter(|_| primary);
        let Some(value) = value else {
            let host = match node.route(slot_of(op.key)) {
                Route::Moved(contact) => contact.host.clone(),
                Route::Here | Route::Later | Route::Down => String::new(),
            };
            let there = self.places.iter().position(|place| *place.name == *host);
            let answer = there.map_or(Answer::Failed, Answer::Moved);
            return self.answer(client, op, answer);
        };
        let own = node.role().number();
        let shards = (0..).zip(&self.group.map.shards);
        let mut shards = shards.filter(|(_, place)| place.slots.contains(slot_of(op.key)));
        let owner = match shards.next() {
            Some((number, _)) if own == Some(number) => Owner::Own(number),
            _ => Owner::Another,
        };
        self.oracle.executed(op, value, now);
        let held = Held {
            client,
            op,
            value,
            barrier,
            owner,
        };
        self.hold(at, held);
    }

    /// A node sends a reply. From now on the request counts as acknowledged.
    pub(super) fn acknowledge(
        &mut self,
        at: usize,
        client: usize,
        op: Op,
        value: Value,
        owner: Owner,
    ) {
        let now = self.now();
        let name = &self.places[at].name;
        self.trace
            .event(now, &[7, at as u64, op.number, value.write], || {
                format!("{name} answers client {client}: {op:?} with {value:?}")
            });
        self.judge_reply(at, op, value, owner);
        self.answer(client, op, Answer::Done);
    }

    pub(super) fn client_hears(&mut self, client: usize, op: Op, answer: Answer) {
        let state = &mut self.clients[client];
        if state.busy != Some(op.number) {
            return;
        }
        match answer {
            Answer::Moved(at) => {
                self.counters.add("requests redirected");
                state.known.insert(op.key, at);
                return self.ask(client, op, at);
            }
            Answer::Failed => {
                state.known.remove(&op.key);
            }
            Answer::Done => {}
        }
        self.client_rests(client);
    }

    pub(super) fn client_gives_up(&mut self, client: usize, number: u64) {
        if self.clients[client].busy == Some(number) {
            self.counters.add("request timeouts");
            self.clients[client].known.clear();
            self.client_rests(client);
        }
    }

    fn client_rests(&mut self, client: usize) {
        self.clients[client].busy = None;
        let pause: Time = self.rng.u64(..2 * self.swarm.think);
        self.queue.after(pause, Event::Client { client });
    }
}
