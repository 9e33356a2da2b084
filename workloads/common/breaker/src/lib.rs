//! A sans-io circuit breaker. Times are durations on the caller's monotonic clock.

use std::collections::VecDeque;
use std::time::Duration;

/// When a breaker opens and closes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BreakerPolicy {
    /// The failure rate that opens the breaker.
    pub failure_percent: u32,
    /// The rate is taken over at least this many of the latest requests.
    pub min_requests: u32,
    /// The rate also covers all requests within this time.
    pub window: Duration,
    /// The pause before each round of half-open probes.
    pub open_for: Duration,
    /// The probes in a round, and the successes in a row that close the breaker.
    pub probes: u32,
}

/// Stops requests to a service that keeps failing.
#[derive(Debug)]
pub struct CircuitBreaker {
    /// May be changed at any time.
    pub policy: BreakerPolicy,
    state: State,
}

#[derive(Debug)]
enum State {
    Closed(Outcomes),
    Open {
        next_round: Duration,
        probes_left: u32,
        successes: u32,
    },
}

/// A sliding window of outcomes.
#[derive(Debug, Default)]
struct Outcomes {
    /// The time, requests and failures of each recorded batch.
    batches: VecDeque<(Duration, u64, u64)>,
    requests: u64,
    failures: u64,
}

impl CircuitBreaker {
    /// Creates a closed breaker.
    pub fn new(policy: BreakerPolicy) -> Self {
        Self {
            policy,
            state: State::Closed(Outcomes::default()),
        }
    }

    /// Whether only probes are admitted.
    pub fn is_open(&self) -> bool {
        matches!(self.state, State::Open { .. })
    }

    /// Opens the breaker, or restarts its pause.
    pub fn open(&mut self, now: Duration) {
        self.state = State::Open {
            next_round: now + self.policy.open_for,
            probes_left: 0,
            successes: 0,
        };
    }

    /// Whether a request may be sent now. While the breaker is open, this takes a probe.
    pub fn admit(&mut self, now: Duration) -> bool {
        let State::Open {
            next_round,
            probes_left,
            ..
        } = &mut self.state
        else {
            return true;
        };
        // A new round also replaces the probes whose outcome was never recorded.
        if now >= *next_round {
            *probes_left = self.policy.probes;
        }
        if *probes_left == 0 {
            return false;
        }
        *probes_left -= 1;
        *next_round = now + self.policy.open_for;
        true
    }

    /// Records a batch of outcomes. While the breaker is open, they count as probes.
    pub fn record(&mut self, succeeded: u32, failed: u32, now: Duration) {
        let requests = u64::from(succeeded) + u64::from(failed);
        match &mut self.state {
            _ if requests == 0 => {}
            State::Open { .. } if failed > 0 => self.open(now),
            State::Open { successes, .. } => {
                *successes = successes.saturating_add(succeeded);
                if *successes >= self.policy.probes {
                    self.state = State::Closed(Outcomes::default());
                }
            }
            State::Closed(outcomes) => {
                outcomes.push(requests, failed.into(), &self.policy, now);
                let threshold = outcomes.requests * u64::from(self.policy.failure_percent);
                if outcomes.requests >= self.policy.min_requests.into()
                    && outcomes.failures * 100 >= threshold
                {
                    self.open(now);
                }
            }
        }
    }
}

impl Outcomes {
    fn push(&mut self, requests: u64, failures: u64, policy: &BreakerPolicy, now: Duration) {
        self.batches.push_back((now, requests, failures));
        self.requests += requests;
        self.failures += failures;
        while let Some(&(at, requests, failures)) = self.batches.front()
            && at + policy.window <= now
            && self.requests - requests >= policy.min_requests.into()
        {
            self.batches.pop_front();
            self.requests -= requests;
            self.failures -= failures;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    const POLICY: BreakerPolicy = BreakerPolicy {
        failure_percent: 50,
        min_requests: 10,
        window: SECOND,
        open_for: SECOND,
        probes: 2,
    };

    #[test]
    fn opens_on_the_failure_rate_of_the_window() {
        let mut breaker = CircuitBreaker::new(POLICY);
        for (succeeded, failed) in [(0, 9), (100, 0), (0, 20)] {
            breaker.record(succeeded, failed, SECOND);
            assert!(!breaker.is_open());
        }
        breaker.record(5, 5, 2 * SECOND);
        assert!(breaker.is_open());
    }

    #[test]
    fn a_rate_of_100_percent_counts_failures_in_a_row() {
        let mut breaker = CircuitBreaker::new(BreakerPolicy {
            failure_percent: 100,
            min_requests: 3,
            window: Duration::ZERO,
            ..POLICY
        });
        for failed in [1, 1, 0, 1, 1, 1] {
            assert!(breaker.admit(SECOND));
            breaker.record(1 - failed, failed, SECOND);
        }
        assert!(!breaker.admit(SECOND));
    }

    #[test]
    fn closes_after_enough_probes_in_a_row() {
        let mut breaker = CircuitBreaker::new(POLICY);
        breaker.open(SECOND);
        for (round, probes) in [(1, 0), (2, 2), (3, 2)] {
            assert_eq!(
                (0..9).filter(|_| breaker.admit(round * SECOND)).count(),
                probes
            );
        }
        for (succeeded, failed) in [(1, 0), (0, 1), (1, 0), (1, 0)] {
            assert!(breaker.is_open());
            breaker.record(succeeded, failed, 3 * SECOND);
        }
        assert!(!breaker.is_open());
    }
}
