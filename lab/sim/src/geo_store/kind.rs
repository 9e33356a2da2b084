//! The GeoStore as a [`Kind`] of the harness.

use fastrand::Rng;
use quorate_geo_store_core::node::{MessageKind, describe_message};

use super::faults;
use super::parameters::Parameters;
use super::state::{Event, GeoStore, Message, Process, World};
use crate::harness::{Config, DataShape, Guarantee, Kind, Phase};
use crate::queue::ms;
use crate::seeds::{Bug, bugs_of};

pub(super) const HANDOFF: &str = "faults aimed at a handoff";
pub(super) const MIGRATION: &str = "faults aimed at the migration to hash tags";
pub(super) const RECOVERY: &str = "faults aimed at a replica that catches up";
pub(super) const WRITE: &str = "faults aimed at a write that waits for replicas";

impl Kind for GeoStore {
    const NAME: &str = "geo";
    const COVERAGE: &[&str] = &[
        "truncated stores repaired",
        "quarantined stores repaired",
        "reads refused during a repair",
        "crashes during a repair",
        "backup records restored with hash tags",
        "backup records restored without hash tags",
        "requests refused before the first copy",
        "requests undone for the size of their reply",
        "writes acknowledged",
        "reads",
        "quorum reads",
        "reads right after an own write",
        "slow clusters",
        "increments retried",
        "requests forwarded",
        "request timeouts",
        "requests refused as unavailable",
        "session timeouts",
        "invalid requests",
        "concurrent_write",
        "update_and_delete",
        "type",
        "hints dropped",
        "read repairs",
        "anti-entropy exchanges",
        "partitions handed off",
        "messages lost",
        "messages delivered twice",
        "messages delivered after newer ones",
        "partitions",
        "regions cut off",
        "links cut in one direction only",
        "crashes before an fsync",
        "crashes after an fsync",
        "crashes after a write-back",
        "batches that survived a crash without an fsync",
        "exits that lost unsynced writes",
        "redo log records written",
        "redo log records retired by a write",
        "redo log records retired by a tick",
        "redo logs that wrapped around",
        "redo logs replayed",
        "outages",
        "process pauses",
        "pauses longer than every timeout",
        "planned restarts",
        "clusters with slow transfers",
        "transfers during recovery",
        "pages of missed rows",
        "interrupted exchanges continued",
        "first copies",
        "full transfers after a pruned delete",
        "full transfers that verify a replica",
        "full transfers during the migration",
        "promised additions checked",
        "states compared around a replay",
        "clocks stepped back",
        "full disks",
        "disks lost",
        "old disks restored",
        "partitions that lost updates with their disks",
        "members added",
        "members drained and removed",
        "regions added",
        "regions drained and removed",
        "regions lost and removed",
        "migrations with tagged keys",
        "deletions that hid their key",
        "deletions that deferred the tombstones of counters",
        "hidden counters reset in a merge",
        "writes to an expired key at its limit of masks",
        "starts that backfill indexes",
        "collections ordered without an index",
        "indexes that a request waited for",
    ];
    const OPERATIONS: &[&str] = &[HANDOFF, MIGRATION, RECOVERY, WRITE];
    const GUARANTEES: &[Guarantee] = &[
        (
            "Convergence",
            "partition {partition} differs",
            "regions cut off",
        ),
        (
            "`write=one`",
            "is acknowledged at write=",
            "durability checks",
        ),
        ("`read=one`", "lacks {tag}, which operation", "quorum reads"),
        (
            "`write=majority-regions`",
            "has a quorum in",
            "durability checks across regions",
        ),
        (
            "`read=majority-regions`",
            "misses tag {tag} of region",
            "Redis scripts checked",
        ),
        (
            "Puts",
            "which was removed as of operation",
            "quorum overwrites",
        ),
        (
            "Other regions",
            "lacks {tag}, which operation",
            "regions lost and removed",
        ),
        (
            "Session token",
            "lacks {tag}, which operation",
            "session timeouts",
        ),
        (
            "Idempotency key",
            "no sum of distinct increments",
            "increments retried",
        ),
        (
            "Errors",
            "which was not written",
            "requests refused as unavailable",
        ),
        (
            "Expiry",
            "reads an expired key",
            "reads of keys with an expiry",
        ),
        (
            "Renewal",
            "was {change}, and ends as",
            "changed expiries checked",
        ),
        (
            "Empty volume",
            "first copy: operation",
            "reads checked against stable updates",
        ),
    ];
    type Process = Process;
    type Message = Message;
    type Event = Event;

