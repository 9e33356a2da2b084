//! A simulated member's handovers, in the server's steps: it scans its table in batches while requests continue, acknowledges
//! the ring, and drops the long-window counters that their new owners confirm.

use std::collections::{BTreeMap, BTreeSet};

use quorate_rate_limiter_core::notification::Notification;
use quorate_rate_limiter_core::ring::Handover;
use quorate_rate_limiter_core::ring::controller::Event as ControllerEvent;

use super::oracle::UsageInFlight;
use super::process::{Process, RunningHandover};
use super::state::{Event, Frame, HANDOVER, World};
use crate::harness::metered;
use crate::queue::{Time, ms};

/// How long a peer may take to confirm its chunks.
const CONFIRM_TIMEOUT: Time = ms(1000);

impl World {
    /// Identifies the connection to a member. It changes when the member exits or starts.
    fn connection(&self, name: &str) -> u64 {
        let node = &self.nodes[self.member_named(name)];
        2 * node.generation + u64::from(node.process.is_none())
    }

    fn process_mut(&mut self, at: usize) -> &mut Process {
        self.nodes[at].process.as_mut().expect("the member runs")
    }

    /// Begins the handover of the oldest ring change, unless one is running.
    pub(super) fn begin_handover(&mut self, at: usize) {
        let time = self.time(at);
        let process = self.process_mut(at);
        if process.handover.is_some() {
            return;
        }
        let Some(change) = process.membership.next_change() else {
            return;
        };
        process.counters.close_leases(&change, time);
        let id = process.id().clone();
        let ring = process.ownership().ring().cloned().unwrap_or_default();
        let peers = ring.members.keys().filter(|name| **name != id.name);
        let connections = peers.map(|name| (name.clone(), self.connection(name)));
        let running = RunningHandover {
            delivery: Handover::new(connections.collect()),
            number: self.next_number(),
            change,
            cursor: 0,
            unscanned: self.kind.oracle.known_keys(&id),
            delivered: BTreeMap::new(),
            awaited: BTreeSet::new(),
            confirmed: BTreeSet::new(),
        };
        self.process_mut(at).handover = Some(running);
        self.scan_batch(at);
    }

    /// Sends the counters of the next batch that have moved.
    pub(super) fn scan_batch(&mut self, at: usize) {
        let (now, time) = (self.now(), self.time(at));
        let process = self.nodes[at].process.as_mut().expect("the member runs");
        let mut running = process.handover.take().expect("a handover runs");
        self.kind.lent_quota.retain(|lent| {
            let recipients = running
                .change
                .recipients(lent.usage.key, lent.usage.shard_key);
            lent.owner != at || recipients.is_empty()
        });
        let batch = running.cursor..running.cursor + self.kind.parameters.handover_batch;
        running.cursor = batch.end;
        let mut keys = BTreeSet::from_iter(process.counters.live_keys(batch.clone(), time));
        running.unscanned.retain(|key| !keys.contains(key));
        let is_last = running.cursor >= process.counters.len();
        if is_last {
            // Their usage must have expired, or the recipient's decisions fail the checks.
            keys.append(&mut running.unscanned);
        }
        let chunks = metered(|| process.counters.hand_over(batch, &running.change, time));
        let oracle = &mut self.kind.oracle;
        let mut carried = oracle.on_handover(process.id(), &running.change, &keys);
        self.counters
            .add_many("counters handed over", chunks.len() as u32);
        running.delivery.add_recipients(&chunks);
        let mut sent_at = now;
        for (recipient, chunk) in chunks {
            if running.delivery.unreached.contains(&recipient) {
                continue;
            }
            let usage = carried.remove(&recipient).unwrap_or_default();
            let to = self.member_named(&recipient);
            self.in_progress(HANDOVER, [at, to]);
            for (key, _) in &usage {
                self.count_copy(to, "counter", *key as u64);
            }
            self.audit_soon(at);
            let is_sent = running.delivery.peers().any(|it| *it == recipient)
                && self.send_chunk([at, to], chunk, usage, Some(running.number));
            if is_sent {
                sent_at = sent_at.max(self.kind.link_busy_until[&(at, to)]);
            } else {
                running.delivery.unreached.insert(recipient);
            }
        }
        if is_last {
            return self.acknowledge_ring(at, running, carried);
        }
        self.counters.add("handovers continued after a batch");
        self.process_mut(at).handover = Some(running);
        let delay = sent_at - now + self.rng.u64(..ms(10));
        self.after_on(delay, at, Event::ScanBatch { at });
    }

