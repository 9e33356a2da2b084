//! Counter state for each algorithm. Every algorithm has its own file, with a naive reference implementation in its tests.

#[cfg(test)]
mod agreement;
mod bucket;
mod fixed;
mod log;
mod sliding;

use bucket::Bucket;
use fixed::Fixed;
use log::Log;
use sliding::Sliding;

pub(crate) use log::Room;

use crate::codec::{Malformed, Reader};
use crate::{Algorithm, Micros, Quota};

/// Window boundaries closer than this are the same window. It exceeds any message delay, and replicated windows are far longer.
const ON_THE_WAY: Micros = 60_000_000;

/// The operations of every algorithm. The quota's limit and burst may change between calls; its algorithm and window do not.
/// Time never goes back.
pub(crate) trait Count {
    /// Advances to `now`. Call it before the other methods.
    fn advance(&mut self, quota: &Quota, now: Micros, room: &mut Room);
    /// The hits available now.
    fn free(&self, quota: &Quota, now: Micros) -> u32;
    /// Time until `cost` hits are available. `None` if `cost` exceeds the capacity.
    fn wait(&self, quota: &Quota, now: Micros, cost: u32) -> Option<Micros>;
    /// Consumes `cost` hits. They may exceed the remainder, for usage at other members or an overdraft.
    fn take(&mut self, quota: &Quota, now: Micros, cost: u32, room: &mut Room);
    /// Returns `cost` hits.
    fn give_back(&mut self, quota: &Quota, cost: u32, room: &mut Room);
    /// When the full quota is available again.
    fn fresh_at(&self, quota: &Quota) -> Micros;
}

/// The state of one counter.
#[derive(Clone, Debug)]
pub(crate) enum State {
    Bucket(Bucket),
    Fixed(Fixed),
    Sliding(Sliding),
    /// Boxed, so that it does not enlarge every entry.
    Log(Box<Log>),
}

impl State {
    /// An unused counter.
    pub fn new(algorithm: Algorithm) -> Self {
        match algorithm {
            Algorithm::TokenBucket | Algorithm::LeakyBucket => Self::Bucket(Bucket::default()),
            Algorithm::FixedWindow => Self::Fixed(Fixed::default()),
            Algorithm::SlidingWindow => Self::Sliding(Sliding::default()),
            Algorithm::SlidingLog => Self::Log(Box::default()),
        }
    }

    pub fn count(&self) -> &dyn Count {
        match self {
            Self::Bucket(count) => count,
            Self::Fixed(count) => count,
            Self::Sliding(count) => count,
            Self::Log(count) => &**count,
        }
    }

    pub fn count_mut(&mut self) -> &mut dyn Count {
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

    /// Resets the state and returns its log entries to the budget.
    pub fn release(&mut self, room: &mut Room) {
        match self {
            Self::Bucket(bucket) => *bucket = Bucket::default(),
            Self::Fixed(fixed) => *fixed = Fixed::default(),
            Self::Sliding(sliding) => *sliding = Sliding::default(),
            Self::Log(log) => log.release(room),
        }
    }

    /// Adds usage that another member counted separately.
    pub fn add(&mut self, other: Self, now: Micros, room: &mut Room) {
        match (self, other) {
            (Self::Bucket(own), Self::Bucket(other)) => own.add(other, now),
            (Self::Fixed(own), Self::Fixed(other)) => own.add(other, now),
            (Self::Sliding(own), Self::Sliding(other)) => own.add(other),
            (Self::Log(own), Self::Log(other)) => own.add(*other, room),
            // A key determines its algorithm, so this is not expected.
            (_, mut other) => other.release(room),
        }
    }

    /// Merges another copy of the same usage, which expires at `fresh_at`. Idempotent.
    pub fn join(&mut self, other: Self, fresh_at: Micros, now: Micros, room: &mut Room) {
        match (self, other) {
            (Self::Bucket(own), Self::Bucket(other)) => own.join(other, now),
            (Self::Fixed(own), Self::Fixed(other)) => own.join(other),
            (Self::Sliding(own), Self::Sliding(other)) => own.join(other),
            (Self::Log(own), Self::Log(other)) => {
                if let Some(last) = other.last() {
                    own.join(*other, fresh_at.saturating_sub(last), now, room);
                }
            }
            // A key determines its algorithm, so this is not expected.
            (_, mut other) => other.release(room),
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
    pub fn read(reader: &mut Reader<'_>, now: Micros, room: &mut Room) -> Result<Self, Malformed> {
        Ok(match reader.byte()? {
            0 => Self::Bucket(Bucket::read(reader, now)?),
            1 => Self::Fixed(Fixed::read(reader, now)?),
            2 => Self::Sliding(Sliding::read(reader, now)?),
            3 => Self::Log(Box::new(Log::read(reader, now, room)?)),
            _ => return Err(Malformed),
        })
    }
}
