//! The parameters of one Raft simulation run, drawn from its random seed: sizes, timeouts, limits and enabled faults. Each run
//! disables a random subset of the faults, so that they do not mask each other. This is known as swarm testing (Groce and others,
//! 2012).

use std::time::Duration;

use fastrand::Rng;

use crate::harness::{
    DataShape, FaultMix, FaultRates, SnapshotDamage, draw_apply_limit, draw_raft_limits,
    draw_run_length, draw_size, side_rng,
};
use crate::queue::{Time, ms};

/// The election timeout, in milliseconds.
pub const ELECTION_MS: u64 = 150;
/// The stall threshold, in milliseconds.
pub const STALL_MS: u64 = 300;
/// How long a leader holds its log for a follower without progress, in milliseconds. Only the request
/// timeout and the lifetime of most sessions can be longer.
pub const CATCH_UP_MS: u64 = 2000;
/// Every clock is slower than this, in thousandths of true time.
pub const MAX_CLOCK_SPEED: u64 = 1070;
/// The maximum group size.
pub const MAX_MEMBERS: usize = 7;

/// Initial group sizes. Small groups are cheaper, and most faults need no more.
const MEMBERS: [usize; 16] = [1, 2, 2, 3, 3, 3, 3, 3, 3, 3, 3, 4, 4, 5, 5, 7];

/// The parameters of one run: its sizes, timeouts and enabled faults.
#[derive(Clone, Debug)]
pub struct Parameters {
    /// How many members the group has at first.
    pub members: usize,
    /// How many nodes can become members.
    pub nodes: usize,
    /// How many clients there are.
    pub clients: usize,
    /// How long faults last.
    pub faults_for: Time,
    /// The mean time between two faults.
    pub fault_interval: Time,
    /// The mean time that a client waits between two requests.
    pub think_time: Time,
    /// Message fault rates.
    pub network: FaultRates,
    /// The network is partitioned.
    pub partitions: bool,
    /// Links are also cut in one direction only.
    pub one_way: bool,
    /// A long partial partition follows the other faults.
    pub partial_partition: bool,
    /// Processes die and start again.
    pub crashes: bool,
    /// Machines lose power too, so unsynced data is lost or torn.
    pub power_losses: bool,
    /// All members die at once.
    pub outages: bool,
    /// Processes are paused without noticing.
    pub pauses: bool,
    /// Processes are also paused for longer than every timeout.
    pub long_pauses: bool,
    /// Syncs are slow now and then.
    pub slow_disks: bool,
    /// Disks stall temporarily.
    pub frozen_disks: bool,
    /// Syncs fail now and then.
    pub failing_syncs: bool,
    /// Bits of durable files flip, whole disks are lost: one member at a time.
    pub damage: bool,
    /// The wanted members change.
    pub membership: bool,
    /// The administrator requests a change before the last one has finished. The leader must refuse.
    pub overlapping_changes: bool,
    /// Leadership transfers are requested.
    pub transfers: bool,
    /// Disks run full.
    pub full_disks: bool,
    /// Members' clocks run at different speeds, and jump.
    pub skew: bool,
    /// Sessions have short lifetimes, so that they expire.
    pub short_sessions: bool,
    /// The gray failure that follows the other faults.
    pub gray_failure: Option<GrayFailure>,
    /// Applied entries that stay in the log: few make snapshots frequent.
    pub keep_entries: u64,
    /// The log is compacted after this many entries.
    pub compact_after_entries: u64,
    /// The log is compacted after this many bytes. A snapshot in flight holds back at most a few times as many.
    pub compact_after_bytes: u64,
    /// Installing a snapshot takes longer than an election.
    pub slow_installs: bool,
    /// Snapshots are slow for the whole run, and volumes are lost.
    pub slow_snapshots: Option<SlowSnapshots>,
    /// How the group recovers from a loss of data at the end of the run, if it has one.
    pub rebuild: Option<RebuildMethod>,
    /// How long a proposal may wait for its batch. RaftCluster has 4 ms, and the other kinds 0.
    pub batch_delay: Time,
    /// A member's request timeout in milliseconds.
    pub request_timeout_ms: u64,
    /// Writes are of one length, so that frames of the log are too.
    pub even_values: bool,
    /// The limit on pending command bytes and on a follower's apply backlog.
    pub pending_bytes: usize,
    /// WAL segment size in bytes.
    pub segment_bytes: u64,
    /// Snapshot chunk size in bytes.
    pub chunk_bytes: usize,
    /// Leaders get bursts of writes, which make the state large and diverged logs long.
    pub write_bursts: bool,
    /// What is slow for the whole run.
    pub slowness: Option<Slowness>,
    /// How many entries a member may lack and still count as caught up.
    pub lag_bound: u64,
    /// Each process draws its own batch sizes, windows and queue lengths.
    pub has_small_limits: bool,
    /// Applying stops for a write, or ends its task, after this many bytes.
    pub max_apply_bytes: Option<usize>,
    /// Where bits of snapshots flip.
    pub snapshot_damage: Option<SnapshotDamage>,
}

