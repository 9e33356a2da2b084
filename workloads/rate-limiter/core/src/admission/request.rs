//! Requests for permits, the decisions on them, and their outcomes.

use crate::Micros;

/// A request for a permit.
#[derive(Clone, Copy, Debug, Default)]
pub struct Request<'a> {
    /// The descriptor, which selects the priority and the tenant.
    pub entries: &'a [(&'a str, &'a str)],
    /// Whether it is charged to the retry budget.
    pub is_retry: bool,
    /// How long the permit lasts from its admission. Without a lease it must be released.
    pub lease: Option<Micros>,
}

/// The answer to a [`Request`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Decision {
    /// The ID of the request and of its permit.
    pub id: u64,
    /// The index of its priority. 0 is the highest.
    pub priority: usize,
    /// Its time in the queue.
    pub waited: Micros,
    /// Whether it has a permit.
    pub verdict: Verdict,
}

/// Whether a request may proceed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It has a permit.
    Admitted,
    /// It has a permit, and the service should give a cheaper response.
    Degraded,
    /// It has a permit only because of shadow mode.
    Shadow,
    /// It is refused.
    Shed(ShedReason),
}

/// Why a request is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShedReason {
    /// The queue is full of requests that rank at least as high.
    QueueFull,
    /// No permit became free in time.
    QueueTimeout,
    /// The circuit breaker is open.
    CircuitOpen,
    /// The retry budget is spent.
    RetryBudget,
    /// The member has no share, and fails closed.
    Partitioned,
}

impl ShedReason {
    /// The names in responses and metrics, in the order of the variants.
    pub const NAMES: [&str; 5] = [
        "queue-full",
        "queue-timeout",
        "circuit-open",
        "retry-budget",
        "partitioned",
    ];

    /// The name in responses and metrics.
    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }
}

/// How a request ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
pub enum Outcome {
    /// The service handled it.
    Success = 0,
    /// The service failed.
    Failure = 1,
    /// The caller left before the response.
    Cancelled = 2,
    /// The service declined it with 429 or `RESOURCE_EXHAUSTED`.
    Refused = 3,
}
