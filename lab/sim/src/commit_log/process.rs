//! A broker's place: its disk, and the process that runs there, if one does.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_commit_log_core::cluster::control::Controller;
use quorate_commit_log_core::{Broker, ClientId, Millis, Settings, TopicSettings};
use quorate_store::MemFs;

use super::swarm::Swarm;
use crate::queue::Time;

/// When a simulation begins, in milliseconds since the epoch.
const BEGINNING: Millis = 1_700_000_000_000;
/// By so much a clock is wrong at most.
const HOUR: Millis = 3_600_000;

/// See the module.
pub struct Place {
    pub disk: MemFs,
    /// How often its machine has begun.
    pub machine: u128,
    /// How many processes it had.
    pub life: u64,
    pub paused_until: Time,
    /// Until then its disk stands still.
    pub slow_until: Time,
    pub process: Option<Process>,
}

/// A process.
pub struct Process {
    pub broker: Broker,
    pub controller: Option<Controller>,
    /// The connections of clients, by their numbers in the world.
    pub clients: BTreeMap<usize, ClientId>,
    /// A round of flushes is under way.
    pub flushes: bool,
    /// When it runs next.
    pub wake_at: Option<Time>,
    pub clock: Clock,
}

/// A process' wall clock: what it said when the simulation began. A broker reads its machine's once.
#[derive(Clone, Copy)]
pub struct Clock(Millis);

impl Clock {
    pub fn at(self, now: Time) -> Millis {
        self.0 + (now / 1000) as Millis
    }
}

impl Place {
    pub fn new() -> Self {
        Self {
            disk: MemFs::default(),
            machine: 1,
            life: 0,
            paused_until: 0,
            slow_until: 0,
            process: None,
        }
    }

    /// Starts a process on the disk.
    pub fn start(&mut self, at: usize, seed: u64, swarm: &Swarm, now: Time) {
        self.life += 1;
        let settings = Settings {
            cluster: "c".into(),
            broker: at as i32,
            host: "there".into(),
            port: at as u16,
            zone: String::new(),
            brokers: swarm.brokers as i32,
            beat_every: (swarm.silence / 1000 / 6) as Millis,
            lag: 300,
            partitions: swarm.partitions,
            auto_create_topics: true,
            max_request_bytes: 4 << 20,
            max_partitions: 100,
            max_fetch_bytes: 2000,
            first_rebalance_delay: 0,
            scrub_every: 200,
            topic: TopicSettings {
                segment_bytes: swarm.segment_bytes,
                least_in_sync: swarm.least_in_sync,
                compacts: swarm.compacts,
                delete_retention: 200,
                is_unflushed: swarm.is_unflushed,
                ..TopicSettings::default()
            },
            machine: self.machine,
            seed,
        };
        let votes = at < swarm.voters();
        let silence = Duration::from_micros(swarm.silence);
        let controller =
            votes.then(|| Controller::new(at as i32, silence, Duration::from_micros(now)));
        let error = fastrand::Rng::with_seed(seed).i64(-HOUR..=HOUR);
        let clock = Clock(BEGINNING + if swarm.wrong_clocks { error } else { 0 });
        let opened = Broker::open(Arc::new(self.disk.clone()), settings, clock.at(now));
        let broker = opened.unwrap_or_else(|error| panic!("broker {at} cannot start: {error}"));
        self.process = Some(Process {
            broker,
            controller,
            clients: BTreeMap::new(),
            flushes: false,
            wake_at: None,
            clock,
        });
    }
}
