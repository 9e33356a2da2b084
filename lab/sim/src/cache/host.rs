//! Simulated hosts: a name, a clock and at most one running process.

use std::time::Duration;

use quorate_cache_core::cluster::control::Controller;
use quorate_cache_core::cluster::member::{Barrier, Node};
use quorate_cache_core::cluster::{Endpoint, Name, ProcessId, Settings};

use super::client::Op;
use super::store::{Store, Value};
use crate::queue::Time;

/// A host. It outlives the processes that run on it.
#[derive(Debug)]
pub struct Host {
    pub name: Name,
    pub zone: String,
    /// The clock's rate, in millionths.
    pub clock_rate: u64,
    /// How far its wall clock is ahead, in milliseconds.
    pub wall_ahead: u64,
    /// The number of processes started so far.
    pub generation: u64,
    pub paused_until: Time,
    pub process: Option<Process>,
}

/// A reply that waits for its barrier.
#[derive(Debug)]
pub struct PendingReply {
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
    Removed,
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
    pub replies: Vec<PendingReply>,
    /// When it runs next.
    pub wake_at: Option<Time>,
}

impl Host {
    /// The boot-time clock's reading. Its origin is arbitrary.
    pub fn clock(&self, now: Time) -> Duration {
        let started = self.process.as_ref().map_or(0, |process| process.started);
        let age = (now - started) as u128 * u128::from(self.clock_rate) / 1_000_000;
        Duration::from_micros(age as u64) + Duration::from_secs(self.generation)
    }

    /// The simulation time at which the clock has this reading.
    pub fn time_of(&self, clock: Duration, now: Time) -> Time {
        let left = clock.saturating_sub(self.clock(now)).as_micros();
        now + (left * 1_000_000 / u128::from(self.clock_rate)) as Time + 1
    }

    /// Starts a process.
    pub fn start(&mut self, now: Time, incarnation: u64, settings: &Settings) {
        self.generation += 1;
        let id = ProcessId {
            name: self.name.clone(),
            incarnation,
        };
        let endpoint = Endpoint {
            host: self.name.to_string(),
            zone: self.zone.clone(),
            ..Endpoint::default()
        };
        let clock = Duration::from_secs(self.generation);
        let is_voter = settings.group.contains(&self.name);
        let controller = is_voter.then(|| Controller::new(id.clone(), settings.clone(), clock));
        self.process = Some(Process {
            started: now,
            node: Node::new(id, endpoint, settings.clone(), clock),
            store: Store::new(incarnation, self.wall_ahead),
            controller,
            replies: Vec::new(),
            wake_at: None,
        });
    }
}
