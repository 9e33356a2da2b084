//! The parameters of one CommitLog simulation run, drawn from its random seed: the cluster's size, its timeouts, and which faults
//! are enabled. Enabling a random subset of the faults in each run is known as swarm testing.

use fastrand::Rng;
use quorate_commit_log_core::Tuning;

use crate::harness::{DataShape, FaultMix, FaultRates, draw_run_length, draw_size};
use crate::queue::{Time, ms};

/// The longest of the fixed timeouts that only few seeds outlast: that of a transaction's
/// verification. The others are those of controller requests, relayed requests and offset commits.
const LONGEST_FIXED_TIMEOUT: Time = ms(15_000);
/// The session timeout of the group members that restart. The clients' other timeouts are shorter.
pub const MEMBER_SESSION_TIMEOUT: Time = ms(600);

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
    /// Processes are paused for longer than [`Self::longest_timeout`].
    pub long_pauses: bool,
    /// Those pauses also outlast the brokers' fixed timeouts, which makes a run much longer.
    pub outlasts_fixed_timeouts: bool,
    /// Disks stall.
    pub slow_disks: bool,
    /// The Raft leader transfers its leadership.
    pub leader_changes: bool,
    /// A broker restarts with an empty disk while all others are healthy.
    pub new_disks: bool,
    /// A broker restarts on a volume snapshot or without some files while all others are healthy.
    pub stale_disks: bool,
    /// A broker loses its disk while other faults continue.
    pub loses_volume: bool,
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
    /// That producer deletes nothing, and writes new keys and tombstones instead. On a slow link,
    /// a copy of its log then takes longer than the time between two compactions.
    pub long_copies: bool,
    /// Volumes run full.
    pub full_volumes: bool,
    /// Consumers form a group, and a topic is deleted again and again.
    pub group: Option<GroupProtocol>,
    /// The members of the classic group restart.
    pub member_restarts: bool,
    /// Set if offsets expire within a run.
    pub offsets_retention: Option<Time>,
    /// Retention deletes the records of transactions as early as it may.
    pub expires_transactions: bool,
    /// Set if it does so by `retention.bytes`, and not by age.
    pub retention_bytes: Option<u64>,
    /// An administrator aborts open transactions with `WriteTxnMarkers`.
    pub aborts_transactions: bool,
    /// An administrator deletes a group and its offsets.
    pub deletes_offsets: bool,
    /// When the newest feature level is enabled. Until then the cluster is one lower.
    pub upgrade_at: Time,
    /// An administrator scales the cluster, changes topics and restarts brokers.
    pub administration: bool,
    /// An administrator changes stored SCRAM users.
    pub stored_users: bool,
    /// The clients' topic has a declared replication factor, which changes.
    pub declares_factor: bool,
    /// The record bytes that a link carries per second, if that is limited.
    pub transfer_rate: Option<u64>,
    /// A client without a group membership commits offsets.
    pub commits_offsets: bool,
    pub backups: bool,
    /// Faults begin while the topics are being created.
    pub early_faults: bool,
    /// The run lasts until the preferred leaders have returned, which takes long.
    pub awaits_preferred_leaders: bool,
    /// If it is not 0, nothing fails, but every message and sync takes up to this much longer.
    pub slowness: Time,
    pub max_replica_lag: Time,
    pub max_fetch_bytes: usize,
    pub delete_retention: Time,
    pub transaction_timeout: Time,
    pub tuning: Tuning,
    pub small_raft_limits: bool,
}

