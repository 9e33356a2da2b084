//! Simulates a member's request handling and peer messages. It drives the core as the server does, without sockets.

use std::time::Duration;

use quorate_rate_limiter_core::gossip::News;
use quorate_rate_limiter_core::lease::Plea;
use quorate_rate_limiter_core::ring::{Answer, Message, Notice, Question, Ring};
use quorate_rate_limiter_core::{
    Claim, Finding, LOAN_ENDS, OnPartition, Purpose, Sharing, Source, decide_alone,
};

use super::oracle::Carried;
use super::process::{Place, Request};
use super::world::{Event, Frame, World};
use crate::queue::{Time, ms};

/// How long a member waits for a peer's response, or for a handover.
pub(super) const PATIENCE: Time = ms(100);
pub(super) const AGAIN: Time = ms(5);
/// How often members gossip and return expired leases.
const TICK: Time = ms(100);
/// How often long-window counters are replicated.
const COPY: Time = ms(1000);

impl World {
    /// Handles a client request at a member.
    pub(super) fn ask(&mut self, at: usize, life: u64, request: Request) {
        let time = self.places[at].time(self.now());
        let Some(process) = self.places[at].process.as_mut() else {
            return;
        };
        let claims = &request.claims;
        let Some(Claim { root, sharing, .. }) = claims.first().cloned() else {
            return;
        };
        if sharing == Sharing::Gossip {
            return self.decide_by_hearsay(at, &request);
        }
        if claims.iter().any(|claim| claim.root != root) {
            return self.decide_together(at, claims);
        }
        let owner = process.seat.ring().and_then(|ring| ring.owner(root));
        let owner = owner.map(str::to_owned);
        if owner.as_ref() == Some(&process.id().name) {
            return match self.decide_as_owner(at, claims, Purpose::Decide, None) {
                Ok(_) => {}
                Err(_) => self.ask_again(at, life, request),
            };
        }
        let Some(owner) = owner else {
            self.decide_alone(at, claims, Purpose::Decide);
            return;
        };
        if sharing == Sharing::Lease
            && process
                .purses
                .spend(claims, Purpose::Decide, time)
                .is_some()
        {
            for claim in claims {
                let number = process.borrowed.get(&claim.key).copied();
                let number = number.unwrap_or_default();
                self.counters.add("allowed from a lease");
                self.oracle.spent(number, claim, self.queue.now());
            }
            return;
        }
        let version = process.seat.ring().map_or(0, |ring| ring.version);
        let question = Question {
            number: self.number(at),
            version,
            purpose: Purpose::Decide,
            claims: claims.clone(),
        };
        if let Some(process) = self.places[at].process.as_mut() {
            process.open.insert(question.number, request);
        }
        self.send(at, &owner, Frame::Said(question.encode(), Carried::new()));
    }

    /// Allocates a number for a forwarded request, and schedules its timeout.
    pub(super) fn number(&mut self, at: usize) -> u64 {
        self.numbers += 1;
        let (life, number) = (self.places[at].life, self.numbers);
        self.queue.after(PATIENCE, Event::Late { at, life, number });
        number
    }

    fn ask_again(&mut self, at: usize, life: u64, request: Request) {
        if request.begun + PATIENCE < self.now() {
            self.decide_alone(at, &request.claims, Purpose::Decide);
            return;
        }
        self.counters.add("retried during a handover");
        self.queue.after(AGAIN, Event::Ask { at, life, request });
    }

    /// A forwarded request timed out.
    pub(super) fn is_late(&mut self, at: usize, number: u64) {
        let Some(process) = self.places[at].process.as_mut() else {
            return;
        };
        if let Some(part) = process.parts.remove(&number) {
            self.part_alone(at, part);
        } else if let Some(request) = process.open.remove(&number) {
            self.decide_alone(at, &request.claims, Purpose::Decide);
        }
    }

