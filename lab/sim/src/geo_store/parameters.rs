//! The parameters of one seed of the GeoStore simulation: the store's size, its limits and a random subset of the faults.

use std::time::Duration;

use fastrand::Rng;
use quorate_geo_store_core::causal::Actor;
use quorate_geo_store_core::node::{Config, LEAVING_TIMEOUT, MemberId};
use quorate_geo_store_core::replica::{Layout, MAX_DELETED_BYTES, ReplicaConfig};
use quorate_geo_store_core::write_back::Limits;

use crate::harness::{DataShape, FaultMix, FaultRates, draw_run_length, draw_size};
use crate::queue::{Time, ms};

/// The names of the regions.
pub const REGIONS: [&str; 3] = ["eu", "us", "ap"];

/// The faults and sizes of one simulation.
#[derive(Clone, Debug)]
pub struct Parameters {
    /// The initial members and replication factor of each region.
    pub regions: Vec<(u32, u32)>,
    /// The number of nodes per region.
    pub max_members: u32,
    /// Each region is a resource of its own, and knows only the endpoints of the others.
    pub separate_resources: bool,
    pub layout: Layout,
    pub request_timeout: Duration,
    pub session_timeout: Duration,
    pub max_hint_bytes: usize,
    pub max_hint_age: Duration,
    pub batch_bytes: usize,
    pub min_tombstone_run: usize,
    pub chunk_rows: usize,
    pub max_deleted_bytes: usize,
    pub max_reset_bytes: usize,
    pub max_masks: usize,
    pub max_unindexed_rows: usize,
    pub backfill_bytes: usize,
    /// Members restart on disks whose indexes must be built again.
    pub invalidates_indexes: bool,
    pub change_log_bytes: usize,
    pub maintenance_rows: usize,
    pub write_back: Limits,
    pub verify_interval: Duration,
    /// The bytes per second at which a link carries the rows of anti-entropy.
    pub transfer_rate: Option<u64>,
    /// The delay of every link, in a seed where nothing fails.
    pub slowness: Time,
    pub has_redis: bool,
    /// Half of the requests go to the sets whose expiry changes.
    pub favours_expiry: bool,
    /// When the clients begin.
    pub warm_up: Time,
    /// The longest time for which a process groups inputs into one fsync.
    pub max_commit_delay: Time,
    /// The one-way delay between regions.
    pub wan_delay: Time,
    /// The longest time until a member loads a new topology.
    pub max_topology_delay: Time,
    pub clients: usize,
    /// The mean time that a client waits between two requests.
    pub think_time: Time,
    /// The number of keys that are written at a time.
    pub active_keys: usize,
    /// After the faults, clients keep their sessions even if those have seen lost updates. The store takes 30 s to accept a loss.
    pub keeps_sessions: bool,
    pub fault_duration: Time,
    /// The mean time between two faults.
    pub fault_interval: Time,
    /// The longest partition, downtime or pause. The longer ones outlast the failure detector and the hints.
    pub max_outage: Time,
    pub network: FaultRates,
    pub partitions: bool,
    pub one_way: bool,
    pub crashes: bool,
    pub pauses: bool,
    /// A pause outlasts every timeout.
    pub long_pauses: bool,
    /// Wall clocks are wrong and are stepped.
    pub skew: bool,
    pub full_disks: bool,
    pub lost_disks: bool,
    /// Disks are restored from old backups.
    pub old_disks: bool,
    /// Members and replication factors change.
    pub scaling: bool,
    /// Regions are removed, and return.
    pub removals: bool,
    /// When the members allow the migration to hash tags.
    pub migrates_at: Option<Time>,
}

