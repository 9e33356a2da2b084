//! The state of the seeds that simulate admission control instead of rate limits.

use std::collections::{BTreeMap, VecDeque};

use fastrand::Rng;
use quorate_rate_limiter_core::admission::Service;
use quorate_wire::rate_limiter::{Concurrency, OnPartition, ProtectedService};

use crate::queue::{Time, ms};

/// The settings of a run, and what its checks remember.
#[derive(Debug)]
pub struct Admission {
    pub spec: ProtectedService,
    /// Whether the members are in three regions, with a round trip of 100 ms between any two.
    pub has_regions: bool,
    pub max_latency: Time,
    /// Whether every request to the service fails during the faults.
    pub has_outage: bool,
    /// Each limit of the coordinators, and until when shares of it may be valid.
    pub limits: BTreeMap<u32, Time>,
    /// When the latest half-open probes were admitted.
    pub probes: VecDeque<Time>,
}

/// A member's admission control, and the simulator's own record of its requests.
pub struct AdmissionMember {
    pub service: Service,
    /// Whether each waiting caller will release its permit.
    pub waiting: BTreeMap<u64, bool>,
    /// The permits that callers will release, and whether the member has had a lease ever since.
    pub in_flight: BTreeMap<u64, bool>,
    pub last_share: u32,
    /// The member count at its last tick.
    pub members: u32,
    /// The ring version under which it coordinates, and since when.
    pub term: (u64, Time),
}

impl Admission {
    /// Returns `None` for a seed that simulates rate limits.
    pub fn draw(mut rng: Rng) -> Option<Self> {
        let max = rng.u32(1..40);
        let spec = ProtectedService {
            name: format!("s{}", rng.u8(..)),
            concurrency: Concurrency {
                min: if rng.bool() { max } else { 1 },
                max,
            },
            on_partition: [OnPartition::Local, OnPartition::Deny, OnPartition::Allow]
                [rng.usize(..3)],
            ..ProtectedService::default()
        };
        (rng.u8(..4) == 0).then(|| Self {
            spec,
            has_regions: rng.bool(),
            max_latency: ms([10, 200, 1000][rng.usize(..3)]),
            has_outage: rng.u8(..4) == 0,
            limits: BTreeMap::new(),
            probes: VecDeque::new(),
        })
    }
}