    /// Ends the scan. `unsent` is the usage for which it has found no counter.
    fn acknowledge_ring(
        &mut self,
        at: usize,
        mut running: RunningHandover,
        mut unsent: BTreeMap<String, UsageInFlight>,
    ) {
        let clock = self.clock(at);
        let process = self.nodes[at].process.as_mut().expect("the member runs");
        let (id, change) = (process.id().clone(), &running.change);
        let mut completions = process.losses.completion_notices(change, clock);
        let losses = &mut self.kind.oracle.losses;
        if !process.counters.is_complete() {
            completions.clear();
            losses.allow_loss();
        }
        losses.allow_doubt(&id, |shard_key| {
            change.after().owner(shard_key) != Some(id.name.as_str())
        });
        let version = change.after().version;
        process.handed_over_version = version;
        let must_read = process.membership.on_handover_done(change);
        for name in running.delivery.peers() {
            let has_reached = running.delivery.has_reached(name, self.connection(name));
            let completion = completions.remove(name).filter(|_| has_reached);
            let ack = Notification::RingAck(id.clone(), version, completion.unwrap_or_default());
            let usage = unsent.remove(name);
            let usage = usage.filter(|_| !running.delivery.unreached.contains(name));
            let frame = Frame::Message(ack.encode(), usage.unwrap_or_default());
            self.send_to(at, name, frame);
        }
        let number = running.number;
        let stays = change.after().has(&id);
        for (name, connection) in running.delivery.recipients_to_confirm().filter(|_| stays) {
            if self.send_to(at, name, Frame::Confirm { number, connection }) {
                running.awaited.insert(name.clone());
            }
        }
        let is_done = running.awaited.is_empty();
        self.process_mut(at).handover = Some(running);
        if is_done {
            self.finish_handover(at, number);
        } else {
            self.after_on(CONFIRM_TIMEOUT, at, Event::ConfirmTimeout { at, number });
        }
        if must_read {
            self.controller_event(at, ControllerEvent::ReadNow);
        }
    }

    /// The handover with this number, if it still runs.
    pub(super) fn handover(&mut self, at: usize, number: u64) -> Option<&mut RunningHandover> {
        let running = self.nodes[at].process.as_mut()?.handover.as_mut();
        running.filter(|it| it.number == number)
    }

    pub(super) fn on_confirm(&mut self, [at, from]: [usize; 2], number: u64, connection: u64) {
        if self.connection(&self.nodes[at].name) == connection {
            self.send_reliable(at, from, Frame::Confirmed { number });
        }
    }

    pub(super) fn on_confirmed(&mut self, [at, from]: [usize; 2], number: u64) {
        let name = self.nodes[from].name.to_string();
        if let Some(running) = self.handover(at, number) {
            running.awaited.remove(&name);
            running.confirmed.insert(name);
            if running.awaited.is_empty() {
                self.finish_handover(at, number);
            }
        }
    }

    /// Drops the confirmed copies, and continues with the next ring change.
    pub(super) fn finish_handover(&mut self, at: usize, number: u64) {
        let time = self.time(at);
        let process = self.nodes[at].process.as_mut().expect("the member runs");
        let Some(running) = process.handover.take_if(|it| it.number == number) else {
            return;
        };
        self.counters
            .add_if("handovers not confirmed", !running.awaited.is_empty());
        if process.membership.version() == running.change.after().version {
            let (all, counters) = (0..usize::MAX, &mut process.counters);
            let before = BTreeSet::from_iter(counters.live_keys(all.clone(), time));
            counters.drop_handed_over(all.clone(), &running.change, &running.confirmed);
            let after = BTreeSet::from_iter(counters.live_keys(all, time));
            for key in before.difference(&after) {
                let delivered = running.delivered.get(key).copied().unwrap_or(0);
                self.kind.oracle.on_dropped(process.id(), *key, delivered);
                self.counters.add("confirmed copies dropped");
            }
        }
        self.write_checkpoint(at);
        self.after_on(0, at, Event::HandOver { at });
    }
}