/// The protocol of a consumer group's members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupProtocol {
    Classic,
    Consumer,
    /// Each member draws one of the two when it starts.
    Mixed,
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

    /// The longest timeout of the brokers and their clients.
    pub fn longest_timeout(&self) -> Time {
        let timeouts = [
            self.session_timeout,
            self.max_replica_lag,
            self.transaction_timeout,
            self.offsets_retention.unwrap_or(0),
            self.delete_retention,
            ms(self.tuning.resend_interval as u64),
            MEMBER_SESSION_TIMEOUT,
            LONGEST_FIXED_TIMEOUT * Time::from(self.outlasts_fixed_timeouts),
        ];
        timeouts.into_iter().fold(0, Time::max)
    }

    /// Whether faults cost a replica acknowledged records.
    pub fn damages_replicas(&self) -> bool {
        self.new_disks || self.stale_disks || self.loses_volume || self.damaged_tails
    }

    /// The size of a replica fetch response. Heartbeats wait behind it, so on a slow link it must
    /// take only a part of the session timeout.
    pub fn max_response_bytes(&self) -> usize {
        self.transfer_rate
            .map_or(Tuning::default().max_response_bytes, |rate| {
                (rate * self.session_timeout / ms(1000) / 10) as usize
            })
    }

    /// About how many bytes the clients write per second, at most.
    fn write_rate(&self, shape: DataShape) -> u64 {
        let producers = self.producers as u64 * 130 * ms(1000) / self.think_time;
        let bulk = if shape.is_large || self.long_copies {
            30_000
        } else {
            5000
        };
        let others = u64::from(self.transactions) * 15_000 + 5000;
        producers + u64::from(self.bulk_client) * bulk + others
    }

    /// Draws random parameters.
    pub fn draw(shape: DataShape, rng: &mut Rng) -> Self {
        let brokers = [1, 2, 3, 3, 3, 3, 3, 4, 4, 5][rng.usize(..10)];
        let is_slow = rng.u8(..16) == 0;
        let mix = if is_slow {
            FaultMix::NONE
        } else {
            FaultMix::draw(rng)
        };
        // No two of these faults are survivable together.
        let variant = if is_slow { u8::MAX } else { rng.u8(..14) };
        let new_disks = brokers > 2 && variant < 2;
        let damaged_tails = brokers > 2 && variant == 2;
        let is_unflushed = brokers > 2 && variant == 3;
        let delayed_isr_expansions = brokers > 2 && (4..7).contains(&variant);
        let stale_disks = brokers > 2 && variant == 8;
        let loses_volume = brokers > 2 && variant == 9;
        let waits = new_disks || stale_disks || damaged_tails;
        // While a disk is replaced, no other broker may be fenced or removed from an ISR.
        let is_calm = new_disks || stale_disks || is_slow;
        let delays = if is_calm { FaultMix::NONE } else { mix };
        let (loss, delay) = if is_calm { (0, 0) } else { (10, 30) };
        let duplicate = if is_slow { 0 } else { 60 };
        let partitioned = delays.enables(rng);
        let power_losses = mix.enables(rng) || is_unflushed;
        let needs_crashes = delayed_isr_expansions || !(partitioned || power_losses);

        // Most seeds have one workload beside the producers and consumers.
        let focus = rng.u8(..10);
        // KIP-447 needs transactions beside a group.
        let one_in = if (3..5).contains(&focus) { 3 } else { 20 };
        let transactions = focus < 3 || rng.u8(..one_in) == 0;
        let group = match focus {
            3 => Some(GroupProtocol::Classic),
            4 if rng.bool() => Some(GroupProtocol::Classic),
            4 => Some(GroupProtocol::Consumer),
            5 => Some(GroupProtocol::Mixed),
            _ => None,
        };
        let administration =
            !is_slow && (focus == 6 || rng.u8(..if brokers > 3 { 3 } else { 8 }) == 0);
        let think_time = ms(if focus < 6 {
            rng.u64(25..80)
        } else {
            rng.u64(6..40)
        });
        // A follower copies one segment per round trip, and must be much faster than the producers.
        let min_segment_bytes = if is_slow {
            8000
        } else {
            2400 * ms(1) / think_time
        };
        let pauses = delays.enables(rng);
        let upgrades = rng.u8(..5) == 0;
        let stored_users = rng.u8(..7) == 0;
        let declares_factor = brokers > 1 && !is_slow && rng.u8(..7) == 0;
        // A snapshot is restored only after the cluster has settled again.
        let settle_time = if stale_disks { ms(1000) } else { 0 };
        let mut parameters = Parameters {
            brokers,
            partitions: rng.i32(1..=3) + i32::from(group.is_some()),
            min_isr: if is_unflushed || loses_volume {
                2
            } else {
                rng.i32(1..=2)
            },
            segment_bytes: min_segment_bytes.max(128 * draw_size(rng, 32) as u64),
            session_timeout: ms(if is_calm { 400 } else { rng.u64(150..=400) }),
            producers: rng.usize(1..=3),

            fault_duration: draw_run_length(rng, ms(1000)) + settle_time,
            fault_interval: ms(rng.u64(60..400)),
            think_time,
            network: FaultRates::draw(rng, loss, duplicate, delay),
            raft_network: FaultRates::draw(rng, loss, duplicate, delay),
            partitioned,
            one_way: delays.enables(rng),
            crashes: mix.enables(rng) || needs_crashes && !is_slow,
            power_losses,
            outages: !is_unflushed && delays.enables(rng) && rng.bool(),
            staggered_outages: !waits && !is_unflushed && mix.enables(rng) && rng.bool(),
            pauses,
            long_pauses: pauses && rng.bool(),
            outlasts_fixed_timeouts: rng.u8(..40) == 0,
            slow_disks: delays.enables(rng),
            leader_changes: mix.enables(rng),
            new_disks,
            stale_disks,
            loses_volume,
            damaged_tails,
            damaged_sole_replica: variant == 7 || brokers <= 2 && variant < 4,
            compacts: focus == 9 || rng.u8(..4) == 0,
            delayed_isr_expansions,
            is_unflushed,
            clock_skew: rng.u8(..3) == 0,
            transactions,
            bulk_client: shape.is_large || administration || focus == 7,
            long_copies: false,
            // A coordinator on a full volume continues without storing its groups.
            full_volumes: !waits && !loses_volume && group.is_none() && mix.enables(rng),
            group,
            member_restarts: rng.u8(..4) > 0,
            offsets_retention: (!transactions && rng.bool()).then(|| ms(rng.u64(100..500))),
            expires_transactions: transactions && rng.u8(..5) == 0,
            retention_bytes: None,
            aborts_transactions: false,
            deletes_offsets: false,
            upgrade_at: if upgrades { ms(rng.u64(500..1200)) } else { 0 },
            administration,
            stored_users,
            declares_factor,
            transfer_rate: None,
            // This client also creates the offsets topic.
            commits_offsets: group.is_some() || focus == 8,
            backups: focus == 0 || rng.u8(..12) == 0,
            early_faults: !waits && !is_unflushed && rng.u8(..4) == 0,
            awaits_preferred_leaders: rng.u8(..8) == 0,
            slowness: if is_slow { ms(rng.u64(5..=15)) } else { 0 },
            max_replica_lag: ms(if is_calm { 500 } else { rng.u64(40..=300) }),
            max_fetch_bytes: if rng.u8(..4) == 0 {
                draw_size(rng, 512)
            } else {
                2000
            },
            delete_retention: ms(draw_size(rng, 256) as u64),
            transaction_timeout: ms(if is_slow { 1500 } else { rng.u64(120..500) }),
            tuning: if is_calm {
                Tuning::default()
            } else {
                draw_tuning(rng)
            },
            small_raft_limits: !is_calm && rng.bool(),
        };
        if !is_calm && brokers > 2 && focus == 7 && rng.bool() {
            parameters.long_copies = true;
            parameters.compacts = true;
            // A follower that fetches less often does not keep tombstones from expiring.
            parameters.max_replica_lag = ms(300);
        }
        if parameters.long_copies || !is_calm && rng.u8(..if loses_volume { 2 } else { 6 }) == 0 {
            parameters.transfer_rate = Some(parameters.write_rate(shape) * rng.u64(2..=4));
            let max = parameters.max_response_bytes();
            let tuning = &mut parameters.tuning;
            tuning.max_response_bytes = tuning.max_response_bytes.min(max);
            tuning.max_partition_bytes = tuning.max_partition_bytes.min(max);
        }
        if parameters.expires_transactions && rng.bool() {
            parameters.retention_bytes = Some(draw_size(rng, 2048) as u64);
        }
        parameters.aborts_transactions = transactions && rng.u8(..4) == 0;
        parameters.deletes_offsets = parameters.commits_offsets && rng.u8(..3) == 0;
        parameters
    }
}

fn draw_tuning(rng: &mut Rng) -> Tuning {
    let shipped = Tuning::default();
    let resend_interval = rng.i64(100..600);
    let controller_rng = &mut Rng::with_seed(!rng.get_seed());
    let max_batch_commands = if controller_rng.u8(..4) == 0 {
        draw_size(controller_rng, 4)
    } else {
        shipped.max_batch_commands
    };
    let summary_interval_bytes = if controller_rng.bool() {
        draw_size(controller_rng, 1024) as u64
    } else {
        shipped.summary_interval_bytes
    };
    let mut size = |max: usize, shipped: usize| {
        if rng.bool() {
            draw_size(rng, max)
        } else {
            shipped
        }
    };
    Tuning {
        max_response_bytes: size(1024, shipped.max_response_bytes),
        max_partition_bytes: size(1024, shipped.max_partition_bytes),
        resend_interval,
        max_logs_created_per_tick: size(8, shipped.max_logs_created_per_tick),
        replay_chunk_bytes: size(1024, shipped.replay_chunk_bytes),
        max_offset_map_bytes: size(2048, shipped.max_offset_map_bytes),
        max_batch_commands,
        summary_interval_bytes,
        ..shipped
    }
}
