//! Simulated Redis Cluster clients for the Cache simulation. Each has one request in flight, caches routes and follows redirects.

use std::time::Duration;

use quorate_cache_core::cluster::Role;
use quorate_cache_core::cluster::member::{AdmitError, Route};

use super::commands::TYPES;
use super::op::{Kind, Op, Reply};
use super::parameters::Dataset;
use super::process::{Owner, PendingReply, Process};
use super::state::{Event, World};
use super::store::{KEYS, is_hash, keys_in, slot_of};
use crate::harness::Phase;
use crate::queue::{Time, ms};

/// How long after the first fault all keys are still written.
const COLD_AFTER: Time = ms(300);

impl World {
    pub(super) fn start_request(&mut self, client: usize) {
        if self.phase >= Phase::Draining || self.kind.clients[client].busy.is_some() {
            return;
        }
        let is_hot = self.rng.u8(..4) < if self.shape.is_skewed { 3 } else { 1 };
        let key = if is_hot {
            // Random keys could miss a small shard until the recovery times out.
            let healing = self.silent_shard().filter(|_| self.phase == Phase::Healing);
            let shard = healing.and_then(|number| self.kind.map.shard(number));
            let key = shard.and_then(|it| keys_in(&it.slots).next());
            key.unwrap_or(self.kind.parameters.hot_key)
        } else {
            self.rng.u8(..KEYS)
        };
        // Some keys are not written during the faults, so that no later write hides their loss.
        let is_cold = key.is_multiple_of(4)
            && usize::from(key) >= TYPES.len()
            && self.phase == Phase::Faults
            && self.now() > self.nemesis.start + COLD_AFTER;
        let kind = match self.rng.u8(..8) {
            0..5 if is_cold => Kind::Read,
            0..3 => Kind::Write { appends: false },
            3 | 4 => Kind::Write { appends: true },
            5 | 6 => Kind::Read,
            _ => Kind::StaleRead,
        };
        let state = &mut self.kind.clients[client];
        state.number += 1;
        state.busy = Some(state.number);
        let op = Op {
            number: state.number,
            key,
            kind,
            floor: self.kind.oracle.floor(key),
        };
        let known = state.routes.get(&key).copied();
        let known = known.filter(|_| kind != Kind::StaleRead);
        let at = known.unwrap_or_else(|| self.rng.usize(..self.nodes.len()));
        self.send_request(client, op, at);
        let number = op.number;
        self.after(ms(400), Event::ClientTimeout { client, number });
    }

    fn send_request(&mut self, client: usize, op: Op, at: usize) {
        if self.nodes[at].process.is_none() {
            // The connection is refused.
            return self.send_reply(client, op, Reply::Failed);
        }
        let delay = self.rng.u64(100..600);
        self.after_on(delay, at, Event::Request { client, op, at });
    }

    fn send_reply(&mut self, client: usize, op: Op, reply: Reply) {
        let delay = self.rng.u64(100..600);
        self.after(delay, Event::Reply { client, op, reply });
    }

    /// A node executes or redirects a request.
    pub(super) fn request(&mut self, client: usize, op: Op, at: usize) {
        let now = self.now();
        let clock = self.clock(at);
        let ttl = ms(self.rng.u64(20..400));
        // A write would hide a wrong value.
        self.check_keys(at, [op.key]);
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        let Process {
            node,
            store,
            replies,
            ..
        } = process;
        if op.kind == Kind::StaleRead {
            let is_replica = matches!(node.role(), Role::Replica { .. });
            let (bound, mut effects) = (ms(5 << (op.number % 7)), Vec::new());
            let is_fresh = node.check_staleness(Duration::from_micros(bound), clock, &mut effects);
            if let Some(value) = is_replica.then(|| store.read(op.key, now)).flatten() {
                self.kind.oracle.check_read(op.key, value, now);
                self.counters.add("stale reads");
                self.counters
                    .add_if("reads within a staleness bound", is_fresh);
                let floor = self
                    .kind
                    .oracle
                    .floor_before(op.key, now.saturating_sub(bound));
                assert!(
                    !is_fresh || self.kind.oracle.includes(op.key, value, floor),
                    "staleness: key {} shows {value:?}, but {floor} was acknowledged over {bound} us ago",
                    op.key
                );
            }
            self.apply_effects(at, effects);
            return self.send_reply(client, op, Reply::Done);
        }
        if let Err(error) = node.admits(matches!(op.kind, Kind::Write { .. }), clock) {
            self.counters.add(match error {
                AdmitError::NoLease => "requests refused without a lease",
                AdmitError::NoReplicas => "writes refused without replicas",
            });
            return self.send_reply(client, op, Reply::Failed);
        }
        // Small seeds skip the server's backpressure during the faults, so that replicas often fall out of the backlog.
        let has_backpressure =
            self.kind.parameters.dataset != Dataset::Mixed || self.phase != Phase::Faults;
        if has_backpressure
            && matches!(op.kind, Kind::Write { .. })
            && node.should_throttle_writes(clock)
        {
            self.counters.add("writes throttled");
            return self.send_reply(client, op, Reply::Failed);
        }
        let mut done = Some(());
        if let Kind::Write { appends } = op.kind {
            let write = self.kind.oracle.next_write(now, ttl);
            self.kind.oracle.requests.insert(write, op.number);
            done = store.write(op.key, write, appends, ttl, now);
            if done.is_some() {
                store.write_companions(op.key, now, &mut self.counters);
            }
        }
        let barrier = node.on_executed(&mut store.data(now));
        let primary = matches!(node.role(), Role::Primary { .. });
        let value = done
            .and_then(|()| store.read(op.key, now))
            .filter(|_| primary);
        let Some(value) = value else {
            let host = match node.route(slot_of(op.key)) {
                Route::Moved(endpoint) => endpoint.host.clone(),
                Route::Here | Route::TryAgain | Route::Down => String::new(),
            };
            let there = self.node_named(&host);
            let reply = there.map_or(Reply::Failed, Reply::Moved);
            return self.send_reply(client, op, reply);
        };
        let own = node.role().shard_number();
        let shards = (0..).zip(&self.kind.map.shards);
        let mut shards = shards.filter(|(_, item)| item.slots.contains(slot_of(op.key)));
        let owner = match shards.next() {
            Some((number, _)) if own == Some(number) => Owner::Own(number),
            _ => Owner::Another,
        };
        self.kind.oracle.executed(op, value, now);
        if let (Kind::Write { .. }, Role::Primary { shard, epoch }) = (op.kind, node.role()) {
            self.kind
                .oracle
                .epoch(shard, epoch)
                .changes
                .push((node.offset(), op.key, Some(value)));
        }
        replies.push(PendingReply {
            client,
            op,
            value,
            barrier,
            offset: node.offset(),
            owner,
        });
        self.record_evictions(at);
        if matches!(op.kind, Kind::Write { .. }) {
            self.maybe_change_libraries(at);
        }
        if matches!(op.kind, Kind::Write { appends } if appends || is_hash(op.key)) {
            self.record_edit_of_evicted_import(op.key);
        }
        self.end_round_soon(at);
    }

