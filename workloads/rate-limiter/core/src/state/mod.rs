//! What a counter remembers, by algorithm: a file each, with a reference of a few lines that it is held against.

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

/// What one member tells another takes less than this, and windows that are compared are far longer.
const ON_THE_WAY: Micros = 60_000_000;

/// What every algorithm answers. The quota's limit and burst may change between calls; its algorithm and window do not. Time
/// never goes back.
pub(crate) trait Count {
    /// Goes on to this moment, before anything is asked.
    fn advance(&mut self, quota: &Quota, now: Micros, room: &mut Room);
    /// How many may go on now.
    fn free(&self, quota: &Quota, now: Micros) -> u32;
    /// How long until so many may; never, where it is more than may ever go on at once.
    fn wait(&self, quota: &Quota, now: Micros, cost: u32) -> Option<Micros>;
    /// So many go on. More than are free only where others let them through.
    fn take(&mut self, quota: &Quota, now: Micros, cost: u32, room: &mut Room);
    /// So many did not go on after all.
    fn give_back(&mut self, quota: &Quota, cost: u32, room: &mut Room);
    /// From when on it is as if nothing had ever been taken.
    fn fresh_at(&self, quota: &Quota) -> Micros;
}

/// What a counter remembers.
#[derive(Clone, Debug)]
pub(crate) enum State {
    Bucket(Bucket),
    Fixed(Fixed),
    Sliding(Sliding),
    /// Apart: it is larger than all others, and they are many.
    Log(Box<Log>),
}

impl State {
    /// Of whom nothing is known.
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

    /// How long a request has to wait so that all go on evenly.
    pub fn delay(&self, quota: &Quota, now: Micros) -> Micros {
        match self {
            Self::Bucket(bucket) if quota.algorithm == Algorithm::LeakyBucket => {
                bucket.delay(quota, now)
            }
            _ => 0,
        }
    }

    /// Forgets everything, and gives back what room that took.
    pub fn release(&mut self, room: &mut Room) {
        match self {
            Self::Bucket(bucket) => *bucket = Bucket::default(),
            Self::Fixed(fixed) => *fixed = Fixed::default(),
            Self::Sliding(sliding) => *sliding = Sliding::default(),
            Self::Log(log) => log.release(room),
        }
    }

    /// What two members counted of the same.
    pub fn add(&mut self, other: Self, now: Micros, room: &mut Room) {
        match (self, other) {
            (Self::Bucket(own), Self::Bucket(other)) => own.add(other, now),
            (Self::Fixed(own), Self::Fixed(other)) => own.add(other, now),
            (Self::Sliding(own), Self::Sliding(other)) => own.add(other),
            (Self::Log(own), Self::Log(other)) => own.add(*other, room),
            // No two algorithms have one key.
            (_, mut other) => other.release(room),
        }
    }

    /// What two members know of the same requests, of which the other's count until `fresh_at`.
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
            // No two algorithms have one key.
            (_, mut other) => other.release(room),
        }
    }

    /// For a member with another clock: times are told as so long ago, or ahead.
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

    /// What another member put.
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
