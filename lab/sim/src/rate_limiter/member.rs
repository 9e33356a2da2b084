//! Request handling and peer messages of a simulated RateLimiter member. It drives the production core as the server does,
//! without sockets.

use std::time::Duration;

use quorate_rate_limiter_core::lease::LeaseRequest;
use quorate_rate_limiter_core::notification::{Message, Notification};
use quorate_rate_limiter_core::ring::controller::Event as ControllerEvent;
use quorate_rate_limiter_core::ring::{
    DecideRequest, DecideResponse, Ring, SLOTS, is_replicated_key,
};
use quorate_rate_limiter_core::{
    Action, CounterOp, Counters, Decision, DecisionMode, LEASE_EXPIRY, OnPartition, OpResult,
    Overdraft, Sharing, Source, Usage, decide_local_fallback,
};

use super::oracle::UsageInFlight;
use super::process::Request;
use super::state::{Event, Frame, LEASE, RESERVATION, World};
use crate::harness::metered;
use crate::queue::{Time, ms};

/// How long a member waits for a peer's response, or for a handover.
pub(super) const REQUEST_TIMEOUT: Time = ms(100);
pub(super) const RETRY_INTERVAL: Time = ms(5);
/// How often members gossip and return expired quota leases.
const TICK_INTERVAL: Time = ms(100);

impl World {
    /// Handles a client request at a member.
    pub(super) fn handle_request(&mut self, at: usize, request: Request) {
        let (now, time) = (self.now(), self.time(at));
        let Some(process) = self.nodes[at].process.as_mut() else {
            return;
        };
        let ops = &request.ops;
        let Some(CounterOp {
            shard_key, sharing, ..
        }) = ops.first().cloned()
        else {
            return;
        };
        if sharing == Sharing::Gossip {
            return self.decide_by_gossip(at, &request);
        }
        if ops.iter().any(|op| op.shard_key != shard_key) {
            return self.start_two_phase(at, ops);
        }
        let owner = process
            .ownership()
            .ring()
            .and_then(|ring| ring.owner(shard_key));
        let owner = owner.map(str::to_owned);
        if owner.as_ref() == Some(&process.id().name) {
            return match self.decide_as_owner(at, ops, DecisionMode::Decide, None) {
                Ok(results) => self.answer(&request, &results),
                Err(_) => self.retry(at, request),
            };
        }
        let Some(owner) = owner else {
            return self.decide_by_fallback(at, &request);
        };
        if sharing == Sharing::Lease
            && let Some(results) = process.leases.spend(ops, DecisionMode::Decide, time)
        {
            for op in ops {
                let number = process.lease_numbers.get(&op.key).copied();
                let number = number.unwrap_or_default();
                self.counters.add("allowed from a lease");
                self.kind.oracle.on_lease_spent(number, op, now);
            }
            return self.answer(&request, &results);
        }
        let version = process.ownership().ring().map_or(0, |ring| ring.version);
        let forwarded = DecideRequest {
            number: self.next_request_number(at),
            version,
            mode: DecisionMode::Decide,
            ops: ops.clone(),
        };
        if let Some(process) = self.nodes[at].process.as_mut() {
            process.forwarded.insert(forwarded.number, request);
        }
        self.send_to(
            at,
            &owner,
            Frame::Message(forwarded.encode(), UsageInFlight::new()),
        );
    }

