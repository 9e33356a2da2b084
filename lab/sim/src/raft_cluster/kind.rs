//! Plugs the multi-version store into the cluster simulator.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use fastrand::Rng;
use quorate_multi_raft_core::StateMachine;
use quorate_raft_cluster_core::watch::WatchHub;
use quorate_raft_cluster_core::{KeyValue, MVCC_LEVEL, Maintenance, MaintenanceConfig};

use super::process::READABLE;
use super::state::{Event, Mvcc, Process, Watcher, World};
use crate::harness::{
    Config, DataShape, ELECTION, FaultRates, GroupConfig, GroupEvent, Guarantee, Kind, Nemesis,
    Phase, SNAPSHOT_TRANSFER,
};
use crate::queue::ms;
use crate::seeds::{Bug, bugs_of};

impl Kind for Mvcc {
    const NAME: &str = "mvcc";
    const COVERAGE: &[&str] = &[
        "renewals",
        "leases that expired with keys",
        "hash reports",
        "reads at a past revision",
        "watches resumed after a restart",
        "watches served from the stored history",
        "watches cancelled by compaction",
    ];
    const OPERATIONS: &[&str] = &[ELECTION, SNAPSHOT_TRANSFER];
    /// The `raft` simulation lists those of RaftCluster's page.
    const GUARANTEES: &[Guarantee] = &[];
    type Process = Process;
    type Message = Infallible;
    type Event = Event;

    fn new(_: DataShape, rng: &mut Rng) -> (Self, Config<Self>) {
        let kind = Mvcc {
            config: MaintenanceConfig {
                retention: Duration::from_secs(rng.u64(..4)),
                max_history_bytes: rng.u64(..3) * 1500,
                hash_check_interval: Duration::from_secs(2),
            },
            feed_bytes: 1 << rng.u8(8..16),
            machine: Arc::default(),
            model: Default::default(),
            watchers: Vec::new(),
            held_leases: Default::default(),
            terms: Default::default(),
            last_request: 0,
        };
        let nemesis = Nemesis {
            faults: vec![
                (1, rng.bool(), World::crash),
                (1, rng.bool(), World::power_loss),
                (1, rng.bool(), World::outage),
                (2, rng.bool(), World::partition),
                (1, rng.bool(), World::delay_one_way),
                (1, rng.bool(), World::pause),
                (2, rng.bool(), World::stall_disk),
                (1, rng.bool(), World::stall_group_leader),
                (1, rng.bool(), World::transfer_leadership),
            ],
            duration: ms(8000),
            interval: ms(rng.u64(200..1000)),
            max_pause: ms(3000),
            ..Nemesis::default()
        };
        let nodes = if rng.u8(..5) == 0 { 1 } else { 3 };
        let group = GroupConfig {
            feature_level: MVCC_LEVEL,
            upgrade_at: ms(rng.u64(..3) * 1000),
            network: FaultRates::draw(rng, 20, 20, 20),
            crashes_in_tasks: rng.bool(),
            ..GroupConfig::new(nodes, KeyValue)
        };
        let config = Config {
            nodes,
            nemesis,
            group: Some(group),
            recovery_timeout: ms(12_000),
            description: format!("{nodes} members, {:?}", kind.config),
            ..Config::default()
        };
        (kind, config)
    }

    fn begin(world: &mut World) {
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
        let mut hub = WatchHub::default();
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
            headers.find(|it| it.leases > 0 || it.is_purging || it.revision < model.revision())
        {
            return Some(format!("a member remains at {header:?}"));
        }
        assert!(
            model.keys.values().all(|kv| kv.lease == 0),
            "lease: a key outlives it"
        );
        let behind = watchers.iter().find(|it| it.after < model.revision())?;
        Some(format!("a watcher remains at revision {}", behind.after))
    }

    fn lagging(_: &World) -> Option<String> {
        None
    }

    fn audit(world: &mut World, at: usize) {
        world.audit_revisions(at);
    }

    fn max_step_bytes(&self) -> usize {
        1 << 20
    }

    /// As in production, a tick can wait for longer than a short TTL.
    fn configure_member(&self, _: usize, config: &mut quorate_multi_raft_core::Config) {
        config.request_timeout = Duration::from_secs(3);
    }

    fn member_machine(&self, _: usize) -> Option<Arc<dyn StateMachine>> {
        Some(self.machine.clone())
    }

    fn on_group_event(world: &mut World, at: usize, event: GroupEvent<'_>) {
        world.observe(at, event);
    }

    fn bugs() -> Vec<Bug> {
        bugs_of!(quorate_raft_cluster_core)
    }
}
