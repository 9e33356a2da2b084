//! Connects the shared circuit breaker to a service's settings and to the members' reports.

use std::time::Duration;

use quorate_breaker::{BreakerPolicy, CircuitBreaker};
use quorate_wire::rate_limiter::ProtectedService;

use super::message::Report;
use crate::Micros;

/// The failure rate covers at least this time.
const WINDOW: Duration = Duration::from_secs(5);

fn policy(spec: &ProtectedService) -> BreakerPolicy {
    let breaker = &spec.circuit_breaker;
    BreakerPolicy {
        failure_percent: breaker.failure_percent,
        min_requests: breaker.min_requests,
        window: WINDOW,
        open_for: Duration::from_millis(breaker.open_ms.into()),
        probes: breaker.probes,
    }
}

pub(super) fn new(spec: &ProtectedService, is_open: bool, now: Micros) -> CircuitBreaker {
    let mut breaker = CircuitBreaker::new(policy(spec));
    if is_open {
        breaker.open(Duration::from_micros(now));
    }
    breaker
}

/// Applies the current settings and a report's outcomes.
pub(super) fn record(
    breaker: &mut CircuitBreaker,
    report: &Report,
    spec: &ProtectedService,
    now: Micros,
) {
    let clock = Duration::from_micros(now);
    breaker.policy = policy(spec);
    if !spec.circuit_breaker.enabled {
        *breaker = new(spec, false, now);
    } else if breaker.is_open() {
        // Requests that were admitted before it opened must not close it.
        breaker.record(report.probes_succeeded, report.probes_failed, clock);
    } else {
        breaker.record(report.samples.succeeded, report.samples.failed, clock);
    }
}