    /// Sends the second round of a refused request, if its rule has `overdraft`.
    pub(super) fn charge_overdraft(&mut self, request: &Request, results: &[OpResult]) {
        // Only the daily rule has it, and no other rule matches its requests.
        let ([op], [result]) = (request.ops.as_slice(), results) else {
            return;
        };
        if !self.kind.parameters.overdraft {
            return;
        }
        let decision = Decision {
            is_allowed: result.is_within_limit,
            results: vec![*result],
        };
        let overdraft = Overdraft::of(&self.kind.rules, &request.ops, &decision);
        assert_eq!(
            overdraft.is_some(),
            is_replicated_key(op.key) && op.action == Action::Consume && !decision.is_allowed,
            "overdraft: the second round of {op:?} after {result:?}"
        );
        let at = self.rng.usize(..self.nodes.len());
        if let Some(overdraft) = overdraft.filter(|_| self.has_joined(at)) {
            let request = Request {
                ops: overdraft.forced_ops().to_vec(),
                begun: self.now(),
                call: None,
            };
            self.after_on(0, at, Event::Request { at, request });
        }
    }

    /// Allocates a number for a forwarded request, and schedules its timeout.
    pub(super) fn next_request_number(&mut self, at: usize) -> u64 {
        let number = self.next_number();
        self.after_on(REQUEST_TIMEOUT, at, Event::Timeout { at, number });
        number
    }

    fn retry(&mut self, at: usize, request: Request) {
        if request.begun + REQUEST_TIMEOUT < self.now() {
            return self.decide_by_fallback(at, &request);
        }
        self.counters.add("retried during a handover");
        self.after_on(RETRY_INTERVAL, at, Event::Request { at, request });
    }

    /// A forwarded request timed out.
    pub(super) fn on_timeout(&mut self, at: usize, number: u64) {
        let Some(process) = self.nodes[at].process.as_mut() else {
            return;
        };
        if let Some(part) = process.forwarded_groups.remove(&number) {
            self.fall_back_group(at, part);
        } else if let Some(request) = process.forwarded.remove(&number) {
            self.decide_by_fallback(at, &request);
        }
    }

    /// Decides as the owner. `request_version` is the ring version of a forwarded request.
    pub(super) fn decide_as_owner(
        &mut self,
        at: usize,
        ops: &[CounterOp],
        mode: DecisionMode,
        request_version: Option<u64>,
    ) -> Result<Vec<OpResult>, Ring> {
        let (now, clock) = (self.now(), self.clock(at));
        let time = self.time(at);
        let Some(process) = self.nodes[at].process.as_mut() else {
            return Err(Ring::default());
        };
        let (ownership, ring) = (process.ownership(), process.ownership().ring().cloned());
        let ring = ring.unwrap_or_default();
        let is_same_version =
            request_version.is_none_or(|version| ownership.is_at_version(version));
        if !is_same_version
            || !ops
                .iter()
                .all(|op| ownership.may_decide(op.shard_key, clock))
        {
            self.counters
                .add_if("requests with another ring version", !is_same_version);
            return Err(Ring::clone(&ring));
        }
        assert!(
            request_version.is_none_or(|version| version == ring.version),
            "epochs: {} is at ring {}, but served a request for ring {request_version:?}",
            ownership.id().name,
            ring.version
        );
        let (members, counters) = (process.membership.peak_members(), &mut process.counters);
        let decision = process
            .losses
            .decide(ops, members, clock, |ops| counters.decide(ops, mode, time));
        let (id, len) = (process.id().clone(), process.counters.len());
        if decision.is_allowed && process.counters.has_full_logs() {
            self.kind.oracle.on_full_logs(&id, ops, now);
        }
        assert!(
            len <= self.kind.parameters.max_counters,
            "memory: {len} counters"
        );
        assert!(
            len == self.kind.parameters.max_counters
                || !decision.results.iter().any(|it| it.is_out_of_capacity),
            "early refusal: a table is out of capacity with {len} counters"
        );
        self.check_owner(at, &ring, ops[0].shard_key);
        let details = (ring.version, mode, ops, &decision);
        self.kind
            .oracle
            .decided((&id, members), details, &mut self.counters, now);
        self.trace
            .event(now, &[3, at as u64, decision.is_allowed.into()], || {
                format!("{} decides as the owner: {}", id.name, decision.is_allowed)
            });
        Ok(decision.results)
    }

