//! The parameters of one CommitLog simulation run, drawn from its random seed: the cluster's size, its timeouts, and which faults
//! are enabled. Enabling a random subset of the faults in each run is known as swarm testing.

use fastrand::Rng;

use crate::harness::{DataShape, FaultRates};
use crate::queue::{Time, ms};

/// The parameters of one run: its sizes, timeouts and enabled faults.
#[derive(Clone, Debug)]
pub struct Parameters {
    /// How many brokers there are.
    pub brokers: usize,
    /// How many partitions a topic has.
    pub partitions: i32,
    /// `min.insync.replicas`.
    pub min_isr: i32,
    /// The size of a segment.
    pub segment_bytes: u64,
    /// The broker session timeout.
    pub session_timeout: Time,
    /// The number of producers.
    pub producers: usize,
    /// The number of consumers.
    pub consumers: usize,
    /// How long faults last.
    pub fault_duration: Time,
    /// The mean time between two faults.
    pub fault_interval: Time,
    /// The mean time that a client waits between two requests.
    pub think_time: Time,
    /// The rates of lost, duplicated and delayed messages between brokers.
    pub network: FaultRates,
    /// The same for Raft messages.
    pub raft_network: FaultRates,
    /// Links between brokers are cut.
    pub partitioned: bool,
    /// Links are also cut in one direction only.
    pub one_way: bool,
    /// Processes crash; their disks keep all writes.
    pub crashes: bool,
    /// Machines lose power; unsynced writes are lost or torn.
    pub power_losses: bool,
    /// All or most machines lose power at once.
    pub outages: bool,
    /// One broker misses an outage, or returns from it long after the others.
    pub staggered_outages: bool,
    /// Processes are paused.
    pub pauses: bool,
    /// Disks stall.
    pub slow_disks: bool,
    /// The Raft leader transfers its leadership.
    pub leader_changes: bool,
    /// A broker restarts with an empty disk while all others are healthy.
    pub new_disks: bool,
    /// A power loss also damages a synced log tail.
    pub damaged_tails: bool,
    /// The same on the only leader candidate. The file is repaired later.
    pub damaged_sole_replica: bool,
    /// The topic is compacted.
    pub compacts: bool,
    /// Leaders crash while an ISR expansion is in flight.
    pub delayed_isr_expansions: bool,
    /// The topic acknowledges without fsync. Only one machine ever loses power then, so no acknowledged record is lost.
    pub is_unflushed: bool,
    /// Each process starts with a clock that is ahead by up to two hours.
    pub clock_skew: bool,
    /// Transactional clients run beside the others.
    pub transactions: bool,
    /// An `acks=1` producer runs beside the others, and deletes records.
    pub bulk_client: bool,
    /// Volumes run full.
    pub full_volumes: bool,
    /// Consumers form a group, and a topic is deleted again and again.
    pub group_clients: bool,
    /// The members of the classic group restart.
    pub member_restarts: bool,
    /// Set if offsets expire within a run.
    pub offsets_retention: Option<Time>,
    /// Retention deletes the records of transactions as early as it may.
    pub expires_transactions: bool,
    /// When the latest feature level is enabled.
    pub upgrade_at: Time,
    /// An administrator scales the cluster, changes topics and restarts brokers.
    pub administration: bool,
}

impl Parameters {
    /// The number of Raft voters, which are the first brokers.
    pub fn voters(&self) -> usize {
        match self.brokers {
            ..3 => 1,
            3..5 => 3,
            _ => 5,
        }
    }

    /// Whether a single replica may lose records that it has acknowledged.
    pub fn may_lose_acknowledged_data(&self) -> bool {
        self.new_disks || self.damaged_tails || self.damaged_sole_replica || self.is_unflushed
    }

    /// Draws random parameters.
    pub fn draw(shape: DataShape, rng: &mut Rng) -> Self {
        let brokers = [1, 2, 3, 3, 3, 4, 5][rng.usize(..7)];
        let new_disks = brokers > 2 && rng.u8(..4) == 0;
        let mut some = || rng.bool();
        let (crashes, power_losses, leader_changes) = (some(), some(), some());
        // While a disk is replaced, no other broker may be fenced or removed from an ISR by a delayed request.
        let mut more = || !new_disks && some();
        let (partitioned, one_way, pauses) = (more(), more(), more());
        let (slow_disks, outages) = (more(), more() && more());
        let (loss, delay) = if new_disks { (0, 0) } else { (10, 30) };
        let network = FaultRates::draw(rng, loss, 60, delay);
        let raft_network = FaultRates::draw(rng, loss, 60, delay);
        let variant = rng.u8(..12);
        let damaged_tails = brokers > 2 && !new_disks && variant < 4;
        let compacts = variant.is_multiple_of(4);
        let delayed_isr_expansions = brokers > 2 && !new_disks && (5..8).contains(&variant);
        let waits = new_disks || damaged_tails;
        let full_volumes = slow_disks && !waits && rng.bool();
        let (partitions, min_isr) = (rng.i32(1..=3), rng.i32(1..=2));
        let is_unflushed = brokers > 2 && !new_disks && min_isr == 2 && variant >= 10;
        let transactions = rng.bool();
        let mut parameters = Parameters {
            brokers,
            partitions,
            min_isr,
            segment_bytes: rng.u64(200..3000),
            session_timeout: ms(400),
            producers: rng.usize(1..=3),
            consumers: rng.usize(1..=2),
            fault_duration: ms(rng.u64(1500..5000)) * if waits { 2 } else { 1 },
            fault_interval: ms(rng.u64(60..600)) * if waits { 3 } else { 1 },
            think_time: ms(rng.u64(1..12)),
            network,
            partitioned,
            one_way,
            crashes: crashes || delayed_isr_expansions,
            power_losses: power_losses || is_unflushed,
            outages: outages && !is_unflushed,
            staggered_outages: !waits && !is_unflushed && rng.bool(),
            pauses,
            slow_disks,
            leader_changes,
            raft_network,
            new_disks,
            damaged_tails,
            damaged_sole_replica: !new_disks && (8..10).contains(&variant),
            compacts,
            delayed_isr_expansions,
            is_unflushed,
            clock_skew: rng.bool(),
            transactions,
            bulk_client: shape.is_large || rng.u8(..4) == 0,
            full_volumes,
            // A coordinator on a full volume continues without storing its groups.
            group_clients: !full_volumes && rng.u8(..3) == 0,
            member_restarts: rng.u8(..4) > 0,
            offsets_retention: (!transactions && rng.bool()).then(|| ms(rng.u64(300..1000))),
            expires_transactions: transactions && rng.u8(..5) == 0,
            upgrade_at: if rng.u8(..5) == 0 {
                ms(rng.u64(700..2200))
            } else {
                0
            },
            // A draw from `rng` itself would change every seed in `planted.txt`.
            administration: rng.clone().fork().u8(..3) == 0,
        };
        parameters.bulk_client |= parameters.administration;
        // A follower copies one segment per round trip, which must be much faster than the producers write.
        parameters.segment_bytes = parameters
            .segment_bytes
            .max(1200 * ms(1) / parameters.think_time);
        parameters
    }
}