impl Parameters {
    /// Draws a store without faults.
    pub fn draw(rng: &mut Rng) -> Self {
        // Reports grow with the square of the members, so large stores are rare.
        let (regions, max_members) = match rng.u8(..16) {
            0 => (3, 3),
            1 => (3, 2),
            2 | 3 => (2, 3),
            4..7 => (2, 2),
            7 | 8 => (3, 1),
            9 | 10 => (2, 1),
            11 => (1, 2),
            _ => (1, 3),
        };
        let mut size = || rng.u32(1..=max_members).max(rng.u32(1..=max_members));
        Parameters {
            regions: (0..regions).map(|_| (size(), size())).collect(),
            max_members,
            separate_resources: rng.u8(..4) == 0,
            layout: Layout {
                partition_bits: rng.u32(0..=2),
                leaf_bits: rng.u32(1..=4),
            },
            request_timeout: Duration::from_millis(rng.u64(300..800)),
            session_timeout: Duration::from_millis(rng.u64(100..300)),
            max_hint_bytes: 1 << rng.u32(10..18),
            max_hint_age: Duration::from_millis(200 << rng.u32(0..7)),
            batch_bytes: 16 << 10,
            min_tombstone_run: draw_size(rng, 4),
            chunk_rows: draw_size(&mut Rng::with_seed(!rng.get_seed()), 1024),
            max_deleted_bytes: MAX_DELETED_BYTES,
            max_reset_bytes: MAX_DELETED_BYTES,
            max_masks: 16,
            max_unindexed_rows: 128,
            backfill_bytes: 1 << 20,
            invalidates_indexes: false,
            change_log_bytes: 1 << Rng::with_seed(rng.get_seed() ^ 1).u32(6..20),
            maintenance_rows: 16 << 10,
            write_back: draw_write_back(&mut Rng::with_seed(rng.get_seed() ^ 2)),
            verify_interval: Duration::from_secs(3600),
            transfer_rate: None,
            has_redis: rng.u8(..4) == 0,
            favours_expiry: false,
            warm_up: 0,
            max_commit_delay: ms(rng.u64(0..2) * rng.u64(1..10)),
            wan_delay: ms(rng.u64(0..2) * rng.u64(1..60)),
            max_topology_delay: ms(20 << rng.u32(0..7)),
            clients: rng.usize(2..=5),
            think_time: ms(rng.u64(10..60)),
            active_keys: draw_size(rng, 6),
            fault_duration: draw_run_length(rng, ms(1000)),
            fault_interval: ms(rng.u64(50..400)),
            max_outage: ms(800),
            slowness: 0,
            keeps_sessions: false,
            network: FaultRates::default(),
            partitions: false,
            one_way: false,
            crashes: false,
            pauses: false,
            long_pauses: false,
            skew: false,
            full_disks: false,
            lost_disks: false,
            old_disks: false,
            scaling: false,
            removals: false,
            migrates_at: None,
        }
    }

    /// Draws a store with the limits and the faults of a random seed.
    pub fn draw_with_limits(shape: DataShape, rng: &mut Rng) -> Self {
        let mut drawn = Self::draw(rng);
        let mut mix = FaultMix::draw(rng);
        drawn.scaling = drawn.max_members > 1 && mix.enables(rng);
        if rng.u8(..16) == 0 {
            mix = FaultMix::NONE;
            drawn.slowness = ms(rng.u64(50..300));
            drawn.max_commit_delay = ms(40);
            drawn.request_timeout = Duration::from_secs(3);
            drawn.session_timeout = Duration::from_secs(2);
        } else if shape.is_large {
            drawn.batch_bytes = 1024 * draw_size(rng, 8);
        } else {
            drawn.batch_bytes = draw_size(rng, 16 << 10);
            drawn.maintenance_rows = 32 * draw_size(rng, 512);
        }
        if rng.u8(..6) == 0 {
            // The failure detector and the timeouts of recovery take seconds.
            drawn.fault_duration = ms(rng.u64(4000..8000));
            drawn.max_outage = ms(7000);
            drawn.fault_interval *= 3;
            drawn.think_time *= 4;
        } else if rng.u8(..3) == 0 {
            // In its first two seconds a member neither expires keys nor folds counters.
            drawn.warm_up = ms(1800);
            drawn.favours_expiry = drawn.slowness == 0 && rng.bool();
        }
        if drawn.slowness == 0 {
            drawn.network = FaultRates::draw(rng, 100, 60, 60);
            // Such a run is about ten times as long as others.
            drawn.long_pauses = rng.u8(..64) == 0;
            if rng.u8(..6) == 0 {
                // The pages of all partitions take up to 2 s, and so outlast their retry timeout.
                let min_rate = if shape.is_large { 16 << 10 } else { 2 << 10 };
                drawn.batch_bytes = drawn.batch_bytes.min(min_rate / 2);
                drawn.transfer_rate = Some((min_rate * draw_size(rng, 4)) as u64);
            }
        }
        if rng.u8(..4) == 0 {
            drawn.verify_interval = Duration::from_millis(rng.u64(1000..4000));
        }
        drawn.draw_collection_limits(shape, &mut Rng::with_seed(rng.get_seed() ^ 3));
        // A deferred tombstone is lost with the disk that has yet to write it.
        let may_lose_disks = !drawn.defers_resets();
        let needs_transfers = drawn.transfer_rate.is_some();
        drawn.keeps_sessions = rng.u8(..8) == 0;
        if drawn.keeps_sessions {
            // To find an update lost, a request must wait for a round trip of reports.
            drawn.session_timeout += Duration::from_millis(600);
        }
        // Only a store with hash tags uses its redo log.
        drawn.migrates_at = match rng.u8(..3) {
            0 => None,
            1 => Some(0),
            _ => Some(drawn.warm_up + rng.u64(..drawn.fault_duration)),
        };
        Parameters {
            partitions: mix.enables(rng) || drawn.favours_expiry || needs_transfers,
            one_way: mix.enables(rng),
            crashes: mix.enables(rng) || drawn.invalidates_indexes && drawn.slowness == 0,
            pauses: mix.enables(rng),
            skew: mix.enables(rng) && !drawn.favours_expiry,
            full_disks: mix.enables(rng) && rng.bool(),
            lost_disks: (mix.enables(rng) || needs_transfers) && rng.bool() && may_lose_disks,
            old_disks: mix.enables(rng) && rng.bool() && may_lose_disks,
            removals: mix.enables(rng) && rng.bool() && may_lose_disks,
            ..drawn
        }
    }