    /// Checks a member's counter table, and that a checkpoint of it would restore the same counters.
    pub(super) fn audit_counters(&mut self, at: usize) {
        let time = self.time(at);
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        process.counters.audit();
        let checkpoint = process.counters.snapshot(0..usize::MAX, time);
        let mut restored = Counters::new(self.kind.parameters.max_counters);
        let result = restored.restore(&checkpoint, time, time);
        assert!(
            result.is_ok() && restored.snapshot(0..usize::MAX, time) == checkpoint,
            "checkpoint: n-{at} would restore other counters"
        );
    }

    fn decide_by_gossip(&mut self, at: usize, request: &Request) {
        let (now, time) = (self.now(), self.time(at));
        let clock = self.clock(at);
        let Some(process) = self.nodes[at].process.as_mut() else {
            return;
        };
        let (ops, members) = (&request.ops, process.membership.peak_members());
        let (counters, loss_state) = (&mut process.counters, &process.losses);
        let mode = DecisionMode::Decide;
        let found = process.gossip.decide(ops, mode, members, time, |seen| {
            loss_state.decide(seen, members, clock, |it| counters.decide(it, mode, time))
        });
        found
            .iter()
            .for_each(|it| self.kind.oracle.losses.check_doubt(it));
        let ring = process.ownership().ring().cloned().unwrap_or_default();
        for (op, op_result) in ops.iter().zip(&found).filter(|(_, it)| it.is_within_limit) {
            let has_heard = op_result.source != Source::LocalFallback;
            if !has_heard && op.on_partition == OnPartition::Allow {
                continue;
            }
            self.counters.add(match has_heard {
                true => "allowed by gossip",
                false => "allowed by local fallback",
            });
            let id = process.ownership().id();
            self.kind
                .oracle
                .on_gossip_allowed(id, &ring, (op, op_result, members), now);
            self.trace.event(now, &[4, at as u64], || {
                format!("{} allows a request by gossip", id.name)
            });
        }
        self.answer(request, &found);
    }

    fn decide_by_fallback(&mut self, at: usize, request: &Request) {
        let results = self.fall_back(at, &request.ops, DecisionMode::Decide);
        self.answer(request, &results);
    }

    pub(super) fn fall_back(
        &mut self,
        at: usize,
        ops: &[CounterOp],
        mode: DecisionMode,
    ) -> Vec<OpResult> {
        let (now, time) = (self.now(), self.time(at));
        let Some(process) = self.nodes[at].process.as_mut() else {
            return Vec::new();
        };
        let members = process.membership.peak_members();
        let counters = &mut process.counters;
        let found =
            decide_local_fallback(ops, members, |shares| counters.decide(shares, mode, time));
        let is_allowed = ops
            .iter()
            .zip(&found)
            .all(|(op, it)| it.is_within_limit || op.is_shadow);
        assert!(
            is_allowed || ops.iter().any(|op| op.on_partition != OnPartition::Allow),
            "onPartition: n-{at} refused a request despite Allow"
        );
        self.kind.last_fallback_at = now;
        self.trace
            .event(now, &[5, at as u64, is_allowed.into()], || {
                format!(
                    "{} decides by local fallback: {is_allowed}",
                    self.nodes[at].name
                )
            });
        let id = self.nodes[at].process.as_ref().map(|it| it.id().clone());
        if let Some(id) = id.filter(|_| is_allowed && mode.consumes()) {
            self.counters.add("allowed by local fallback");
            self.kind
                .oracle
                .on_fallback_allowed(&id, members, (mode, ops), now);
        }
        found
    }

    /// Periodic work: returns expired quota leases and gossips.
    pub(super) fn tick(&mut self, at: usize) {
        let time = self.time(at);
        let Some(process) = self.nodes[at].process.as_mut() else {
            return;
        };
        let (lease_requests, gossip_messages) = metered(|| {
            process.counters.sweep(time);
            (
                process.leases.expire(time),
                process.gossip.next_messages(time),
            )
        });
        self.send_lease_requests(at, lease_requests);
        for (name, gossip_messages) in gossip_messages {
            self.send_lossy(at, &name, &Notification::Gossip(gossip_messages));
        }
        self.check_takeovers(at);
        self.after_on(TICK_INTERVAL, at, Event::Tick { at });
    }