    /// Decides as the owner. `asked_by` is the ring version of a forwarded request.
    pub(super) fn decide_as_owner(
        &mut self,
        at: usize,
        claims: &[Claim],
        purpose: Purpose,
        asked_by: Option<u64>,
    ) -> Result<Vec<Finding>, Ring> {
        let (now, clock) = (self.now(), self.places[at].clock(self.now()));
        let time = self.places[at].time(now);
        let Some(process) = self.places[at].process.as_mut() else {
            return Err(Ring::default());
        };
        let (seat, ring) = (&process.seat, process.seat.ring().cloned());
        let ring = ring.unwrap_or_default();
        let is_taken_rightly = asked_by.is_none_or(|version| seat.goes_by(version));
        if !is_taken_rightly || !claims.iter().all(|claim| seat.decides(claim.root, clock)) {
            self.counters
                .add_if("requests with another ring version", !is_taken_rightly);
            return Err(Ring::clone(&ring));
        }
        assert!(
            asked_by.is_none_or(|version| version == ring.version),
            "epochs: {} is at ring {}, but served a request for ring {asked_by:?}",
            seat.id().name,
            ring.version
        );
        let (members, counters) = (process.members, &mut process.counters);
        let decision = process.deeds.decide(claims, members, clock, |claims| {
            counters.decide(claims, purpose, time)
        });
        let (id, len) = (process.id().clone(), process.counters.len());
        assert!(len <= self.swarm.most, "memory: {len} counters");
        let said = (ring.version, purpose, claims, &decision);
        self.oracle
            .decided((&id, members), said, &mut self.counters, now);
        self.trace
            .event(now, &[3, at as u64, decision.is_allowed.into()], || {
                format!("{} decides as the owner: {}", id.name, decision.is_allowed)
            });
        Ok(decision.findings)
    }

    /// Checks that at most one member may decide on a shard key, whether or not requests arrive.
    pub(super) fn judge_owners(&self, root: u64) {
        let decides = |place: &&Place| {
            let process = place.process.as_ref();
            process.is_some_and(|it| it.seat.decides(root, place.clock(self.now())))
        };
        let owners = self.places.iter().filter(decides).map(|place| &place.name);
        let owners: Vec<_> = owners.collect();
        assert!(
            owners.len() < 2,
            "one owner: {owners:?} own the same counter"
        );
    }

    fn decide_by_hearsay(&mut self, at: usize, request: &Request) {
        let (now, time) = (self.now(), self.places[at].time(self.now()));
        let clock = self.places[at].clock(now);
        let Some(process) = self.places[at].process.as_mut() else {
            return;
        };
        let (claims, members) = (&request.claims, process.members);
        let (counters, deeds) = (&mut process.counters, &process.deeds);
        let purpose = Purpose::Decide;
        let found = process
            .gossip
            .decide(claims, purpose, members, time, |seen| {
                deeds.decide(seen, members, clock, |it| {
                    counters.decide(it, purpose, time)
                })
            });
        found
            .iter()
            .for_each(|it| self.oracle.losses.judge_doubt(it));
        let ring = process.seat.ring().cloned().unwrap_or_default();
        for (claim, finding) in claims.iter().zip(found).filter(|(_, it)| it.fits) {
            let has_heard = finding.source != Source::Alone;
            if !has_heard && claim.on_partition == OnPartition::Allow {
                continue;
            }
            self.counters.add(match has_heard {
                true => "allowed by gossip",
                false => "allowed by local fallback",
            });
            let id = process.seat.id();
            let ring = Some(&ring).filter(|_| self.swarm.has_room());
            self.oracle
                .heard(id, ring, (claim, has_heard, members), now);
            self.trace
                .event(now, &[4, at as u64], || format!("{} allows a request by gossip", id.name));
        }
    }

    pub(super) fn decide_alone(
        &mut self,
        at: usize,
        claims: &[Claim],
        purpose: Purpose,
    ) -> Vec<Finding> {
        let (now, time) = (self.now(), self.places[at].time(self.now()));
        let Some(process) = self.places[at].process.as_mut() else {
            return Vec::new();
        };
        let members = process.members;
        let counters = &mut process.counters;
        let found = decide_alone(claims, members, |shares| {
            counters.decide(shares, purpose, time)
        });
        let is_allowed = claims
            .iter()
            .zip(&found)
            .all(|(claim, it)| it.fits || claim.is_shadow);
        self.alone_at = now;
        self.trace
            .event(now, &[5, at as u64, is_allowed.into()], || {
                format!("{} decides by local fallback: {is_allowed}", self.places[at].name)
            });
        let id = self.places[at].process.as_ref().map(|it| it.id().clone());
        if let Some(id) = id.filter(|_| is_allowed && purpose.counts()) {
            self.counters.add("allowed by local fallback");
            self.oracle.shared(&id, members, (purpose, claims), now);
        }
        found
    }