    /// Lowers the limits that only large or long-lived collections reach.
    fn draw_collection_limits(&mut self, shape: DataShape, rng: &mut Rng) {
        let scale = if shape.is_large { 256 } else { 1 };
        if rng.u8(..3) == 0 {
            // A deleted collection is then hidden first, and removed in steps.
            self.max_deleted_bytes = draw_size(rng, 256) * scale;
            if rng.u8(..4) == 0 {
                self.max_deleted_bytes = 1;
                self.max_reset_bytes = 0;
            }
        }
        if rng.bool() {
            self.max_masks = draw_size(rng, 2);
        }
        if rng.u8(..6) == 0 {
            self.invalidates_indexes = true;
            self.has_redis = true;
            self.max_unindexed_rows = draw_size(rng, 16) - 1;
            self.backfill_bytes = (256 + draw_size(rng, 1024)) * scale.min(16);
        }
    }

    /// The longest time after which a member acts on a peer's silence.
    pub fn longest_timeout(&self) -> Time {
        ms(LEAVING_TIMEOUT.max(self.max_hint_age).as_millis() as u64)
    }

    /// Whether a deletion hides even a small key, which maintenance then removes.
    pub fn hides_deletes(&self) -> bool {
        self.max_deleted_bytes < MAX_DELETED_BYTES
    }

    /// Whether the counters of a deleted map get their tombstones only after the request.
    pub fn defers_resets(&self) -> bool {
        self.max_reset_bytes == 0
    }

    /// The number of nodes.
    pub fn nodes(&self) -> usize {
        self.regions.len() * self.max_members as usize
    }

    /// The nodes of a region, by ordinal.
    pub fn nodes_of(&self, region: usize) -> std::ops::Range<usize> {
        let size = self.max_members as usize;
        region * size..(region + 1) * size
    }

    /// The region of a node.
    pub fn region_of(&self, at: usize) -> usize {
        at / self.max_members as usize
    }

    /// The member that runs on a node.
    pub fn member(&self, at: usize) -> MemberId {
        MemberId {
            region: REGIONS[self.region_of(at)].into(),
            ordinal: at as u32 % self.max_members,
        }
    }

    /// The node on which a member runs.
    pub fn node_of(&self, member: &MemberId) -> usize {
        let region = REGIONS.iter().position(|name| *name == &*member.region);
        let node = region.and_then(|region| self.nodes_of(region).nth(member.ordinal as usize));
        node.unwrap_or_else(|| panic!("{member} never existed"))
    }

    /// The settings of a process.
    pub fn node_config(&self, at: usize, actor: Actor) -> Config {
        Config {
            me: self.member(at),
            replica: ReplicaConfig {
                actor,
                layout: self.layout,
                max_clock_offset_ms: 60_000,
                idempotency_window_ms: 86_400_000,
                min_tombstone_run: self.min_tombstone_run,
                chunk_rows: self.chunk_rows,
                max_deleted_bytes: self.max_deleted_bytes,
                max_reset_bytes: self.max_reset_bytes,
                max_masks: self.max_masks,
                max_unindexed_rows: self.max_unindexed_rows,
                change_log_bytes: self.change_log_bytes,
            },
            request_timeout: self.request_timeout,
            session_timeout: self.session_timeout,
            max_hint_bytes: self.max_hint_bytes,
            max_hint_age: self.max_hint_age,
            batch_bytes: self.batch_bytes,
            maintenance_rows: self.maintenance_rows,
            backfill_bytes: self.backfill_bytes,
            verify_interval: self.verify_interval,
            // The clients check how conditional writes merge.
            requires_single_winner: false,
        }
    }
}

/// Draws limits that a few writes reach.
fn draw_write_back(rng: &mut Rng) -> Limits {
    Limits {
        cache_bytes: 512 * draw_size(rng, 128),
        positions: 2 * draw_size(rng, 32) as u16,
        log_bytes: 128 * draw_size(rng, 256),
        record_bytes: 16 * draw_size(rng, 256),
        min_batch_writes: draw_size(rng, 4),
        idle_ticks: draw_size(rng, 16) as u32 - 1,
    }
}