    /// Handles a request or notification from another member.
    pub(super) fn on_message(
        &mut self,
        at: usize,
        from: usize,
        bytes: &[u8],
        carried: UsageInFlight,
    ) {
        let (now, clock, time) = (self.now(), self.clock(at), self.time(at));
        let Some(process) = self.nodes[at].process.as_mut() else {
            return;
        };
        let message = Message::decode(bytes);
        let Ok(message) = message else {
            panic!("codec: {message:?}")
        };
        let keys: Vec<u128> = carried.iter().map(|(key, _)| *key).collect();
        if let Some(running) = &mut process.handover {
            // They may be stored in a part of the table that the scan has passed.
            running.unscanned.retain(|key| !keys.contains(key));
        }
        self.kind
            .oracle
            .on_received(process.ownership().id(), carried, now);
        match message {
            Message::Request(DecideRequest {
                number,
                version,
                mode,
                ops,
            }) => {
                if mode != DecisionMode::Decide {
                    self.in_progress(RESERVATION, [at, from]);
                }
                let op_results = self.decide_as_owner(at, &ops, mode, Some(version));
                let response = DecideResponse {
                    number,
                    results: op_results,
                }
                .encode();
                self.send_reliable(at, from, Frame::Response(response));
            }
            Message::Notification(Notification::LeaseRequest(
                _,
                LeaseRequest::Return { number, spent, .. },
            )) => {
                assert_eq!(
                    spent,
                    self.kind.oracle.spent_from(number),
                    "lease: a holder reports other hits than it spent"
                );
                process.counters.return_lease(number, spent, time);
                self.kind.lent_quota.retain(|it| it.number != number);
                self.kind
                    .oracle
                    .on_lease_returned(process.id(), number, spent, now);
            }
            Message::Notification(Notification::LeaseRequest(
                from,
                LeaseRequest::Acquire { number, wanted },
            )) => {
                let until = clock + Duration::from_micros(LEASE_EXPIRY);
                let counter = (wanted.key, wanted.shard_key);
                let doubt = process.losses.in_doubt_for(counter, &wanted.quota, clock);
                if doubt.is_some()
                    || !process
                        .ownership()
                        .may_decide_until(wanted.shard_key, clock, until)
                {
                    return;
                }
                let members = process.membership.peak_members();
                if let Some(leased) = process.counters.grant_lease(number, &wanted, members, time) {
                    self.counters.add("leases granted");
                    let key = wanted.key;
                    let granted = Usage {
                        count: leased.count,
                        ..wanted
                    };
                    let oracle = &mut self.kind.oracle;
                    if oracle.on_lease_granted(process.id(), number, &granted, now) {
                        self.promise_lease(at, number, granted);
                    }
                    self.in_progress(LEASE, [at, self.member_named(&from)]);
                    self.send_lossy(
                        at,
                        &from,
                        &Notification::LeaseGrant {
                            number,
                            key,
                            grant: leased,
                        },
                    );
                }
            }
            Message::Notification(Notification::LeaseGrant {
                number,
                key,
                grant: leased,
            }) => {
                process.leases.on_grant(number, key, leased, time);
            }
            Message::Notification(Notification::Gossip(gossip_messages)) => {
                let new = self.kind.oracle.on_gossip(process.id(), &gossip_messages);
                let amounts = process.gossip.receive(gossip_messages);
                assert!(amounts.len() <= new, "gossip: n-{at} counts a batch twice");
                for amount in amounts {
                    if process.counters.len() == self.kind.parameters.max_counters {
                        self.kind
                            .oracle
                            .on_gossip_to_full_table(process.id(), amount.key, now);
                    }
                    process.counters.add_usage(&amount, time);
                }
            }
            Message::Notification(Notification::Handover(chunk)) => {
                let is_full = process.counters.len() == self.kind.parameters.max_counters;
                self.counters.add_if("handed over to a full table", is_full);
                let taken = process.counters.take_over(&chunk, time);
                assert!(taken.is_ok(), "codec: {taken:?}");
                if !process.counters.is_complete() {
                    self.kind.oracle.on_overflow(&keys);
                }
            }
            Message::Notification(Notification::RingAck(id, version, completion)) => {
                process
                    .losses
                    .on_completion_notice(version, &completion, clock);
                self.kind
                    .oracle
                    .losses
                    .allow_doubt(process.id(), |shard_key| {
                        completion
                            .slots
                            .iter()
                            .any(|(slot, _)| u64::from(*slot) == shard_key % u64::from(SLOTS))
                    });
                process.losses.on_ring_ack(&id);
                process.ring_acks.insert(id.incarnation, version);
                let must_read = process.membership.on_ring_ack(id, version, clock);
                self.check_takeovers(at);
                if must_read {
                    self.controller_event(at, ControllerEvent::ReadNow);
                }
            }
            Message::Notification(Notification::Ring(ring)) => self.on_ring(at, &ring, None),
            Message::Notification(Notification::Release(request)) => self.release(at, request),
        }
    }

