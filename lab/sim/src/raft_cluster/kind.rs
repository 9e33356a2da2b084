//! Plugs the multi-version store into the cluster simulator.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use fastrand::Rng;
use quorate_raft_cluster_core::watch::WatchHub;
use quorate_raft_cluster_core::{
    BOUNDED_DELETE_LEVEL, KeyValue, Limits, Maintenance, MaintenanceConfig,
};

use super::machine::ObservedMachine;
use super::model::{MAX_DELETE_BYTES, MAX_DELETE_COST, Model, READABLE};
use super::process::TICK;
use super::state::{Event, Mvcc, Process, Watcher, World};
use crate::harness::{
    Config, DataShape, ELECTION, FaultMix, FaultRates, GroupConfig, GroupEvent, Guarantee, Kind,
    Nemesis, Phase, SNAPSHOT_TRANSFER, draw_apply_limit, draw_raft_limits, draw_run_length,
    draw_size, side_rng,
};
use crate::queue::{Time, ms};
use crate::seeds::{Bug, bugs_of};

/// The longest timeout. It exceeds every TTL and the retention time.
const REQUEST_TIMEOUT: Time = ms(3000);
/// As in the server.
const BATCH_DELAY: Time = ms(4);

impl Kind for Mvcc {
    const NAME: &str = "mvcc";
    const COVERAGE: &[&str] = &[
        "renewals",
        "leases that expired with keys",
        "leases deleted in several revisions",
        "deletes refused as too large",
        "deletes refused before the upgrade",
        "applies written in several batches",
        "transactions that failed after a write",
        "slow clusters",
        "hash reports",
        "reads at a past revision",
        "watches resumed after a restart",
        "watches served from the stored history",
        "watches cancelled by compaction",
        "pauses longer than every timeout",
        "lost volumes of Raft voters",
        "clusters with slow transfers",
        "slowly written snapshots",
        "transfers during recovery",
        "Raft replies replayed",
        "reads repeated after a change",
        "rounds in which proposals waited for a batch",
    ];
    const OPERATIONS: &[&str] = &[ELECTION, SNAPSHOT_TRANSFER, TICK];
    /// The `raft` simulation lists those of RaftCluster's page.
    const GUARANTEES: &[Guarantee] = &[];
    type Process = Process;
    type Message = Infallible;
    type Event = Event;

    fn new(_: DataShape, rng: &mut Rng) -> (Self, Config<Self>) {
        let side = &mut side_rng(rng);
        let limits = Limits {
            max_delete_bytes: draw_size(side, 7) * MAX_DELETE_BYTES,
            ..draw_limits(rng)
        };
        // Other faults, and the end of a short run, would cut a stall short before a TTL has passed.
        let has_long_stalls = rng.u8(..6) == 0;
        let mix = if has_long_stalls {
            FaultMix::NONE
        } else {
            FaultMix::draw(rng)
        };
        let kind = Mvcc {
            config: MaintenanceConfig {
                retention: Duration::from_millis(rng.u64(..4) * 400),
                max_history_bytes: rng.u64(..3) * draw_size(rng, 31) as u64 * 64,
                hash_check_interval: Duration::from_millis(rng.u64(500..5000)),
            },
            feed_bytes: draw_size(rng, 255) * 128,
            machine: Arc::new(ObservedMachine::new(limits)),
            model: Model::new(limits),
            watchers: Vec::new(),
            held_leases: Default::default(),
            key_count: 2 * draw_size(rng, 15),
            full_disk: None,
            last_request: 0,
            returned: None,
            changed: None,
        };
        let nemesis = Nemesis {
            faults: vec![
                (1, mix.enables(rng), World::crash),
                (1, mix.enables(rng), World::power_loss),
                (1, mix.enables(rng), World::outage),
                (3, rng.bool(), World::partition),
                (1, mix.enables(rng), World::delay_one_way),
                (1, mix.enables(rng), World::pause),
                (1, mix.enables(rng) && rng.u8(..3) == 0, World::long_pause),
                (2, mix.enables(rng), World::lose_volume),
                (2, has_long_stalls || mix.enables(rng), World::stall_disk),
                (1, mix.enables(rng), World::stall_group_leader),
                (1, mix.enables(rng), World::transfer_leadership),
                (1, mix.enables(rng), World::toggle_full_disk),
            ],
            start: ms(150),
            duration: draw_run_length(rng, ms(if has_long_stalls { 2500 } else { 1200 })),
            interval: ms(rng.u64(100..500)),
            max_downtime: ms(500),
            max_partition: ms(700),
            max_pause: ms(2000),
            longest_timeout: REQUEST_TIMEOUT,
        };
        let nodes = if rng.u8(..3) == 0 { 1 } else { 3 };
        let group = GroupConfig {
            feature_level: BOUNDED_DELETE_LEVEL,
            // Some leases expire before the upgrade.
            upgrade_at: if rng.u8(..4) == 0 {
                ms(side.u64(400..2000))
            } else {
                0
            },
            max_apply_bytes: draw_apply_limit(side),
            machine: kind.machine.clone(),
            network: FaultRates::draw(rng, 20, 20, 20),
            crashes_in_tasks: rng.bool(),
            max_snapshot_write: if rng.u8(..4) == 0 {
                ms(rng.u64(50..600))
            } else {
                0
            },
            counts_snapshots: true,
            replays_replies: true,
            batch_delay: BATCH_DELAY,
            delays_commit_notices: true,
            ..GroupConfig::new(nodes, KeyValue)
        };
        let config = Config {
            nodes,
            nemesis,
            group: Some(group),
            recovery_timeout: ms(20_000),
            description: format!("{nodes} members, {:?}, {limits:?}", kind.config),
            ..Config::default()
        };
        (kind, config)
    }

