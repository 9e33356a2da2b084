//! A simulated node: its disk, and the broker process if one is running.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_commit_log_core::cluster::control::Controller;
use quorate_commit_log_core::{Broker, ClientId, Millis, Settings, TopicSettings};
use quorate_store::MemFs;

use super::swarm::Swarm;
use crate::queue::Time;

/// The simulation's start time, in milliseconds since the Unix epoch.
const START_TIME: Millis = 1_700_000_000_000;
/// The largest clock error.
const HOUR: Millis = 3_600_000;

/// A simulated machine.
pub struct Node {
    pub disk: MemFs,
    /// Its boot id, raised by each power loss.
    pub boot_id: u128,
    /// The process generation, raised by each start.
    pub generation: u64,
    pub paused_until: Time,
    /// The disk stalls until this time.
    pub slow_until: Time,
    pub process: Option<Process>,
}

/// A running broker process.
pub struct Process {
    pub broker: Broker,
    pub controller: Option<Controller>,
    /// The connection of each simulated client.
    pub clients: BTreeMap<usize, ClientId>,
    /// Whether a flush round is in flight.
    pub is_flushing: bool,
    /// When it runs next.
    pub wake_at: Option<Time>,
    pub clock: Clock,
}

/// A process's wall clock, as its reading at simulation time 0. A broker reads the machine's clock only once.
#[derive(Clone, Copy)]
pub struct Clock(Millis);

impl Clock {
    pub fn at(self, now: Time) -> Millis {
        self.0 + (now / 1000) as Millis
    }
}

impl Node {
    pub fn new() -> Self {
        Self {
            disk: MemFs::default(),
            boot_id: 1,
            generation: 0,
            paused_until: 0,
            slow_until: 0,
            process: None,
        }
    }

    /// Starts a process on the disk.
    pub fn start(&mut self, at: usize, seed: u64, swarm: &Swarm, now: Time) {
        self.generation += 1;
        let settings = Settings {
            cluster: "c".into(),
            broker: at as i32,
            host: "there".into(),
            port: at as u16,
            zone: String::new(),
            brokers: swarm.brokers as i32,
            heartbeat_interval: (swarm.session_timeout / 1000 / 6) as Millis,
            max_replica_lag: 300,
            partitions: swarm.partitions,
            auto_create_topics: true,
            max_request_bytes: 4 << 20,
            max_partitions: 100,
            max_fetch_bytes: 2000,
            initial_rebalance_delay: 0,
            scrub_interval: 200,
            topic: TopicSettings {
                segment_bytes: swarm.segment_bytes,
                min_isr: swarm.min_isr,
                compacts: swarm.compacts,
                delete_retention: 200,
                is_unflushed: swarm.is_unflushed,
                ..TopicSettings::default()
            },
            boot_id: self.boot_id,
            seed,
        };
        let votes = at < swarm.voters();
        let session_timeout = Duration::from_micros(swarm.session_timeout);
        let controller =
            votes.then(|| Controller::new(at as i32, session_timeout, Duration::from_micros(now)));
        let error = fastrand::Rng::with_seed(seed).i64(-HOUR..=HOUR);
        let clock = Clock(START_TIME + if swarm.clock_skew { error } else { 0 });
        let opened = Broker::open(Arc::new(self.disk.clone()), settings, clock.at(now));
        let broker = opened.unwrap_or_else(|error| panic!("broker {at} cannot start: {error}"));
        self.process = Some(Process {
            broker,
            controller,
            clients: BTreeMap::new(),
            is_flushing: false,
            wake_at: None,
            clock,
        });
    }
}