/// A delay under which the group must still make progress.
#[derive(Clone, Copy, Debug)]
pub enum Slowness {
    /// Of every message and sync.
    Everything(Time),
    /// Of every sync, by up to an election timeout.
    Syncs(Time),
}

/// How slow snapshots are.
#[derive(Clone, Copy, Debug)]
pub struct SlowSnapshots {
    /// The longest time that writing a file takes.
    pub max_write: Time,
    /// The transfer rate of each link.
    pub bytes_per_second: u64,
}

/// How a group continues after a loss of committed entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RebuildMethod {
    /// The survivors become the only voters.
    ForceQuorum,
    /// A sole member cuts its log at the damage. It replaces `ForceQuorum` in a group of one.
    CutLog,
    /// A survivor's data starts a new cluster.
    Import,
}

impl Parameters {
    /// Draws random parameters.
    pub fn draw(shape: DataShape, rng: &mut Rng) -> Self {
        let side = &mut side_rng(rng);
        let mix = FaultMix::draw(rng);
        let scale = if shape.is_large { 8 } else { 1 };
        let profile = rng.u8(..24);
        let slowness = match profile {
            0 | 1 => Some(Slowness::Everything(ms(rng.u64(5..=25)))),
            2 => Some(Slowness::Syncs(ms(rng.u64(30..=ELECTION_MS)))),
            _ => None,
        };
        // The time limits of partial partitions and gray failures assume that nothing else is slow.
        let partial_partition = slowness.is_none() && rng.u8(..24) == 0;
        let members = MEMBERS[rng.usize(..MEMBERS.len())];
        let membership = mix.enables(rng);
        let has_message_faults = rng.bool();
        let mut parameters = Parameters {
            members,
            nodes: (members + 2 * usize::from(membership)).min(MAX_MEMBERS),
            clients: rng.usize(2..=3),
            faults_for: draw_run_length(rng, ms(450)),
            fault_interval: ms(rng.u64(20..90)),
            think_time: ms(rng.u64(5..70)),
            network: if has_message_faults {
                FaultRates::draw(rng, 100, 100, 100)
            } else {
                FaultRates::default()
            },
            partitions: mix.enables(rng),
            one_way: mix.enables(rng),
            partial_partition,
            crashes: mix.enables(rng),
            power_losses: rng.u8(..4) > 0,
            outages: mix.enables(rng) && rng.bool(),
            pauses: mix.enables(rng),
            long_pauses: rng.u8(..40) == 0,
            slow_disks: mix.enables(rng),
            frozen_disks: mix.enables(rng),
            failing_syncs: mix.enables(rng),
            damage: mix.enables(rng),
            membership,
            overlapping_changes: rng.bool(),
            transfers: rng.bool(),
            full_disks: rng.u8(..4) == 0,
            skew: mix.enables(rng),
            // A session that is shorter than a commit expires before its first write.
            short_sessions: rng.u8(..3) == 0 && slowness.is_none(),
            gray_failure: GrayFailure::draw(rng).filter(|_| slowness.is_none()),
            keep_entries: draw_size(rng, 15) as u64,
            compact_after_entries: draw_size(rng, 127) as u64 * scale,
            compact_after_bytes: if rng.u8(..4) == 0 { 512 } else { 1 << 20 },
            slow_installs: rng.u8(..6) == 0,
            slow_snapshots: None,
            rebuild: match rng.u8(..if members == 1 { 4 } else { 32 }) {
                0 => Some(RebuildMethod::Import),
                1..=3 => Some(RebuildMethod::ForceQuorum),
                _ => None,
            },
            batch_delay: if rng.bool() { ms(4) } else { 0 },
            request_timeout_ms: match slowness {
                None if !partial_partition => rng.u64(100..800),
                // Keep requests pending on a member throughout a long partition or a slow commit.
                _ => 4000,
            },
            even_values: rng.bool(),
            pending_bytes: (scale as usize) << rng.u32(8..16),
            segment_bytes: 1 << rng.u32(9..14),
            chunk_bytes: 64 * draw_size(rng, 31) * scale as usize,
            write_bursts: shape.is_large || mix.enables(rng),
            slowness,
            lag_bound: draw_size(rng, 31) as u64,
            has_small_limits: true,
            max_apply_bytes: draw_apply_limit(side),
            snapshot_damage: match side.u8(..6) {
                0 => Some(SnapshotDamage::InTransit),
                1 => Some(SnapshotDamage::OnDisk),
                _ => None,
            },
        };
        if profile >= 21 {
            parameters.favor_snapshots();
        } else if profile == 3 {
            parameters.slow_down_snapshots(scale, rng);
        }
        parameters
    }

