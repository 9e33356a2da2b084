//! The parameters of a seed. Timeouts are about a fifth of those in production.

use std::time::Duration;

use fastrand::Rng;
use quorate_kv_store_core::eventual::EventualConfig;
use quorate_kv_store_core::{node, placement, transaction};
use quorate_kv_store_dynamodb::Timing;
use quorate_raft::MemberAddress;

use super::dynamodb::workload::Settings;
use super::machine::LimitedMachine;
use crate::harness::{draw_apply_limit, draw_size, side_rng};
use crate::queue::{Time, micros, ms};

pub(super) const MAX_REPLICATION_FACTOR: usize = 5;
/// Longer than any run.
const NEVER: Duration = Duration::from_secs(86_400);
/// No run lasts this long. With an hour of clock skew, tombstones and backups live longer.
const UNREACHABLE: Duration = Duration::from_secs(3600);

#[derive(Clone, Debug)]
pub(super) struct Parameters {
    pub replication_factor: usize,
    /// The initial and the largest number of members.
    pub members: usize,
    pub max_members: usize,
    pub zones: usize,
    pub clients: usize,
    pub max_think_time: Time,
    /// Without failures there are only planned changes, and every request must succeed.
    pub has_failures: bool,
    pub has_backups: bool,
    pub has_strong_requests: bool,
    pub dynamodb: Option<Settings>,
    /// The size of the backup, in a run that begins with a restore.
    pub restored_keys: Option<usize>,
    /// Whether small ranges split by load and merge again while the faults last.
    pub has_frequent_merges: bool,
    /// Whether each process draws its own queue sizes and retry intervals.
    pub has_small_limits: bool,
    /// Convergence takes longer than the faults, and the safety checks do not need it.
    pub awaits_convergence: bool,
    /// The delay of every link and disk, in a seed where nothing fails.
    pub slowness: Time,
    /// The bytes of snapshots that a link carries per second, if that is limited.
    pub transfer_rate: Option<u64>,
    /// The step of two-phase commit after which coordinators die.
    pub fatal_step: Option<&'static str>,
    pub max_skew: Time,
    /// Added to every Raft command and read. The node then has its production timeouts.
    pub commit_delay: Option<Time>,
    pub request_timeout: Duration,
    pub transaction_timeout: Duration,
    /// Long intervals keep eventual writes pending across splits, merges and moves.
    pub fold_interval: Duration,
    pub hint_lifetime: Duration,
    pub tombstone_lifetime: Duration,
    pub batch_bytes: usize,
    pub max_log_bytes: u64,
    pub max_apply_bytes: Option<usize>,
    pub machine: LimitedMachine,
    pub placement: placement::Config,
}

/// The steps of two-phase commit, as coverage counters.
pub(super) const COMMIT_STEPS: [&str; 4] = [
    "coordinators killed after the first prepare",
    "coordinators killed after a later prepare",
    "coordinators killed after the decision",
    "coordinators killed after a resolve",
];

fn one_of<T: Copy, const N: usize>(rng: &mut Rng, choices: [T; N]) -> T {
    choices[rng.usize(..N)]
}

impl Parameters {
    /// The basis of random seeds, plans and tests.
    pub fn draw(rng: &mut Rng) -> Self {
        let millis = Duration::from_millis;
        let replication_factor = one_of(rng, [1, 3, 3, 3, 3, 3, 3, 3, 3, MAX_REPLICATION_FACTOR]);
        let max_members = replication_factor.max(3) + rng.usize(..=2);
        let has_failures = rng.u8(..6) > 0;
        let max_skew = ms(one_of(rng, [0, 0, 200, 3_600_000]));
        let request_timeout = millis(if has_failures {
            one_of(rng, [250, 600])
        } else {
            2000
        });
        let split_bytes = one_of(rng, [400, 1000, 2500]);
        Self {
            replication_factor,
            members: rng.usize(replication_factor.max(3)..=max_members),
            max_members,
            zones: rng.usize(1..=3),
            clients: rng.usize(3..=8),
            max_think_time: ms(one_of(rng, [15, 60])),
            has_failures,
            has_backups: rng.bool(),
            has_strong_requests: true,
            dynamodb: None,
            restored_keys: None,
            has_frequent_merges: false,
            has_small_limits: false,
            awaits_convergence: true,
            slowness: 0,
            transfer_rate: None,
            fatal_step: rng
                .choice(COMMIT_STEPS)
                .filter(|_| has_failures && rng.u8(..3) == 0),
            max_skew,
            commit_delay: None,
            request_timeout,
            transaction_timeout: millis(if has_failures {
                one_of(rng, [80, 300])
            } else {
                600
            }),
            fold_interval: millis(one_of(rng, [20, 20, 600])),
            hint_lifetime: millis(if has_failures {
                one_of(rng, [200, 2000])
            } else {
                2000
            }),
            // A paused coordinator can still acknowledge a write after its timeout.
            tombstone_lifetime: Duration::from_micros(max_skew) + request_timeout + millis(1000),
            batch_bytes: one_of(rng, [100, 4000]),
            max_log_bytes: one_of(rng, [8 << 10, 1 << 20]),
            max_apply_bytes: None,
            machine: LimitedMachine::DEFAULT,
            placement: placement::Config {
                replication_factor,
                split_bytes,
                split_requests_per_second: one_of(rng, [0, 40, 100]),
                merge_bytes: split_bytes / 4,
                replace_after: if has_failures && rng.u8(..3) == 0 {
                    millis(600)
                } else {
                    NEVER
                },
                interval: millis(40),
                load_window: millis(200),
                merge_delay: millis(one_of(rng, [100, 400])),
                move_timeout: millis(2000),
            },
        }
    }

