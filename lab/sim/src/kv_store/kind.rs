//! Connects the KvStore to the simulation harness, by implementing [`Kind`].

use std::time::Duration;

use bytes::Bytes;
use fastrand::Rng;
use prost::Message as _;
use quorate_kv_store_core::node::{Frame, Input};

use super::dynamodb::workload::Workload;
use super::parameters::{COMMIT_STEPS, Parameters};
use super::state::{BACKUP, Event, FOLD, KvStore, MERGE, Process, SPLIT, TRANSACTION, World};
use crate::harness::{
    Config, DataShape, ELECTION, GroupEvent, Guarantee, Kind, MEMBERSHIP_CHANGE, Phase,
    SNAPSHOT_TRANSFER, draw_raft_limits,
};
use crate::queue::ms;
use crate::seeds::{Bug, bugs_of};

fn decode(message: &Bytes) -> Frame {
    Frame::decode(message.clone()).expect("a frame decodes")
}

impl Kind for KvStore {
    const NAME: &str = "kv";
    const COVERAGE: &[&str] = &[
        "mixed-levels",
        "bank",
        "strict-serializable",
        "counter",
        COMMIT_STEPS[0],
        COMMIT_STEPS[1],
        COMMIT_STEPS[2],
        COMMIT_STEPS[3],
        "commits refused after recovery",
        "members with restarted transactions",
        "writes that met an intent",
        "retries deduplicated",
        "retries answered from a response's own row",
        "applies written in several batches",
        "splits",
        "writes overtaken by a split",
        "merges",
        "merges abandoned",
        "merges with intents",
        "merges during a backup",
        "writes to a frozen range",
        "moves back to a former member",
        "replicas destroyed",
        "states compared between replicas",
        "members added",
        "members removed",
        "planned restarts",
        "requests during planned changes",
        "pages of scans",
        "reads right after an own write",
        "slow clusters",
        "DynamoDB reads",
        "DynamoDB writes",
        "DynamoDB conditions that failed",
        "DynamoDB transactions retried",
        "DynamoDB writes with an unknown outcome",
        "DynamoDB writes slower than a backfill's delay",
        "DynamoDB items expired",
        "DynamoDB items rewritten during their expiry",
        "indexes checked",
        "indexes backfilled",
        "trims of a stream",
        "consumers overtaken by a trim",
        "shards read to their end",
        "merges with changelogs",
        "expiries",
        "purges of tombstones",
        "unsynced pending writes lost",
        "members with read repairs",
        "members with dropped hints",
        "members with conflicts",
        "requests with an unknown outcome",
        "restores",
        "restores resumed",
        "full disks",
        "pauses longer than every timeout",
        "lost volumes of Raft voters",
        "clusters with slow transfers",
        "transfers during recovery",
        "deletions of pending writes checked",
        "replies replayed",
        "Raft replies replayed",
        "rounds of a degraded member",
        "crashes in the middle of a disk task",
    ];
    const OPERATIONS: &[&str] = &[
        ELECTION,
        MEMBERSHIP_CHANGE,
        SNAPSHOT_TRANSFER,
        SPLIT,
        MERGE,
        TRANSACTION,
        FOLD,
        BACKUP,
    ];
    const GUARANTEES: &[Guarantee] = &[
        ("Acknowledged strong write", "lost write:", "outages"),
        ("Strong operations", "stale read:", "linearizable"),
        (
            "Batch across ranges",
            "atomicity:",
            "transactions completed by recovery",
        ),
        (
            "Quorum read",
            "quorum: {level:?} read",
            "quorum reads after a write",
        ),
        (
            "Write with a context",
            "gets the lower",
            "writes with a context",
        ),
        (
            "Healed partition",
            "has other records",
            "members with anti-entropy repairs",
        ),
        ("Split, merge or move", "lost write:", "moves"),
        ("Lost member", "is under-replicated", "lost disks"),
        ("Backup", "backup: it has a batch", "backups checked"),
        ("Stream", "stream: item", "stream records"),
    ];
    type Process = Process;
    type Message = Bytes;
    type Event = Event;

    fn new(_: DataShape, rng: &mut Rng) -> (Self, Config<Self>) {
        let parameters = Parameters::draw_with_limits(rng);
        let config = parameters.config_with_faults(rng);
        (Self::with(parameters), config)
    }

    fn begin(world: &mut World) {
        for node in &mut world.nodes[world.kind.parameters.members..] {
            node.is_wanted = false;
        }
        if let Some(keys) = world.kind.parameters.restored_keys {
            world.prepare_restore(keys);
        }
        world.reconcile();
        if world.is_scripted() {
            return;
        }
        if world.kind.parameters.slowness > 0 {
            world.slow_down(world.kind.parameters.slowness);
        }
        if let Some(rate) = world.kind.parameters.transfer_rate {
            world.limit_transfer_rate(rate);
        }
        if world.kind.parameters.has_frequent_merges {
            world.nemesis.duration = world.nemesis.duration.max(ms(1500));
            world.draw_aim_from(&[MERGE]);
        }
        if world.kind.parameters.has_strong_requests {
            world.draw_workloads();
            world.kind.dynamodb = world.kind.parameters.dynamodb.map(Workload::new);
            // The DynamoDB API draws its IDs from the generator of the thread.
            fastrand::seed(world.rng.u64(..));
        }
        (0..world.nodes.len()).for_each(|at| world.step_clock(at));
        (0..world.kind.parameters.clients).for_each(|client| world.schedule_client(client));
        if world.kind.parameters.has_backups {
            world.schedule_backup();
        }
    }