    /// Hands over the counters that moved, then acknowledges the new ring.
    pub(super) fn hand_over(&mut self, at: usize) {
        let clock = self.places[at].clock(self.now());
        let time = self.places[at].time(self.now());
        let Some(process) = self.places[at].process.as_mut() else {
            return;
        };
        let Some(change) = process.changes.pop_front() else {
            return;
        };
        let id = process.id().clone();
        process.counters.close(&change, time);
        let pieces = process.counters.hand_over(0..usize::MAX, &change, time);
        process
            .counters
            .drop_handed_over(0..usize::MAX, &change, &Default::default());
        let mut given = process.deeds.give(&change, clock);
        if !process.counters.has_all() {
            given.clear();
            self.oracle.losses.may_be();
        }
        process.followed = change.after().version;
        self.counters
            .add_many("counters handed over", pieces.len() as u32);
        let mut carried = self.oracle.gives(&id, &change);
        for (heir, piece) in pieces {
            let moved = Notice::Moved(piece).encode();
            let carried = carried.remove(&heir).unwrap_or_default();
            self.send(at, &heir, Frame::Said(moved, carried));
        }
        let version = change.after().version;
        let others = change.after().members.keys();
        for name in others.filter(|name| **name != id.name) {
            let vouched = given.remove(name).unwrap_or_default();
            let follows = Notice::Follows(id.clone(), version, vouched).encode();
            let carried = carried.remove(name).unwrap_or_default();
            self.send(at, name, Frame::Said(follows, carried));
        }
    }

    /// Replicates long-window counters to their successors.
    pub(super) fn copy(&mut self, at: usize, life: u64) {
        let time = self.places[at].time(self.now());
        self.queue.after(COPY, Event::Copy { at, life });
        let is_cut = (0..self.places.len()).any(|other| self.steady.is_cut(at, other));
        let Some(process) = self.places[at].process.as_mut() else {
            return;
        };
        let Some(ring) = process.seat.ring().cloned().filter(|_| !is_cut) else {
            return;
        };
        let id = process.id().clone();
        let heir = |root| ring.next_after(&id.name, root);
        let is_again = std::mem::replace(&mut process.told, ring.version) != ring.version;
        let pieces = process.counters.tell(0..usize::MAX, heir, is_again, time);
        let mut carried = self.oracle.tells(&id, &ring, is_again);
        for (heir, piece) in pieces {
            self.counters.add("counters replicated");
            let carried = carried.remove(&heir).unwrap_or_default();
            let moved = Notice::Moved(piece).encode();
            self.send(at, &heir, Frame::Said(moved, carried));
        }
        assert!(
            carried.is_empty(),
            "replication: {} did not send {carried:?}",
            id.name
        );
    }

    /// Periodic work: returns expired leases and gossips.
    pub(super) fn tick(&mut self, at: usize, life: u64) {
        let time = self.places[at].time(self.now());
        let Some(process) = self.places[at].process.as_mut() else {
            return;
        };
        process.counters.tidy(time);
        let pleas = process.purses.tidy(time);
        let news: Vec<(String, News)> = process.gossip.news(time);
        self.plead(at, pleas);
        for (name, news) in news {
            self.tell(at, &name, &Notice::News(news));
        }
        self.queue.after(TICK, Event::Tick { at, life });
    }

