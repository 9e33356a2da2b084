//! A RateLimiter quota: a limit, its window and the algorithm that enforces it.

use crate::{Micros, Window};

/// How requests are counted against a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Algorithm {
    /// Token bucket (GCRA): refills at a steady rate, and holds up to `burst`.
    TokenBucket,
    /// Like the token bucket, but also returns a delay that spaces requests evenly.
    LeakyBucket,
    /// Allows the limit in each calendar window. Up to twice the limit can pass around a boundary.
    FixedWindow,
    /// Sliding window counter: weights the previous window's count by how much of it the sliding window still covers.
    SlidingWindow,
    /// Sliding log: exact in every window, at the cost of storing each request.
    SlidingLog,
}

/// A limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Quota {
    /// The algorithm that enforces the limit.
    pub algorithm: Algorithm,
    /// Hits per window. 0 allows nothing.
    pub limit: u32,
    /// The bucket's size. Other algorithms ignore it.
    pub burst: u32,
    pub window: Window,
}

impl Quota {
    /// A quota whose burst equals its limit.
    pub fn new(algorithm: Algorithm, limit: u32, window: impl Into<Window>) -> Self {
        Self {
            algorithm,
            limit,
            burst: limit,
            window: window.into(),
        }
    }

    /// The most hits that an unused counter allows at once.
    #[must_use]
    pub fn capacity(&self) -> u32 {
        match self.algorithm {
            _ if self.limit == 0 => 0,
            Algorithm::TokenBucket | Algorithm::LeakyBucket => self.burst,
            _ => self.limit,
        }
    }

    /// The quota divided by the member count, rounded down so that all members together stay within the limit.
    #[must_use]
    pub fn shared_by(self, members: u32) -> Self {
        let members = members.max(1);
        Self {
            limit: self.limit / members,
            burst: self.burst / members,
            ..self
        }
    }

    /// The quota times a factor, rounded up so that a limit never becomes 0.
    #[must_use]
    pub fn scaled(self, factor: f64) -> Self {
        let scale = |hits: u32| (f64::from(hits) * factor).ceil() as u32;
        Self {
            limit: scale(self.limit),
            burst: scale(self.burst),
            ..self
        }
    }

    pub(crate) fn length(&self) -> Micros {
        self.window.length()
    }
}
