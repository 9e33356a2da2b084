//! What a member holds from the coordinator: its share and the state of the circuit breaker. It
//! also has the fallback for both.

use std::collections::VecDeque;
use std::time::Duration;

use quorate_breaker::CircuitBreaker;
use quorate_wire::rate_limiter::{OnPartition, ProtectedService};

use super::coordinator::Coordinator;
use super::message::{ControlState, Grant, LimitReason, Report};
use super::{SHARE_LEASE, breaker};
use crate::Micros;
use crate::planted::planted;

#[derive(Debug)]
pub(super) struct ShareLease {
    pub state: ControlState,
    /// `sent_at` of the latest grant.
    pub applied: Micros,
    pub members: u32,
    share: u32,
    /// The last share outside a periodic probe, whose low shares must not last for a whole partition.
    steady_share: u32,
    expires_at: Micros,
    /// When each unused probe expires.
    probes: VecDeque<Micros>,
    /// Follows the coordinator's breaker, and replaces it while there is no lease.
    breaker: CircuitBreaker,
}

impl ShareLease {
    pub fn new(spec: &ProtectedService, members: u32) -> Self {
        Self {
            state: Coordinator::new(spec, 0).state(),
            applied: 0,
            members,
            share: 0,
            steady_share: 0,
            expires_at: 0,
            probes: VecDeque::new(),
            breaker: breaker::new(spec, false, 0),
        }
    }

    pub fn leased(&self, now: Micros) -> Option<u32> {
        if planted!(ShareNeverExpires) {
            return (self.expires_at > 0).then_some(self.share);
        }
        (now < self.expires_at).then_some(self.share)
    }

    /// The most requests that this member may have in flight.
    pub fn capacity(&self, spec: &ProtectedService, now: Micros) -> u32 {
        self.leased(now).unwrap_or_else(|| match spec.on_partition {
            OnPartition::Local if planted!(FallbackTakesWholeLimit) => self.state.limit,
            OnPartition::Local => self
                .steady_share
                .max(self.state.limit.div_ceil(self.members)),
            OnPartition::Deny => 0,
            OnPartition::Allow => u32::MAX,
        })
    }

    pub fn on_grant(&mut self, grant: Grant, spec: &ProtectedService, now: Micros) {
        if planted!(AcceptsOldShareGrant) {
            self.applied = 0;
        }
        if grant.sent_at <= self.applied || grant.sent_at + SHARE_LEASE <= now {
            return;
        }
        (self.applied, self.state) = (grant.sent_at, grant.state);
        let Some(share) = grant.share else {
            return;
        };
        (self.share, self.expires_at) = (share, grant.sent_at + SHARE_LEASE);
        if self.state.reason() != LimitReason::Probe {
            self.steady_share = share;
        }
        self.breaker = breaker::new(spec, self.state.is_breaker_open, now);
        self.probes
            .retain(|until| self.state.is_breaker_open && now < *until);
        let until = now + u64::from(spec.circuit_breaker.open_ms) * 1000;
        if planted!(ProbesPerMember) {
            self.probes.push_back(until);
        }
        if grant.has_probe {
            self.probes.push_back(until);
        }
    }

    pub fn is_breaker_open(&self) -> bool {
        self.breaker.is_open()
    }

    /// Whether the breaker stops a priority.
    pub fn blocks(&self, priority: usize) -> bool {
        self.is_breaker_open() && priority >= self.state.exempt_priorities as usize
    }

    /// Takes a half-open probe, if the member has one.
    pub fn take_probe(&mut self, now: Micros) -> bool {
        if self.leased(now).is_none() {
            return self.breaker.admit(Duration::from_micros(now));
        }
        std::iter::from_fn(|| self.probes.pop_front()).any(|until| now < until)
    }

    /// Feeds the member's own breaker while there is no lease.
    pub fn on_report(&mut self, report: &Report, spec: &ProtectedService) {
        if report.share.is_none() {
            breaker::record(&mut self.breaker, report, spec, report.sent_at);
        }
    }
}