    fn start(world: &mut World, at: usize) -> Process {
        world.check_synced_writes(at);
        world.start_loader(at);
        world.new_process(at)
    }

    fn wake(world: &mut World, at: usize) {
        world.run_node(at);
    }

    fn receive(world: &mut World, at: usize, _: usize, message: Bytes) {
        world.push_node_input(at, Input::Message(message));
    }

    fn handle(world: &mut World, event: Event) {
        match event {
            Event::Client(client) => world.run_client(client),
            Event::Input(at, input) => world.push_node_input(at, input),
            Event::Raft(at, group, id, request) => world.replica_request(at, group, id, request),
            Event::Sync { at, store, id } => world.sync_store(at, store, id),
            Event::PollDynamoDb(at, sleep) => {
                if let Some(sleep) = sleep {
                    sleep.send(());
                }
                world.poll_dynamodb(at);
            }
            Event::Crash(at) => world.crash(at),
            Event::Pause(at) => world.pause(at),
            Event::FreeSpace(at) => world.set_disk_full(at, false),
            Event::Reconcile => world.reconcile(),
            Event::Backup => world.start_backup(),
            Event::Import => world.import(),
            Event::PollLoader(at) => world.poll_loader(at),
        }
    }

    fn check(world: &mut World) -> Option<String> {
        if world.phase == Phase::Healing {
            return world.not_serving();
        }
        let converges = world.kind.parameters.awaits_convergence;
        let mut missing = world.not_answered();
        if converges {
            missing = missing.or_else(|| world.not_converged());
        }
        if missing.is_none() {
            world.check_histories();
            if converges {
                world.check_final_state();
            }
        }
        missing
    }

    fn lagging(world: &World) -> Option<String> {
        if world.is_restoring() {
            return Some("the restore does not end".into());
        }
        let awaits_convergence = world.kind.parameters.awaits_convergence;
        let missing = world.not_replicated().filter(|_| awaits_convergence);
        missing.or_else(|| world.lagging_voter())
    }

    fn audit(world: &mut World, at: usize) {
        world.audit_replicas(at);
        world
            .range_ids(at)
            .for_each(|group| world.check_quorums(group));
    }

    fn max_step_bytes(&self) -> usize {
        // With slow commits, one step serves a request in each of 100 ranges.
        if self.parameters.commit_delay.is_some() {
            8 << 20
        } else {
            2 << 20
        }
    }

    fn check_promises(world: &mut World) {
        world.check_index();
        world.check_deleted_writes();
    }

    fn is_reply(message: &Bytes) -> bool {
        decode(message).has_only_idempotent_responses()
    }

    fn state_for_replay(world: &mut World, at: usize, _: &Bytes) -> String {
        world.state_for_replay(at)
    }

    fn max_recovery_bytes(world: &World, _: usize) -> u64 {
        world.max_snapshot_bytes()
    }

    fn on_exit(world: &mut World, at: usize, process: Process) {
        world.count_repairs(&process);
        world.reset_connections(at);
        world.reset_calls(at);
        if world.kind.backup.take_if(|it| it.at == at).is_some() {
            world.kind.has_stray_backup_request = true;
            world.schedule_backup();
        }
    }

    fn on_phase(world: &mut World) {
        world.kind.served_in_a_row = 0;
        if world.phase == Phase::Healing {
            let log = &mut world.kind.log;
            // The indexes ascend, so each group keeps its last one.
            log.applied_before_healing
                .extend(log.applied.keys().copied());
        }
    }

    fn configure_member(&self, _: usize, config: &mut quorate_multi_raft_core::Config) {
        config.max_log_bytes = self.parameters.max_log_bytes;
        config.chunk_bytes = 8 * self.parameters.batch_bytes.max(64);
        if self.parameters.has_small_limits {
            draw_raft_limits(config);
        }
        config.stall_threshold = Duration::from_millis(300);
        config.slow_threshold = Duration::from_millis(600);
        config.max_sample_age = Duration::from_secs(1);
        config.min_transfer_interval = Duration::from_secs(1);
    }

    fn on_group_event(world: &mut World, at: usize, event: GroupEvent<'_>) {
        match event {
            GroupEvent::Reply(id, reply) => {
                world.push_node_input(at, Input::RaftReply { id, reply })
            }
            GroupEvent::Replicas(changes) => world.on_replicas(at, changes),
            GroupEvent::Applied(applied) => world.on_applied(at, applied),
            _ => {}
        }
    }

    fn describe(message: &Bytes) -> String {
        format!("{:?}", decode(message))
    }

    fn bugs() -> Vec<Bug> {
        bugs_of!(quorate_kv_store_core, quorate_kv_store_dynamodb)
    }
}
