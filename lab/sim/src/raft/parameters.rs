//! The parameters of one Raft simulation run, drawn from its random seed: sizes, timeouts, limits and enabled faults. Each run
//! disables a random subset of the faults, so that they do not mask each other. This is known as swarm testing (Groce and others,
//! 2012).

use std::time::Duration;

use fastrand::Rng;

use crate::harness::{DataShape, FaultRates};
use crate::queue::{Time, ms};

/// The election timeout, in milliseconds.
pub const ELECTION_MS: u64 = 150;
/// The stall threshold, in milliseconds.
pub const STALL_MS: u64 = 300;
/// Every clock is slower than this, in thousandths of true time.
pub const MAX_CLOCK_SPEED: u64 = 1070;
/// The maximum group size.
pub const MAX_MEMBERS: usize = 7;

/// Initial group sizes. Small groups are cheaper, and most faults need no more.
const MEMBERS: [usize; 12] = [1, 2, 3, 3, 3, 3, 4, 4, 5, 5, 6, 7];

/// The parameters of one run: its sizes, timeouts and enabled faults.
#[derive(Clone, Debug)]
pub struct Parameters {
    /// How many members the group has at first.
    pub members: usize,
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
}

impl Parameters {
    /// Draws random parameters.
    pub fn draw(shape: DataShape, rng: &mut Rng) -> Self {
        let power_losses = rng.bool();
        let scale = if shape.is_large { 8 } else { 1 };
        let partial_partition = rng.u8(..8) == 0;
        let faults_for = ms(rng.u64(1200..2600));
        Parameters {
            members: MEMBERS[rng.usize(..MEMBERS.len())],
            clients: rng.usize(2..=4),
            faults_for: if partial_partition {
                faults_for / 2
            } else {
                faults_for
            },
            fault_interval: ms(rng.u64(35..175)),
            think_time: ms(rng.u64(2..25)),
            network: FaultRates::draw(rng, 100, 100, 60),
            partitions: rng.bool(),
            one_way: rng.bool(),
            partial_partition,
            crashes: rng.u8(..3) > 0,
            power_losses,
            outages: rng.u8(..3) == 0,
            pauses: rng.bool(),
            slow_disks: rng.bool(),
            frozen_disks: rng.u8(..3) == 0,
            failing_syncs: rng.u8(..3) == 0,
            damage: rng.bool(),
            membership: rng.bool(),
            overlapping_changes: rng.u8(..3) == 0,
            transfers: rng.bool(),
            full_disks: rng.u8(..4) == 0,
            skew: rng.bool(),
            short_sessions: rng.u8(..3) == 0,
            gray_failure: GrayFailure::draw(rng),
            keep_entries: rng.u64(1..20),
            compact_after_entries: rng.u64(5..60) * scale,
            compact_after_bytes: if rng.u8(..4) == 0 { 512 } else { 1 << 20 },
            slow_installs: rng.u8(..4) == 0,
            // Keep requests pending on a member throughout a long partition.
            request_timeout_ms: if partial_partition { 4000 } else { 600 },
            even_values: rng.bool(),
            pending_bytes: (scale as usize) << rng.u32(8..16),
            segment_bytes: 1 << rng.u32(10..15),
            chunk_bytes: rng.usize(16..400) * scale as usize,
            write_bursts: shape.is_large,
        }
    }

    /// Sets the timeouts and limits of a node's member.
    pub fn configure(&self, slot: usize, config: &mut quorate_multi_raft_core::Config) {
        *config = quorate_multi_raft_core::Config {
            election_timeout: Duration::from_millis(ELECTION_MS),
            lag_bound_entries: 20,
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
    /// Draws a gray failure for half of the seeds.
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
        rng.bool().then_some(GrayFailure { disk, everywhere })
    }
}