    /// The parameters of a random seed. Most have a small cluster, and some have tight limits.
    pub fn draw_with_limits(rng: &mut Rng) -> Self {
        let millis = Duration::from_millis;
        let mut drawn = Self::draw(rng);
        let side = &mut side_rng(rng);
        drawn.max_apply_bytes = draw_apply_limit(side);
        drawn.machine.abandons_merges = side.u8(..3) == 0;
        if side.u8(..3) == 0 {
            drawn.machine.max_inline_responses = one_of(side, [0, 0, 1, 2]);
        }
        if rng.u8(..4) > 0 {
            drawn.max_members = drawn.max_members.min(drawn.metadata_voters() + 1);
            drawn.members = drawn.members.min(drawn.max_members);
            drawn.clients = rng.usize(2..=5);
        }
        drawn.awaits_convergence = rng.u8(..3) == 0;
        drawn.placement.merge_delay = millis(one_of(rng, [20, 100, 400]));
        if rng.u8(..3) == 0 {
            drawn.dynamodb = Some(drawn.draw_table(rng));
            // Each stream record would otherwise fill much of a range.
            drawn.placement.split_bytes *= 2;
            drawn.placement.merge_bytes *= 2;
        }
        if drawn.dynamodb.is_none() && rng.u8(..12) == 0 {
            // The largest backups make the last range move.
            drawn.restored_keys = Some(8 + draw_size(rng, 100));
        }
        if rng.u8(..16) == 0 {
            return drawn.slow(ms(rng.u64(8..=20)));
        }
        let placement = &mut drawn.placement;
        if placement.merge_delay == millis(20) && placement.split_requests_per_second == 40 {
            drawn.has_frequent_merges = true;
            placement.split_bytes = 8000;
            placement.merge_bytes = 2000;
            placement.load_window = millis(30);
            placement.split_requests_per_second = 160;
        }
        drawn.batch_bytes = draw_size(rng, 16 << 10);
        drawn.has_small_limits = drawn.has_failures && rng.bool();
        if drawn.has_failures && !drawn.has_small_limits && rng.u8(..3) == 0 {
            // These requests outlast the faults, and must then succeed.
            drawn.request_timeout = millis(5000);
        }
        if drawn.has_failures && drawn.dynamodb.is_some() && rng.bool() {
            // The next write of an item then meets an append that is committed but not resolved.
            let [_, _, decision, _] = COMMIT_STEPS;
            drawn.fatal_step = Some(decision);
        }
        drawn.tombstone_lifetime =
            Duration::from_micros(drawn.max_skew) + millis(one_of(rng, [300, 1300]));
        if drawn.has_failures && rng.u8(..12) == 0 {
            // A full range takes 50 to 400 ms, and its retry records add to that.
            drawn.transfer_rate = Some(drawn.placement.split_bytes * 1000 / rng.u64(50..400));
            drawn.max_log_bytes = 8 << 10;
            drawn.awaits_convergence = true;
        }
        if drawn.replaces_members() {
            drawn.placement.replace_after = millis(one_of(rng, [300, 600]));
        }
        if rng.u8(..5) == 0 {
            drawn.eventual_only()
        } else {
            drawn
        }
    }

    fn draw_table(&self, rng: &mut Rng) -> Settings {
        let lease = Duration::from_millis(one_of(rng, [60, 150]));
        Settings {
            // The delay is shorter than a request's timeout, so that backfills overtake writes.
            timing: Timing {
                lease,
                job_delay: lease + Duration::from_millis(100),
            },
            adds_index: rng.u8(..3) == 0,
            adds_stream: rng.u8(..4) == 0,
            has_ttl: rng.bool(),
            projects_all: rng.bool(),
            has_trims: rng.bool(),
            range_weight: one_of(rng, [1, 3, 3, 5]),
            has_large_skew: self.max_skew > ms(60_000),
        }
    }

