//! Drives admission control on the real ring, and checks its bounds after every step.

use std::collections::BTreeMap;

use quorate_rate_limiter_core::admission::{
    LimitReason, Outcome, PeerMessage, Request, SHARE_EXPIRY, Service, ServiceStatus, TICK,
    Topology, Verdict,
};
use quorate_rate_limiter_core::ring::ProcessId;
use quorate_wire::rate_limiter::OnPartition;

use super::admission_state::AdmissionMember;
use super::state::{Event, Frame, World};
use crate::harness::Phase;
use crate::queue::{Time, micros, ms};

/// Member `at` is in region `at % REGIONS`.
const REGIONS: usize = 3;
/// The lease of a caller that never releases its permit.
const PERMIT_LEASE: Time = ms(500);
/// Most requests go to one member, which changes at this interval.
const HOT_SPOT_INTERVAL: Time = ms(1500);
/// [`SHARE_EXPIRY`] in true time, on the slowest clock.
const MAX_EXPIRY: Time = SHARE_EXPIRY * 103 / 100;

impl World {
    pub(super) fn start_admission(&mut self, at: usize, id: &ProcessId) -> Option<AdmissionMember> {
        let admission = self.kind.admission.as_ref()?;
        for other in
            (0..self.nodes.len()).filter(|it| admission.has_regions && it % REGIONS != at % REGIONS)
        {
            self.network.set_latency(at, other, ms(50));
        }
        let service = Service::new(
            id.clone(),
            admission.spec.clone(),
            1,
            micros(self.clock(at)),
        );
        let delay = self.rng.u64(1..TICK);
        self.after_on(delay, at, Event::AdmissionTick { at });
        Some(AdmissionMember {
            service,
            waiting: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            last_share: 0,
            members: 1,
            term: (0, 0),
        })
    }

    pub(super) fn cut_off_region(&mut self, at: usize) {
        let region = (at % REGIONS..self.nodes.len()).step_by(REGIONS);
        self.network.split(&region.collect(), true);
        self.counters.add("regions cut off");
        let duration = ms(self.rng.u64(500..9000));
        self.restore_links_after(duration);
    }

    pub(super) fn admission_client(&mut self) {
        let hot = (self.now() / HOT_SPOT_INTERVAL) as usize % self.nodes.len();
        let at = if self.rng.u8(..4) == 0 {
            self.rng.usize(..self.nodes.len())
        } else {
            hot
        };
        if self.has_joined(at) {
            self.after_on(0, at, Event::Acquire { at });
        }
        self.schedule_client();
    }

    pub(super) fn acquire_permit(&mut self, at: usize) {
        let will_release = self.rng.u8(..20) > 0;
        let request = Request {
            lease: (!will_release).then_some(PERMIT_LEASE),
            ..Request::default()
        };
        let id = self.step_admission(at, |member, _, now| {
            let id = member.service.acquire(&request, now);
            member.waiting.insert(id, will_release);
            id
        });
        if self.rng.u8(..20) == 0 {
            let delay = self.rng.u64(..ms(100));
            self.after_on(
                delay,
                at,
                Event::Release {
                    at,
                    id,
                    outcome: Outcome::Cancelled,
                },
            );
        }
    }

    pub(super) fn release_permit(&mut self, at: usize, id: u64, outcome: Outcome) {
        let was_queued = self.step_admission(at, |member, _, now| {
            member.service.release(id, outcome, now);
            member.in_flight.remove(&id);
            member.waiting.remove(&id).is_some()
        });
        self.counters
            .add_if("callers that left the queue", was_queued);
    }

    pub(super) fn tick_admission(&mut self, at: usize) {
        let (sent, expired) = self.step_admission(at, |member, topology, now| {
            member.members = topology.members;
            (
                member.service.tick(topology, now),
                member.service.take_expired_permits(),
            )
        });
        self.counters.add_if("permits expired", expired > 0);
        self.send_admission(at, sent, Frame::AdmissionReport);
        self.after_on(TICK, at, Event::AdmissionTick { at });
    }

    pub(super) fn on_admission_frame(&mut self, at: usize, frame: &[u8]) {
        let message = PeerMessage::from_frame(frame).expect("an admission message decodes");
        let sent = self.step_admission(at, |member, topology, now| {
            member.service.on_message(message, topology, now)
        });
        self.send_admission(at, sent, Frame::AdmissionGrant);
    }

    fn send_admission(
        &mut self,
        at: usize,
        sent: Option<(String, PeerMessage)>,
        frame: fn(Vec<u8>) -> Frame,
    ) {
        if let Some((to, message)) = sent {
            self.send(at, self.member_named(&to), frame(message.to_frame()));
        }
    }

