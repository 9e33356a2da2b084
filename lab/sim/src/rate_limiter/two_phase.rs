//! The two-phase commit coordinator of the RateLimiter simulation, for requests whose counters are owned by several members.

use std::collections::BTreeMap;

use quorate_rate_limiter_core::notification::Notification;
use quorate_rate_limiter_core::ring::DecideRequest;
use quorate_rate_limiter_core::{CounterOp, Decision, DecisionMode, OpResult, TwoPhaseReservation};

use super::member::{REQUEST_TIMEOUT, RETRY_INTERVAL};
use super::oracle::UsageInFlight;
use super::process::{OpGroup, TwoPhaseRequest};
use super::state::{Event, Frame, World};

impl World {
    pub(super) fn start_two_phase(&mut self, at: usize, ops: &[CounterOp]) {
        let (request, begun) = (self.rng.u64(1..), self.now());
        let two_phase = TwoPhaseRequest {
            reservation: TwoPhaseReservation::new(ops.len(), DecisionMode::Reserve(request)),
            ops: ops.to_vec(),
            round_started: begun,
            outstanding: 0,
        };
        if let Some(process) = self.nodes[at].process.as_mut() {
            process.two_phase.insert(request, two_phase);
            self.run_round(at, request);
        }
    }

    /// Sends the pending operations to their owners.
    pub(super) fn run_round(&mut self, at: usize, request: u64) {
        let Some(process) = self.nodes[at].process.as_mut() else {
            return;
        };
        let (own, ring) = (
            process.id().name.clone(),
            process.ownership().ring().cloned(),
        );
        let Some(two_phase) = process.two_phase.get_mut(&request) else {
            return;
        };
        let ring = ring.unwrap_or_default();
        let mut groups = BTreeMap::<Option<&str>, Vec<usize>>::new();
        for (op_index, op) in two_phase.ops.iter().enumerate() {
            if two_phase.reservation.is_pending(op_index) {
                groups
                    .entry(ring.owner(op.shard_key))
                    .or_default()
                    .push(op_index);
            }
        }
        two_phase.outstanding = groups.len();
        let (mode, ops) = (two_phase.reservation.mode(), two_phase.ops.clone());
        for (owner, op_indexes) in groups {
            let group_ops = op_indexes.iter().map(|op_index| ops[*op_index].clone());
            let group_ops: Vec<_> = group_ops.collect();
            let group = OpGroup {
                request,
                indexes: op_indexes,
            };
            match owner {
                None => self.fall_back_group(at, group),
                Some(owner) if owner == own => {
                    let found = self.decide_as_owner(at, &group_ops, mode, None);
                    self.on_group_result(at, group, found.ok());
                }
                Some(owner) => {
                    let decide_request = DecideRequest {
                        number: self.next_request_number(at),
                        version: ring.version,
                        mode,
                        ops: group_ops,
                    };
                    if let Some(process) = self.nodes[at].process.as_mut() {
                        process
                            .forwarded_groups
                            .insert(decide_request.number, group);
                    }
                    self.send_to(
                        at,
                        owner,
                        Frame::Message(decide_request.encode(), UsageInFlight::new()),
                    );
                }
            }
        }
    }

    /// Handles an owner's results. `None` means that its counters are being handed over.
    pub(super) fn on_group_result(
        &mut self,
        at: usize,
        group: OpGroup,
        found: Option<Vec<OpResult>>,
    ) {
        let (now, request) = (self.now(), group.request);
        let Some(process) = self.nodes[at].process.as_mut() else {
            return;
        };
        let Some(two_phase) = process.two_phase.get_mut(&request) else {
            return;
        };
        if found.is_none() && two_phase.round_started + REQUEST_TIMEOUT < now {
            return self.fall_back_group(at, group);
        }
        two_phase.outstanding -= 1;
        two_phase
            .reservation
            .record(&group.indexes, found.into_iter().flatten());
        if two_phase.outstanding > 0 {
            return;
        }
        let mode = two_phase.reservation.mode();
        if let Some(decision) = two_phase.reservation.decision(&two_phase.ops) {
            return self.finish_two_phase(at, request, &decision);
        }
        if two_phase.reservation.mode() == mode {
            self.counters.add("retried during a handover");
            let event = Event::RetryRound { at, request };
            return self.after_on(RETRY_INTERVAL, at, event);
        }
        two_phase.round_started = now;
        self.run_round(at, request);
    }

    /// Decides a group by local fallback, because its owner is unreachable.
    pub(super) fn fall_back_group(&mut self, at: usize, group: OpGroup) {
        let process = self.nodes[at].process.as_ref();
        let Some(two_phase) = process.and_then(|process| process.two_phase.get(&group.request))
        else {
            return;
        };
        let ops = group
            .indexes
            .iter()
            .map(|op_index| two_phase.ops[*op_index].clone());
        let (ops, mode) = (ops.collect::<Vec<_>>(), two_phase.reservation.mode());
        let found = self.fall_back(at, &ops, mode);
        self.on_group_result(at, group, Some(found));
    }

    fn finish_two_phase(&mut self, at: usize, request: u64, decision: &Decision) {
        let process = self.nodes[at].process.as_mut();
        let Some(two_phase) = process.and_then(|process| process.two_phase.remove(&request)) else {
            return;
        };
        self.counters.add(match decision.is_allowed {
            true => "allowed by several owners",
            false => "refused by one of several owners",
        });
        self.kind.oracle.ended(request, &two_phase.ops, decision);
        if two_phase.reservation.to_release(decision).is_none() {
            return;
        }
        self.release(at, request);
        let own = &self.nodes[at];
        let ring = own
            .process
            .as_ref()
            .and_then(|it| it.ownership().ring().cloned());
        let ring = ring.unwrap_or_default();
        let owners = two_phase
            .ops
            .iter()
            .filter_map(|op| ring.owner(op.shard_key));
        let others: Vec<&str> = owners.filter(|owner| **owner != *own.name).collect();
        for owner in others {
            let released = Notification::Release(request).encode();
            self.send_to(at, owner, Frame::Message(released, UsageInFlight::new()));
        }
    }

    /// Releases a request's reservations at one member.
    pub(super) fn release(&mut self, at: usize, request: u64) {
        let time = self.time(at);
        if let Some(process) = self.nodes[at].process.as_mut() {
            process.counters.release(request, time);
            self.kind.oracle.released(process.ownership().id(), request);
        }
    }
}