    /// A transaction takes longer than its timeout, so only its coordinator's heartbeats save it.
    fn slow(mut self, slowness: Time) -> Self {
        if let Some(table) = &mut self.dynamodb {
            // Members take a job from each other if saving it takes longer than this.
            table.timing.job_delay = Duration::from_secs(1);
        }
        Self {
            slowness,
            // Contending requests may time out.
            has_failures: true,
            fatal_step: None,
            request_timeout: Duration::from_secs(3),
            transaction_timeout: Duration::from_millis(150),
            ..self
        }
    }

    /// Strong requests, backups and purges all fold pending writes, which would hide a failure of
    /// anti-entropy or of a move's drain.
    fn eventual_only(self) -> Self {
        Self {
            has_strong_requests: false,
            awaits_convergence: true,
            has_backups: false,
            tombstone_lifetime: NEVER,
            fold_interval: Duration::from_millis(600),
            hint_lifetime: Duration::from_millis(if self.has_failures { 100 } else { 2000 }),
            ..self
        }
    }

    pub fn backup_timeout(&self) -> Duration {
        self.tombstone_lifetime + self.request_timeout
    }

    /// The longest timeout that can expire in a run. Raft's are shorter than that of a move.
    pub fn longest_timeout(&self) -> Time {
        let timeouts = [
            self.request_timeout,
            self.transaction_timeout,
            self.hint_lifetime,
            self.backup_timeout(),
            self.placement.replace_after,
            self.placement.move_timeout,
        ];
        let reachable = timeouts.into_iter().filter(|it| *it < UNREACHABLE);
        micros(reachable.max().expect("requests time out"))
    }

    pub fn majority(&self) -> usize {
        self.replication_factor / 2 + 1
    }

    pub fn zone(&self, at: usize) -> usize {
        at % self.zones
    }

    pub fn replaces_members(&self) -> bool {
        self.placement.replace_after < NEVER
    }

    /// The metadata group keeps these members, so the cluster never has fewer.
    pub fn metadata_voters(&self) -> usize {
        self.replication_factor.max(3)
    }

    pub fn node(&self, at: usize, address: MemberAddress, seed: u64) -> node::Config {
        let millis = Duration::from_millis;
        let defaults =
            node::Config::new(address, seed, self.replication_factor, self.request_timeout);
        if self.commit_delay.is_some() {
            return node::Config {
                placement: self.placement.clone(),
                ..defaults
            };
        }
        let mut config = node::Config {
            zone: format!("zone-{}", self.zone(at)),
            tick_interval: millis(20),
            heartbeat_interval: millis(50),
            peer_timeout: millis(250),
            attempt_timeout: millis(120),
            follower_read_delay: millis(100),
            latch_timeout: millis(200),
            command_bytes: self.batch_bytes,
            transaction: transaction::Config {
                transaction_timeout: self.transaction_timeout,
                maintenance_interval: millis(20),
                backup_timeout: self.backup_timeout(),
                ..defaults.transaction
            },
            eventual: EventualConfig {
                retry_interval: millis(40),
                fold_interval: self.fold_interval,
                anti_entropy_interval: millis(200),
                cleanup_interval: millis(150),
                tombstone_lifetime: self.tombstone_lifetime,
                hint_lifetime: self.hint_lifetime,
                batch_bytes: self.batch_bytes,
                ..defaults.eventual.clone()
            },
            placement: self.placement.clone(),
            ..defaults
        };
        if self.has_small_limits {
            shrink_limits(&mut config);
        }
        config
    }
}

/// Shrinks two of a process's limits. With all of them small, hardly a request would succeed.
fn shrink_limits(config: &mut node::Config) {
    let rng = &mut Rng::with_seed(!config.seed);
    for _ in 0..2 {
        let size = draw_size(rng, 63);
        let time = Duration::from_millis(size as u64);
        match rng.u8(..8) {
            0 => config.max_queued_requests = size,
            1 => config.attempt_timeout = time,
            2 => config.latch_timeout = time,
            3 => config.transaction.transaction_timeout = time,
            4 => config.eventual.cleanup_interval = time,
            5 => config.eventual.anti_entropy_interval = time,
            // A hint of the largest value must fit for each peer.
            6 => config.eventual.max_hint_bytes = (5 + size) << 10,
            _ => config.eventual.max_index_bytes = (1 + size) << 10,
        }
    }
    // These limits refuse no request, so they combine with the others.
    if rng.bool() {
        config.export_page_items = draw_size(rng, 16) as u32;
        config.transaction.max_prepare_bytes = draw_size(rng, 256);
        config.transaction.max_bytes_in_flight = draw_size(rng, 1024);
    }
}