    fn step_admission<T>(
        &mut self,
        at: usize,
        step: impl FnOnce(&mut AdmissionMember, &Topology, Time) -> T,
    ) -> T {
        let (now, clock) = (self.now(), self.clock(at));
        let admission = self.kind.admission.as_mut().expect("an admission seed");
        let process = self.nodes[at].process.as_mut().expect("the member runs");
        let topology = Topology::of(&admission.spec.name, &process.membership, clock);
        let member = process.admission.as_mut().expect("an admission seed");
        let before = member.service.status(micros(clock));
        if !before.is_leased {
            member
                .in_flight
                .values_mut()
                .for_each(|is_leased| *is_leased = false);
        }
        let result = step(member, &topology, micros(clock));
        let status = member.service.status(micros(clock));
        admission.limits.retain(|_, until| now <= *until);
        if topology.may_coordinate {
            if member.term.0 != topology.ring_version {
                member.term = (topology.ring_version, now);
            }
            // A new coordinator first renews the shares of earlier limits.
            if now < member.term.1 + MAX_EXPIRY + TICK {
                admission
                    .limits
                    .values_mut()
                    .for_each(|until| *until = now + MAX_EXPIRY);
            }
            admission.limits.insert(status.limit, now + MAX_EXPIRY);
        }
        let decisions: Vec<_> = member.service.decisions().collect();
        for decision in decisions {
            self.on_permit_decision(at, decision.id, decision.verdict, [before, status]);
        }
        let member = self.nodes[at]
            .process
            .as_mut()
            .and_then(|it| it.admission.as_mut());
        if let Some(member) =
            member.filter(|_| status.is_leased && status.reason != LimitReason::Probe)
        {
            member.last_share = status.share;
        }
        self.check_shares();
        result
    }

    /// `statuses` are from before and after the step, which may have changed the share.
    fn on_permit_decision(
        &mut self,
        at: usize,
        id: u64,
        verdict: Verdict,
        statuses: [ServiceStatus; 2],
    ) {
        let now = self.now();
        let admission = self.kind.admission.as_mut().expect("an admission seed");
        let process = self.nodes[at].process.as_mut().expect("the member runs");
        let member = process.admission.as_mut().expect("an admission seed");
        let will_release = member
            .waiting
            .remove(&id)
            .expect("leak: a request is decided after its caller has left");
        self.trace.event(now, &[6, at as u64, id], || {
            format!("n-{at}: {verdict:?} at {statuses:?}")
        });
        if let Verdict::Shed(_) = verdict {
            return self.counters.add("requests shed");
        }
        let bounds = statuses.map(|status| match admission.spec.on_partition {
            _ if status.is_leased => status.share,
            OnPartition::Local => member.last_share.max(status.limit.div_ceil(member.members)),
            OnPartition::Deny => 0,
            OnPartition::Allow => u32::MAX,
        });
        let in_flight = member.in_flight.len() as u32;
        assert!(
            bounds.iter().any(|bound| in_flight < *bound),
            "concurrency: n-{at} admits with {in_flight} in flight, at {statuses:?}"
        );
        let is_leased = statuses.iter().all(|it| it.is_leased);
        self.counters.add(if is_leased {
            "admitted on a leased share"
        } else {
            "admitted without a share"
        });
        if is_leased && statuses.iter().all(|it| it.is_breaker_open) {
            // Half a pause can include the end of one round and the start of the next.
            let breaker = admission.spec.circuit_breaker;
            admission
                .probes
                .retain(|time| now < time + ms(breaker.open_ms.into()) / 2);
            admission.probes.push_back(now);
            assert!(
                admission.probes.len() <= 2 * breaker.probes as usize,
                "breaker: probes at {:?}",
                admission.probes
            );
            self.counters.add("half-open probes");
        }
        if will_release {
            member.in_flight.insert(id, is_leased);
            let outcome = if admission.has_outage && self.phase == Phase::Faults {
                Outcome::Failure
            } else {
                Outcome::Success
            };
            let latency = self.rng.u64(..admission.max_latency);
            self.after_on(latency, at, Event::Release { at, id, outcome });
        }
    }

    fn admission_members(&self) -> impl Iterator<Item = (&AdmissionMember, ServiceStatus)> {
        self.nodes.iter().enumerate().filter_map(|(at, node)| {
            let member = node.process.as_ref()?.admission.as_ref()?;
            Some((member, member.service.status(micros(self.clock(at)))))
        })
    }

    fn check_shares(&self) {
        let admission = self.kind.admission.as_ref().expect("an admission seed");
        let (mut shares, mut in_flight) = (0, 0);
        for (member, status) in self.admission_members().filter(|(_, it)| it.is_leased) {
            shares += status.share;
            let busy = member.in_flight.values().filter(|is_leased| **is_leased);
            // The rest of the share could be taken at any time.
            in_flight += status.share.max(busy.count() as u32);
        }
        let (limit, max) = (
            admission.limits.keys().last().copied().unwrap_or(0),
            admission.spec.concurrency.max,
        );
        assert!(
            shares <= limit.min(max),
            "concurrency: the leased shares add up to {shares} of {limit}"
        );
        assert!(
            in_flight <= max,
            "concurrency: {in_flight} requests can be in flight on shares of {max}"
        );
    }

    /// Describes what has not recovered after the faults.
    pub(super) fn admission_problem(&self) -> Option<String> {
        self.admission_members().find_map(|(member, status)| {
            let has_requests =
                member.service.occupancy().any(|it| it != (0, 0)) || !member.waiting.is_empty();
            match self.phase {
                Phase::Draining => {
                    has_requests.then(|| "a permit or a queued request has leaked".to_owned())
                }
                _ => (!status.is_leased || status.is_breaker_open)
                    .then(|| format!("admission stays at {status:?}")),
            }
        })
    }
}
