//! The state of a RateLimiter counter, for each rate limiting algorithm. Every algorithm has its own file, with a naive reference
//! implementation in its tests.

mod bucket;
mod counter_state;
mod fixed_window;
#[cfg(test)]
mod merge_tests;
#[cfg(test)]
mod reference;
mod sliding_log;
mod sliding_window;

use bucket::Bucket;
use fixed_window::FixedWindow;
use sliding_log::SlidingLog;
use sliding_window::SlidingWindow;

pub(crate) use counter_state::{CounterState, SlidingLogCapacity};

use crate::codec::{Malformed, Reader};
use crate::{Algorithm, Micros, Quota};

/// The state of one counter.
#[derive(Clone, Debug)]
pub(crate) enum State {
    Bucket(Bucket),
    Fixed(FixedWindow),
    Sliding(SlidingWindow),
    /// Boxed, so that it does not enlarge every entry.
    Log(Box<SlidingLog>),
}

impl State {
    /// An unused counter.
    pub fn new(algorithm: Algorithm) -> Self {
        match algorithm {
            Algorithm::TokenBucket | Algorithm::LeakyBucket => Self::Bucket(Bucket::default()),
            Algorithm::FixedWindow => Self::Fixed(FixedWindow::default()),
            Algorithm::SlidingWindow => Self::Sliding(SlidingWindow::default()),
            Algorithm::SlidingLog => Self::Log(Box::default()),
        }
    }

    pub fn as_dyn(&self) -> &dyn CounterState {
        match self {
            Self::Bucket(count) => count,
            Self::Fixed(count) => count,
            Self::Sliding(count) => count,
            Self::Log(count) => &**count,
        }
    }

    pub fn as_dyn_mut(&mut self) -> &mut dyn CounterState {
        match self {
            Self::Bucket(count) => count,
            Self::Fixed(count) => count,
            Self::Sliding(count) => count,
            Self::Log(count) => &mut **count,
        }
    }

    /// The leaky bucket's delay. 0 for other algorithms.
    pub fn delay(&self, quota: &Quota, now: Micros) -> Micros {
        match self {
            Self::Bucket(bucket) if quota.algorithm == Algorithm::LeakyBucket => {
                bucket.delay(quota, now)
            }
            _ => 0,
        }
    }

    /// Resets the state and frees its sliding log entries.
    pub fn release(&mut self, log_capacity: &mut SlidingLogCapacity) {
        match self {
            Self::Bucket(bucket) => *bucket = Bucket::default(),
            Self::Fixed(fixed) => *fixed = FixedWindow::default(),
            Self::Sliding(sliding) => *sliding = SlidingWindow::default(),
            Self::Log(log) => log.release(log_capacity),
        }
    }

    /// Adds usage that another member counted separately, and that expires at `fresh_at`.
    pub fn add(
        &mut self,
        other: Self,
        fresh_at: Micros,
        now: Micros,
        log_capacity: &mut SlidingLogCapacity,
    ) {
        match (self, other) {
            (Self::Bucket(own), Self::Bucket(other)) => own.add(other, now),
            (Self::Fixed(own), Self::Fixed(other)) => own.add(other, now),
            (Self::Sliding(own), Self::Sliding(other)) => own.add(other, fresh_at),
            (Self::Log(own), Self::Log(other)) => own.add(*other, log_capacity),
            // A key determines its algorithm, so this is not expected.
            (_, mut other) => other.release(log_capacity),
        }
    }

    /// Merges another copy of the same usage, which expires at `fresh_at`. Idempotent.
    pub fn merge(
        &mut self,
        other: Self,
        fresh_at: Micros,
        now: Micros,
        log_capacity: &mut SlidingLogCapacity,
    ) {
        match (self, other) {
            (Self::Bucket(own), Self::Bucket(other)) => own.merge(other, now),
            (Self::Fixed(own), Self::Fixed(other)) => own.merge(other, now),
            (Self::Sliding(own), Self::Sliding(other)) => own.merge(other, fresh_at),
            (Self::Log(own), Self::Log(other)) => {
                if let Some(last) = other.last() {
                    own.merge(*other, fresh_at.saturating_sub(last), now, log_capacity);
                }
            }
            // A key determines its algorithm, so this is not expected.
            (_, mut other) => other.release(log_capacity),
        }
    }

    /// Encodes the state with times relative to `now`, for a member with another clock.
    pub fn put(&self, now: Micros, out: &mut Vec<u8>) {
        match self {
            Self::Bucket(bucket) => {
                out.push(0);
                bucket.put(now, out);
            }
            Self::Fixed(fixed) => {
                out.push(1);
                fixed.put(now, out);
            }
            Self::Sliding(sliding) => {
                out.push(2);
                sliding.put(now, out);
            }
            Self::Log(log) => {
                out.push(3);
                log.put(now, out);
            }
        }
    }

    /// Decodes what `put` wrote.
    pub fn read(
        reader: &mut Reader<'_>,
        now: Micros,
        log_capacity: &mut SlidingLogCapacity,
    ) -> Result<Self, Malformed> {
        Ok(match reader.u8()? {
            0 => Self::Bucket(Bucket::read(reader, now)?),
            1 => Self::Fixed(FixedWindow::read(reader, now)?),
            2 => Self::Sliding(SlidingWindow::read(reader, now)?),
            3 => Self::Log(Box::new(SlidingLog::read(reader, now, log_capacity)?)),
            _ => return Err(Malformed),
        })
    }
}
