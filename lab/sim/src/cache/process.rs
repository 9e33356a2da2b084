//! Simulated hosts: a name, a clock and at most one running process.

use std::time::Duration;

use quorate_cache_core::cluster::control::Controller;
use quorate_cache_core::cluster::member::{Barrier, Node};
use quorate_cache_core::cluster::{Contact, Id, Name, Settings};

use super::client::Op;
use super::store::{Store, Value};
use crate::queue::Time;

/// A host. It outlives the processes that run on it.
#[derive(Debug)]
pub struct Place {
    pub name: Name,
    pub zone: String,
    /// The clock's rate, in millionths.
    pub speed: u64,
    /// How far its wall clock is ahead, in milliseconds.
    pub wall_ahead: u64,
    /// The number of processes started so far.
    pub life: u64,
    pub paused_until: Time,
    pub process: Option<Process>,
}

/// A reply that waits for its barrier.
#[derive(Debug)]
pub struct Held {
    pub client: usize,
    pub op: Op,
    pub value: Value,
    pub barrier: Barrier,
    pub owner: Owner,
}

/// The key's owner in the committed map when a request was executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    /// The node's shard, of this number.
    Own(u32),
    /// The node's shard, which has since migrated all its slots and been removed.
    Gone,
    /// Another shard's.
    Another,
}

/// A running process. Its data is lost when it exits.
#[derive(Debug)]
pub struct Process {
    pub started: Time,
    pub node: Node,
    pub store: Store,
    pub controller: Option<Controller>,
    pub replies: Vec<Held>,
    /// When it runs next.
    pub wake_at: Option<Time>,
}

impl Place {
    /// The boot-time clock's reading. Its origin is arbitrary.
    pub fn clock(&self, now: Time) -> Duration {
        let started = self.process.as_ref().map_or(0, |process| process.started);
        let age = (now - started) as u128 * u128::from(self.speed) / 1_000_000;
        Duration::from_micros(age as u64) + Duration::from_secs(self.life)
    }

    /// The simulation time at which the clock has this reading.
    pub fn time_of(&self, clock: Duration, now: Time) -> Time {
        let left = clock.saturating_sub(self.clock(now)).as_micros();
        now + (left * 1_000_000 / u128::from(self.speed)) as Time + 1
    }

    /// Starts a process.
    pub fn start(&mut self, now: Time, incarnation: u64, settings: &Settings) {
        self.life += 1;
        let id = Id {
            name: self.name.clone(),
            incarnation,
        };
        let contact = Contact {
            host: self.name.to_string(),
            zone: self.zone.clone(),
            ..Contact::default()
        };
        let clock = Duration::from_secs(self.life);
        let votes = settings.group.contains(&self.name);
        let controller = votes.then(|| Controller::new(id.clone(), settings.clone(), clock));
        self.process = Some(Process {
            started: now,
            node: Node::new(id, contact, settings.clone(), clock),
            store: Store::new(incarnation, self.wall_ahead),
            controller,
            replies: Vec::new(),
            wake_at: None,
        });
    }
}