    /// The member with the older ring gets the newer one.
    fn reconcile_rings(&mut self, at: usize, with: usize, other: &Ring) {
        let process = self.nodes[at].process.as_ref();
        let own = process.and_then(|process| process.ownership().ring().cloned());
        match own.filter(|own| own.version > other.version) {
            Some(own) => {
                let shown = Notification::Ring(Ring::clone(&own)).encode();
                self.send_reliable(at, with, Frame::Message(shown, UsageInFlight::new()));
            }
            None => self.on_ring(at, other, None),
        }
    }

    pub(super) fn on_response(&mut self, at: usize, from: usize, bytes: &[u8]) {
        let time = self.time(at);
        let response = DecideResponse::decode(bytes);
        let Ok(response) = response else {
            panic!("codec: {response:?}")
        };
        if let Err(ring) = &response.results {
            self.reconcile_rings(at, from, ring);
        }
        let Some(process) = self.nodes[at].process.as_mut() else {
            return;
        };
        if let Some(part) = process.forwarded_groups.remove(&response.number) {
            return self.on_group_result(at, part, response.results.ok());
        }
        let Some(request) = process.forwarded.remove(&response.number) else {
            return;
        };
        let Ok(results) = response.results else {
            return self.retry(at, request);
        };
        let leased = request.ops.iter();
        let leased = leased.filter(|it| it.sharing == Sharing::Lease);
        let lease_requests: Vec<LeaseRequest> = leased
            .flat_map(|op| process.leases.on_miss(op, time))
            .collect();
        self.send_lease_requests(at, lease_requests);
        self.answer(&request, &results);
    }

    fn send_lease_requests(&mut self, at: usize, lease_requests: Vec<LeaseRequest>) {
        for lease_request in lease_requests {
            let Some(process) = self.nodes[at].process.as_mut() else {
                return;
            };
            let shard_key = match &lease_request {
                LeaseRequest::Acquire { number, wanted } => {
                    process.lease_numbers.insert(wanted.key, *number);
                    wanted.shard_key
                }
                LeaseRequest::Return { shard_key, .. } => *shard_key,
            };
            let name = process.id().name.clone();
            let owner = process
                .ownership()
                .ring()
                .and_then(|ring| ring.owner(shard_key));
            if let Some(owner) = owner.map(str::to_owned) {
                self.send_lossy(at, &owner, &Notification::LeaseRequest(name, lease_request));
            }
        }
    }
}