    /// Handles a frame from another member.
    pub(super) fn hear(&mut self, at: usize, from: usize, frame: Frame) {
        let (now, clock) = (self.now(), self.places[at].clock(self.now()));
        let time = self.places[at].time(now);
        let (bytes, carried) = match frame {
            Frame::Answered(bytes) => return self.answered(at, from, &bytes),
            Frame::Said(bytes, carried) => (bytes, carried),
        };
        let Some(process) = self.places[at].process.as_mut() else {
            return;
        };
        let message = Message::decode(&bytes);
        let Ok(message) = message else {
            panic!("codec: {message:?}")
        };
        self.oracle.takes(process.seat.id(), carried);
        match message {
            Message::Question(Question {
                number,
                version,
                purpose,
                claims,
            }) => {
                let findings = self.decide_as_owner(at, &claims, purpose, Some(version));
                let answer = Answer { number, findings }.encode();
                let name = self.places[from].name.clone();
                self.send(at, &name, Frame::Answered(answer));
            }
            Message::Notice(Notice::Plea(_, Plea::Return { number, spent, .. })) => {
                process.counters.returned(number, spent, time);
            }
            Message::Notice(Notice::Plea(from, Plea::Borrow { number, wanted })) => {
                let until = clock + Duration::from_micros(LOAN_ENDS);
                let counter = (wanted.key, wanted.root);
                let doubt = process.deeds.doubt(counter, &wanted.quota, clock);
                if doubt.is_some() || !process.seat.decides_until(wanted.root, clock, until) {
                    return;
                }
                let members = process.members;
                if let Some(lent) = process.counters.lend(number, &wanted, members, time) {
                    self.counters.add("leases granted");
                    let key = wanted.key;
                    self.oracle.lent(process.seat.id(), number, &wanted);
                    self.tell(at, &from, &Notice::Lent { number, key, lent });
                }
            }
            Message::Notice(Notice::Lent { number, key, lent }) => {
                process.purses.lent(number, key, lent, time);
            }
            Message::Notice(Notice::News(news)) => {
                for amount in process.gossip.hear(news) {
                    process.counters.count(&amount, time);
                }
            }
            Message::Notice(Notice::Moved(piece)) => {
                let is_full = process.counters.len() == self.swarm.most;
                self.counters
                    .add_if("handed over to a full table", is_full);
                let taken = process.counters.take_over(&piece, time);
                assert!(taken.is_ok(), "codec: {taken:?}");
            }
            Message::Notice(Notice::Follows(id, version, vouched)) => {
                process.deeds.take(version, &vouched, clock);
                process.seat.hear(id, version);
                process.has_begun |= process.seat.is_settled(clock);
            }
            Message::Notice(Notice::Ring(ring)) => self.see(at, &ring, None),
            Message::Notice(Notice::Release(request)) => self.release(at, request),
        }
    }

    /// The member with the older ring gets the newer one.
    fn compare(&mut self, at: usize, with: usize, other: &Ring) {
        let process = self.places[at].process.as_ref();
        let own = process.and_then(|process| process.seat.ring().cloned());
        match own.filter(|own| own.version > other.version) {
            Some(own) => {
                let shown = Notice::Ring(Ring::clone(&own)).encode();
                let name = self.places[with].name.clone();
                self.send(at, &name, Frame::Said(shown, Carried::new()));
            }
            None => self.see(at, other, None),
        }
    }

    fn answered(&mut self, at: usize, from: usize, bytes: &[u8]) {
        let (time, life) = (self.places[at].time(self.now()), self.places[at].life);
        let answer = Answer::decode(bytes);
        let Ok(answer) = answer else {
            panic!("codec: {answer:?}")
        };
        if let Err(ring) = &answer.findings {
            self.compare(at, from, ring);
        }
        let Some(process) = self.places[at].process.as_mut() else {
            return;
        };
        if let Some(part) = process.parts.remove(&answer.number) {
            return self.found(at, part, answer.findings.ok());
        }
        let Some(request) = process.open.remove(&answer.number) else {
            return;
        };
        if answer.findings.is_err() {
            return self.ask_again(at, life, request);
        }
        let lent = request.claims.iter();
        let lent = lent.filter(|it| it.sharing == Sharing::Lease);
        let pleas: Vec<Plea> = lent
            .flat_map(|claim| process.purses.missed(claim, time))
            .collect();
        self.plead(at, pleas);
    }

    fn plead(&mut self, at: usize, pleas: Vec<Plea>) {
        for plea in pleas {
            let Some(process) = self.places[at].process.as_mut() else {
                return;
            };
            let root = match &plea {
                Plea::Borrow { number, wanted } => {
                    process.borrowed.insert(wanted.key, *number);
                    wanted.root
                }
                Plea::Return { root, .. } => *root,
            };
            let name = process.id().name.clone();
            let owner = process.seat.ring().and_then(|ring| ring.owner(root));
            if let Some(owner) = owner.map(str::to_owned) {
                self.tell(at, &owner, &Notice::Plea(name, plea));
            }
        }
    }
}