    fn begin(world: &mut World) {
        if world.rng.u8(..10) == 0 {
            let delay = ms(world.rng.u64(5..=25));
            world.slow_down(delay);
        }
        if world.rng.u8(..4) == 0 {
            let rate = world.rng.u64(4000..30_000);
            world.limit_transfer_rate(rate);
        }
        world.after(ms(20), Event::Client);
        for (number, range_end) in ["", "H", "\0"].map(Bytes::from).into_iter().enumerate() {
            let key = world.random_key().min("G".into());
            world.kind.watchers.push(Watcher {
                key,
                range_end,
                ..Watcher::default()
            });
            world.after(ms(20), Event::Watcher(number));
        }
    }

    fn start(world: &mut World, at: usize) -> Process {
        let mut hub = WatchHub::with_limits(world.kind.machine.limits);
        hub.publish(Vec::new(), world.view(at).revision().expect(READABLE), 0);
        let maintenance = Maintenance::new(world.kind.config, world.clock(at));
        Process {
            hub,
            maintenance,
            pending: None,
            unpublished: Vec::new(),
        }
    }

    fn wake(world: &mut World, at: usize) {
        world.wake_at(at, world.now() + ms(100));
        world.maintain(at);
    }

    fn receive(_: &mut World, _: usize, _: usize, _: Infallible) {}

    fn handle(world: &mut World, event: Event) {
        match event {
            Event::Client => world.client_step(),
            Event::Watcher(number) => world.watcher_step(number),
        }
    }

    fn check(world: &mut World) -> Option<String> {
        if world.phase == Phase::Healing {
            return None;
        }
        let Mvcc {
            model, watchers, ..
        } = &world.kind;
        let mut headers = (0..world.nodes.len()).map(|at| world.view(at).header().expect(READABLE));
        if let Some(header) =
            headers.find(|it| it.leases > 0 || it.is_purging || it.revision < model.keys.revision())
        {
            return Some(format!("a member remains at {header:?}"));
        }
        assert!(
            model.keys.current.values().all(|kv| kv.lease == 0),
            "lease: a key outlives it"
        );
        let behind = watchers
            .iter()
            .find(|it| it.after < model.keys.revision())?;
        Some(format!("a watcher remains at revision {}", behind.after))
    }

    fn lagging(world: &World) -> Option<String> {
        world.follower_behind_log()
    }

    fn max_recovery_bytes(world: &World, _: usize) -> u64 {
        world.max_snapshot_bytes()
    }

    fn check_promises(world: &mut World) {
        if let Some(at) = world.kind.changed.take() {
            world.check_promises_of(at);
        }
    }

    fn audit(world: &mut World, at: usize) {
        world.audit_revisions(at);
    }

    fn max_step_bytes(&self) -> usize {
        1 << 20
    }

    /// As in production, a tick can wait for longer than a short TTL.
    fn configure_member(&self, _: usize, config: &mut quorate_multi_raft_core::Config) {
        config.request_timeout = Duration::from_micros(REQUEST_TIMEOUT);
        config.catch_up_timeout = Duration::from_micros(REQUEST_TIMEOUT);
        draw_raft_limits(config);
        config.compact_after_entries = 1 + config.seed % 8;
        config.keep_entries %= 4;
    }

    fn on_group_event(world: &mut World, at: usize, event: GroupEvent<'_>) {
        world.observe(at, event);
    }

    /// The `raft` simulation finds the bugs of Raft by rules that this one lacks. Two of them show
    /// that the checks here can fail too.
    fn bugs() -> Vec<Bug> {
        let shared: Vec<Bug> = bugs_of!(quorate_raft, quorate_multi_raft_core);
        let names = ["AckBeforeSync", "LogNotHeldWhileSnapshotIsWritten"];
        let mut bugs: Vec<Bug> = bugs_of!(quorate_raft_cluster_core);
        bugs.extend(shared.into_iter().filter(|bug| names.contains(&&*bug.name)));
        bugs
    }
}

fn draw_limits(rng: &mut Rng) -> Limits {
    Limits {
        max_purge_rows: draw_size(rng, 63),
        min_range_delete_rows: draw_size(rng, 15),
        max_tick_leases: draw_size(rng, 63),
        max_page_rows: draw_size(rng, 31),
        max_page_bytes: draw_size(rng, 63) * 64,
        max_feed_changes: draw_size(rng, 31),
        max_delete_cost: draw_size(rng, 7) * MAX_DELETE_COST,
        max_full_disk_undo_bytes: draw_size(rng, 1023),
        index_page_keys: draw_size(rng, 7),
        ..Limits::DEFAULT
    }
}
