//! Simulates the coordinator of requests whose counters have several owners (two-phase reservation).

use std::collections::BTreeMap;

use quorate_rate_limiter_core::ring::{Notice, Question};
use quorate_rate_limiter_core::{Accord, Claim, Decision, Finding, Purpose};

use super::member::{AGAIN, PATIENCE};
use super::oracle::Carried;
use super::world::{Event, Frame, World};
use crate::queue::Time;

/// A two-phase request in progress.
#[derive(Clone, Debug)]
pub struct Joint {
    accord: Accord,
    claims: Vec<Claim>,
    /// When the current round started.
    begun: Time,
    /// Claim groups that have no result yet.
    awaited: usize,
}

/// The claims of a request that go to one owner.
#[derive(Clone, Debug)]
pub struct Part {
    request: u64,
    places: Vec<usize>,
}

impl World {
    pub(super) fn decide_together(&mut self, at: usize, claims: &[Claim]) {
        let (request, begun) = (self.rng.u64(1..), self.now());
        let joint = Joint {
            accord: Accord::new(claims.len(), Purpose::Reserve(request)),
            claims: claims.to_vec(),
            begun,
            awaited: 0,
        };
        if let Some(process) = self.places[at].process.as_mut() {
            process.joint.insert(request, joint);
            self.ask_together(at, request);
        }
    }

    /// Sends the pending claims to their owners.
    pub(super) fn ask_together(&mut self, at: usize, request: u64) {
        let Some(process) = self.places[at].process.as_mut() else {
            return;
        };
        let (own, ring) = (process.id().name.clone(), process.seat.ring().cloned());
        let Some(joint) = process.joint.get_mut(&request) else {
            return;
        };
        let ring = ring.unwrap_or_default();
        let mut parts = BTreeMap::<Option<&str>, Vec<usize>>::new();
        for (place, claim) in joint.claims.iter().enumerate() {
            if joint.accord.is_open(place) {
                parts.entry(ring.owner(claim.root)).or_default().push(place);
            }
        }
        joint.awaited = parts.len();
        let (purpose, claims) = (joint.accord.purpose(), joint.claims.clone());
        for (owner, places) in parts {
            let asked = places.iter().map(|place| claims[*place].clone());
            let asked: Vec<_> = asked.collect();
            let part = Part { request, places };
            match owner {
                None => self.part_alone(at, part),
                Some(owner) if owner == own => {
                    let found = self.decide_as_owner(at, &asked, purpose, None);
                    self.found(at, part, found.ok());
                }
                Some(owner) => {
                    let question = Question {
                        number: self.number(at),
                        version: ring.version,
                        purpose,
                        claims: asked,
                    };
                    if let Some(process) = self.places[at].process.as_mut() {
                        process.parts.insert(question.number, part);
                    }
                    self.send(at, owner, Frame::Said(question.encode(), Carried::new()));
                }
            }
        }
    }

    /// Handles an owner's results. `None` means that its counters are being handed over.
    pub(super) fn found(&mut self, at: usize, part: Part, found: Option<Vec<Finding>>) {
        let (now, life, request) = (self.now(), self.places[at].life, part.request);
        let Some(process) = self.places[at].process.as_mut() else {
            return;
        };
        let Some(joint) = process.joint.get_mut(&request) else {
            return;
        };
        if found.is_none() && joint.begun + PATIENCE < now {
            return self.part_alone(at, part);
        }
        joint.awaited -= 1;
        joint
            .accord
            .found(&part.places, found.into_iter().flatten());
        if joint.awaited > 0 {
            return;
        }
        let purpose = joint.accord.purpose();
        if let Some(decision) = joint.accord.decision(&joint.claims) {
            return self.end_together(at, request, &decision);
        }
        if joint.accord.purpose() == purpose {
            self.counters.add("retried during a handover");
            let event = Event::Together { at, life, request };
            return self.queue.after(AGAIN, event);
        }
        joint.begun = now;
        self.ask_together(at, request);
    }

    /// Decides a group by local fallback, because its owner is unreachable.
    pub(super) fn part_alone(&mut self, at: usize, part: Part) {
        let process = self.places[at].process.as_ref();
        let Some(joint) = process.and_then(|process| process.joint.get(&part.request)) else {
            return;
        };
        let claims = part.places.iter().map(|place| joint.claims[*place].clone());
        let (claims, purpose) = (claims.collect::<Vec<_>>(), joint.accord.purpose());
        let found = self.decide_alone(at, &claims, purpose);
        self.found(at, part, Some(found));
    }

    fn end_together(&mut self, at: usize, request: u64, decision: &Decision) {
        let process = self.places[at].process.as_mut();
        let Some(joint) = process.and_then(|process| process.joint.remove(&request)) else {
            return;
        };
        self.counters.add(match decision.is_allowed {
            true => "allowed by several owners",
            false => "refused by one of several owners",
        });
        self.oracle.ended(request, &joint.claims, decision);
        if joint.accord.released(decision).is_none() {
            return;
        }
        self.release(at, request);
        let own = &self.places[at];
        let ring = own.process.as_ref().and_then(|it| it.seat.ring().cloned());
        let ring = ring.unwrap_or_default();
        let owners = joint
            .claims
            .iter()
            .filter_map(|claim| ring.owner(claim.root));
        let others: Vec<&str> = owners.filter(|owner| *owner != own.name).collect();
        for owner in others {
            let released = Notice::Release(request).encode();
            self.send(at, owner, Frame::Said(released, Carried::new()));
        }
    }

    /// Releases a request's reservations at one member.
    pub(super) fn release(&mut self, at: usize, request: u64) {
        let time = self.places[at].time(self.now());
        if let Some(process) = self.places[at].process.as_mut() {
            process.counters.release(request, time);
            self.oracle.released(process.seat.id(), request);
        }
    }
}