    /// A client writes for more rounds than the send window holds, before any acknowledgement arrives.
    /// The primary must stop reading before a member that it copies to falls out of the backlog, or
    /// that copy would never end.
    pub(super) fn run_pipeline(&mut self, at: usize) {
        for _ in 0..self.kind.parameters.settings.send_window + 3 {
            if self.write_half_of_backlog(at).is_none() {
                return;
            }
            self.end_round(at);
        }
    }

    /// Returns `None` if the node takes no further writes.
    fn write_half_of_backlog(&mut self, at: usize) -> Option<()> {
        let (now, clock) = (self.now(), self.clock(at));
        let process = self.nodes[at].process.as_mut();
        let Process { node, store, .. } = process.filter(|it| it.stalled.is_none())?;
        if !matches!(node.role(), Role::Primary { .. }) || node.admits(true, clock).is_err() {
            return None;
        }
        let key = keys_in(store.engine.served_slots()).next()?;
        let end = node.offset() + self.kind.parameters.settings.backlog / 2;
        let mut has_written = false;
        while node.offset() < end && !node.should_throttle_writes(clock) {
            store.write_and_delete(key, now)?;
            node.on_executed(&mut store.data(now));
            has_written = true;
        }
        self.counters
            .add_if("pipelines throttled during a copy", !has_written);
        has_written.then_some(())
    }

    /// A client sends `FLUSHALL`, and does not wait for the reply.
    pub(super) fn flush_all(&mut self, at: usize) {
        let now = self.now();
        let clock = self.clock(at);
        if let Some(Process {
            node,
            store,
            stalled: None,
            ..
        }) = &mut self.nodes[at].process
            && let Role::Primary { .. } = node.role()
            && node.admits(true, clock).is_ok()
        {
            self.counters.add("flushes");
            self.trace
                .event(now, &[11, at as u64], || format!("n-{at} runs FLUSHALL"));
            store.flush_all(now);
            node.on_executed(&mut store.data(now));
            keys_in(store.engine.served_slots()).for_each(|key| self.kind.oracle.on_removed(key));
            self.record_all_keys(at);
            self.end_round_soon(at);
        }
    }

    /// A node sends a reply. From now on the request counts as acknowledged.
    pub(super) fn acknowledge(&mut self, at: usize, reply: &PendingReply) {
        let PendingReply {
            client, op, value, ..
        } = *reply;
        let now = self.now();
        let name = &self.nodes[at].name;
        self.trace
            .event(now, &[7, at as u64, op.number, value.write], || {
                format!("{name} answers client {client}: {op:?} with {value:?}")
            });
        self.check_reply(at, reply);
        self.send_reply(client, op, Reply::Done);
    }

    pub(super) fn on_reply(&mut self, client: usize, op: Op, reply: Reply) {
        let state = &mut self.kind.clients[client];
        if state.busy != Some(op.number) {
            return;
        }
        match reply {
            Reply::Moved(at) => {
                self.counters.add("requests redirected");
                // Nodes with different maps redirect to each other, so a client backs off.
                state.routes.insert(op.key, at);
                if self.rng.u8(..4) > 0 {
                    return self.send_request(client, op, at);
                }
            }
            Reply::Failed => {
                state.routes.remove(&op.key);
            }
            Reply::Done => {}
        }
        self.schedule_client(client);
    }

    pub(super) fn on_client_timeout(&mut self, client: usize, number: u64) {
        if self.kind.clients[client].busy == Some(number) {
            self.counters.add("request timeouts");
            self.kind.clients[client].routes.clear();
            self.schedule_client(client);
        }
    }

    fn schedule_client(&mut self, client: usize) {
        self.kind.clients[client].busy = None;
        let mut think_time = self.kind.parameters.think_time;
        if self.kind.parameters.dataset == Dataset::Mixed
            && (self.phase != Phase::Faults || self.now() < self.nemesis.start)
        {
            // Requests take most of a run's CPU time, and matter most during the faults.
            think_time = think_time.max(ms(12));
        }
        if self.phase != Phase::Faults {
            think_time = think_time.max(self.kind.parameters.sustainable_think_time());
        }
        let pause = self.rng.u64(..2 * think_time);
        self.after(pause, Event::Client { client });
    }
}