    fn new(shape: DataShape, rng: &mut Rng) -> (Self, Config<Self>) {
        let parameters = Parameters::draw_with_limits(shape, rng);
        let config = Config {
            nodes: parameters.nodes(),
            network: parameters.network,
            max_drift: if parameters.skew { 10_000 } else { 0 },
            nemesis: faults::nemesis(&parameters),
            recovery_timeout: ms(60_000),
            description: format!("{parameters:?}"),
            ..Config::default()
        };
        (GeoStore::with(parameters, rng), config)
    }

    fn begin(world: &mut World) {
        for at in 0..world.nodes.len() {
            let parameters = &world.kind.parameters;
            let (members, _) = parameters.regions[parameters.region_of(at)];
            world.nodes[at].is_wanted = parameters.member(at).ordinal < members;
            if parameters.skew {
                world.step_clock(at);
            }
        }
        if world.kind.parameters.slowness > 0 {
            world.slow_down(world.kind.parameters.slowness);
        }
        if let Some(rate) = world.kind.parameters.transfer_rate {
            world.limit_transfer_rate(rate);
        }
        world.reconcile();
        for client in 0..world.kind.clients.len() {
            world.after(world.kind.parameters.warm_up, Event::Client { client });
        }
    }

    fn start(world: &mut World, at: usize) -> Process {
        world.new_process(at)
    }

    fn wake(world: &mut World, at: usize) {
        world.tick(at);
    }

    fn receive(world: &mut World, at: usize, from: usize, message: Message) {
        world.report_progress(at, from);
        world.deliver(at, from, message);
    }

    fn handle(world: &mut World, event: Event) {
        match event {
            Event::Input { at, input } => world.step(at, input),
            Event::Commit { at } => world.commit(at),
            Event::Transmit { from, to, message } => world.transmit_message(from, to, message),
            Event::Exit { at } => world.exit(at),
            Event::Client { client } => world.start_request(client),
            Event::Reconcile => world.reconcile(),
            Event::WriteTopology { at, revision } => world.write_topology(at, revision),
            Event::LoadTopology { at } => world.load_topology(at),
            Event::FreeSpace { at } => world.set_disk_full(at, false),
        }
    }

    fn check(world: &mut World) -> Option<String> {
        match world.phase {
            Phase::Healing => world.not_healed(),
            _ => world.step_repair().or_else(|| world.not_converged()),
        }
    }

    fn on_exit(world: &mut World, at: usize, mut process: Process) {
        world.lose_unsynced_writes(at);
        world.count_totals(at, &mut process);
        world.abandon_requests(at);
    }

    fn on_phase(world: &mut World) {
        if world.phase == Phase::Healing {
            world.begin_recovery();
        }
        if world.phase == Phase::Healing && !world.is_scripted() {
            world.plan_corruption();
        }
        world
            .kind
            .clients
            .iter_mut()
            .for_each(|it| it.successes = 0);
        for at in 0..world.nodes.len() {
            world.check_repair_bytes(at);
            world.set_disk_full(at, false);
            world.kind.machines[at].crash_point = None;
            // Keys expire only once the clocks are right.
            if world.phase == Phase::Draining {
                world.set_clock_offset(at, 0);
            }
        }
    }

    fn describe(message: &Message) -> String {
        describe_message(&message.bytes)
    }

    fn check_promises(world: &mut World) {
        world.check_promises();
    }

    fn is_reply(message: &Message) -> bool {
        !matches!(
            message.summary.kind,
            MessageKind::PageRequest { .. } | MessageKind::Unsolicited
        )
    }

    fn state_for_replay(world: &mut World, at: usize, reply: &Message) -> String {
        world.state_for_replay(at, reply)
    }

    fn transfer_bytes(message: &Message) -> u64 {
        match message.summary.kind {
            MessageKind::Page { row_bytes, .. } => row_bytes,
            _ => 0,
        }
    }

    fn max_recovery_bytes(world: &World, at: usize) -> u64 {
        world.max_recovery_bytes(at)
    }

    fn lagging(world: &World) -> Option<String> {
        (0..world.nodes.len()).find_map(|at| world.not_caught_up(at))
    }

    fn audit(world: &mut World, at: usize) {
        world.audit_redo_log(at);
        world.audit_replica(at);
        world.audit_indexes(at);
    }

    fn max_step_bytes(&self) -> usize {
        // One tick may visit all rows of the large set.
        4 << 20
    }

    fn bugs() -> Vec<Bug> {
        bugs_of!(quorate_geo_store_core)
    }
}