    /// In a short run, a member rarely falls behind the log and returns while the faults last.
    fn favor_snapshots(&mut self) {
        self.crashes = true;
        self.partitions = true;
        self.faults_for = ms(1200);
        self.fault_interval = ms(120);
        self.think_time = ms(15);
        self.keep_entries = 0;
        self.compact_after_entries = 2;
        self.request_timeout_ms = 4000;
    }

    /// Makes the log be compacted many times while one snapshot is written and sent.
    fn slow_down_snapshots(&mut self, scale: u64, rng: &mut Rng) {
        self.slow_snapshots = Some(SlowSnapshots {
            max_write: ms(rng.u64(100..500)),
            bytes_per_second: rng.u64(2000..10_000) * scale,
        });
        self.think_time = ms(20);
        self.keep_entries = 0;
        self.compact_after_entries = rng.u64(2..8);
        self.partial_partition = false;
        self.gray_failure = None;
    }

    /// Sets the timeouts and limits of a node's member.
    pub fn configure(&self, slot: usize, config: &mut quorate_multi_raft_core::Config) {
        // The seed's own limits replace some of these.
        if self.has_small_limits {
            draw_raft_limits(config);
        }
        *config = quorate_multi_raft_core::Config {
            election_timeout: Duration::from_millis(ELECTION_MS),
            lag_bound_entries: self.lag_bound,
            request_timeout: Duration::from_millis(self.request_timeout_ms),
            max_sessions: 12,
            max_pending_bytes: self.pending_bytes,
            compact_after_entries: self.compact_after_entries,
            compact_after_bytes: self.compact_after_bytes,
            // Vary the retention, so that the next leader's log may reach further back.
            keep_entries: self.keep_entries * if slot % 2 == 1 { 10 } else { 1 },
            chunk_bytes: self.chunk_bytes,
            segment_bytes: self.segment_bytes,
            stall_threshold: Duration::from_millis(STALL_MS),
            slow_threshold: Duration::from_millis(600),
            min_transfer_interval: Duration::from_millis(1000),
            ..config.clone()
        };
        if self.has_small_limits {
            config.catch_up_timeout = Duration::from_millis(CATCH_UP_MS);
            config.max_sample_age = Duration::from_millis(CATCH_UP_MS);
            let rng = &mut Rng::with_seed(config.seed);
            config.max_sessions = draw_size(rng, 256) as u64;
            config.max_pending_requests = draw_size(rng, 4096);
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskFault {
    /// No I/O completes.
    Hang,
    /// WAL writes complete, but state I/O stalls.
    StateHang,
    /// Free space is below the reserve.
    Full,
    /// I/O takes many times longer than usual.
    Slow,
}

/// The gray failure of a seed.
#[derive(Clone, Copy, Debug)]
pub struct GrayFailure {
    pub(super) disk: DiskFault,
    /// Affects every member's disk, not only the leader's.
    pub(super) everywhere: bool,
}

impl GrayFailure {
    /// Draws a gray failure for one seed in eight.
    pub fn draw(rng: &mut Rng) -> Option<Self> {
        let disks = [
            DiskFault::Hang,
            DiskFault::StateHang,
            DiskFault::Full,
            DiskFault::Slow,
        ];
        let disk = disks[rng.usize(..disks.len())];
        // Measured latencies vary too much in so short a run for all disks to look equally slow.
        let everywhere = rng.u8(..4) == 0 && disk != DiskFault::Slow;
        (rng.u8(..8) == 0).then_some(GrayFailure { disk, everywhere })
    }
}
