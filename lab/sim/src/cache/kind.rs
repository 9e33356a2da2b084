//! Connects the Cache cluster to the simulation harness, by implementing [`Kind`]: its events, its setup and its checks.

use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use quorate_cache_core::cluster::control::Controller;
use quorate_cache_core::cluster::member::Input;
use quorate_cache_core::cluster::{
    ControllerRequest, ControllerResponse, Envelope, Message, Name, Payload, ReplicationMessage,
    control,
};
use quorate_multi_raft_core::Request;
use quorate_multi_raft_core::metadata::Driver;

use super::oracle::Oracle;
use super::parameters::{Dataset, MAX_DRIFT, Parameters};
use super::process::Process;
use super::replays;
use super::state::{
    Cache, Client, Event, FAILOVER, IN_SYNC_CHANGE, MIGRATION, MIGRATION_COMMIT, RECOVERY, RESYNC,
    SAVE, World,
};
use crate::harness::{
    Config, DataShape, ELECTION, GroupEvent, Guarantee, Kind, MetadataKind, Phase, draw_raft_limits,
};
use crate::queue::ms;
use crate::seeds::{Bug, bugs_of};

impl Kind for Cache {
    const NAME: &str = "cache";
    const COVERAGE: &[&str] = &[
        "busy primaries checked",
        "blocked clients served",
        "changes of watched keys",
        "scripts undone",
        "values restored from a dump",
        "flushes",
        "flushes during a migration",
        "imports compared with their source",
        "slow clusters",
        "clusters with slow transfers",
        "transfers during recovery",
        "copies that outlasted a silence",
        "copies that timed out",
        "pipelines throttled during a copy",
        "pauses longer than every timeout",
        "replies replayed",
        "positions kept during a recovery",
        "WAIT counts checked",
        "writes acknowledged",
        "reads",
        "stale reads",
        "requests redirected",
        "request timeouts",
        "requests refused without a lease",
        "writes refused without replicas",
        "replies discarded",
        "primaries",
        "failovers",
        "shards that restarted empty",
        "shards that fell back to an out-of-sync copy",
        "volumes lost",
        "lost volumes of Raft voters",
        "Raft replies replayed",
        "damaged logs found",
        "damaged logs replaced",
        "damaged logs cut",
        "shards recovered by a final position",
        "fields expired",
        "libraries changed",
        "libraries imported",
        "libraries compared",
        "databases swapped",
        "keys copied to another database",
        "nodes that return after a scale-in",
        "loaded keys of a former shard discarded",
        "evictions with a volatile policy",
        "large results stored",
        "results derived during a copy",
        "shards recovered with Always",
        "shards recovered with EverySecond",
        "logs compacted",
        "partial resyncs",
        "full resyncs started",
        "snapshots completed",
        "collections resynced in pieces",
        "collections migrated in pieces",
        "pieces of collections",
        "slot resyncs",
        "gaps in a copy repaired",
        "requests to resume a copy",
        "keys resynced in another database",
        "Raft leader changes",
        "group requests with an unknown outcome",
        "messages lost",
        "messages delivered twice",
        "messages delivered after newer ones",
        "crashes",
        "outages",
        "partitions",
        "links cut in one direction only",
        "process pauses",
        "stalled Raft leaders",
        "promotions delayed",
        "primaries isolated after a lease grant",
        "graceful shutdowns",
        "slot migrations",
        "nodes scaled in",
        "surplus primaries replaced",
    ];
    const OPERATIONS: &[&str] = &[
        ELECTION,
        RESYNC,
        MIGRATION,
        MIGRATION_COMMIT,
        FAILOVER,
        IN_SYNC_CHANGE,
        RECOVERY,
        SAVE,
    ];
    const GUARANTEES: &[Guarantee] = &[
        (
            "Memory",
            "memory: n-{at} uses",
            "memory checks after evictions",
        ),
        ("Reads", "lost: key", "reads"),
        ("Expiry", "expired: key", "reads of keys with a TTL"),
        ("Upgrades", "exits as a primary", "graceful shutdowns"),
        (
            "`Replica`",
            "lacks it and may be promoted",
            "durability checks",
        ),
        (
            "`Primary`",
            "holds its lease",
            "primaries isolated after a lease grant",
        ),
        (
            "A primary fails",
            "failover time:",
            "failover times checked",
        ),
        (
            "A primary is stopped",
            "exits as a primary",
            "primaries that handed over before they exited",
        ),
        (
            "All members of a shard fail",
            "recovers, although",
            "shards that restarted empty",
        ),
        (
            "Two of the first three",
            "without a quorum",
            "leases checked without a quorum",
        ),
    ];
    type Process = Process;
    type Message = Envelope;
    type Event = Event;

    fn new(shape: DataShape, rng: &mut Rng) -> (Self, Config<Self>) {
        let parameters = Parameters::draw(shape, rng);
        let config = parameters.config();
        let cache = Cache {
            layout: parameters.layout,
            map: Arc::default(),
            clients: (0..parameters.clients).map(|_| Client::default()).collect(),
            oracle: Oracle::default(),
            volumes: Default::default(),
            read_results: Default::default(),
            changed_nodes: Vec::new(),
            recovery: Default::default(),
            isolates_after_grant: false,
            parameters,
        };
        (cache, config)
    }

    fn begin(world: &mut World) {
        for node in &mut world.nodes {
            node.is_wanted = false;
        }
        if world.kind.parameters.skew {
            // The worst case for leases: the first controller has the fastest clock.
            world.nodes[0].clock.rate = 1_000_000 + MAX_DRIFT;
        }
        world.slow_down(world.kind.parameters.latency);
        if let Some(rate) = world.kind.parameters.transfer_rate {
            world.limit_transfer_rate(rate);
        }
        world.reconcile();
        for client in 0..world.kind.clients.len() {
            world.after(ms(100), Event::Client { client });
        }
        if world.kind.parameters.scales_back {
            world.after(world.nemesis.start, Event::ScaleIn);
        }
        for _ in 0..world.kind.parameters.scales {
            let delay = world.nemesis.start + world.rng.u64(..world.nemesis.duration);
            world.after(delay, Event::Scale);
        }
    }

    fn start(world: &mut World, at: usize) -> Process {
        let mut process = world.new_process(at);
        if world.kind.parameters.fsync.is_some() {
            process.store.engine.set_replica(true);
            let delay = ms(world.rng.u64(..100));
            world.after_on(delay, at, Event::Load { at });
        }
        process
    }

    fn wake(world: &mut World, at: usize) {
        world.end_round(at);
    }

    fn receive(world: &mut World, at: usize, sender: usize, Envelope { from, message }: Envelope) {
        match message {
            Message::Request(request) => {
                if let ControllerRequest::Renew { position, .. } = request
                    && let Some(process) = &mut world.nodes[at].process
                    && let Some(answer) = process.polled.get_mut(&sender)
                {
                    let is_active = process
                        .controller
                        .as_ref()
                        .is_some_and(|it| it.controller().is_active());
                    *answer = is_active.then(|| (from.clone(), position));
                }
                world.controller_event(at, control::Event::Request(from, request))
            }
            message => world.step_node(at, Input::Message { from, message }),
        }
    }

    fn handle(world: &mut World, event: Event) {
        match event {
            Event::Disconnected { at, name } => world.step_node(at, Input::Disconnected(name)),
            Event::Kill { at, generation } => {
                if world.is_running(at, generation) {
                    world.kill(at);
                    world.start_after(ms(5), at);
                }
            }
            Event::Propose { at, id, request } => world.group_request(at, id, request),
            Event::Client { client } => world.start_request(client),
            Event::Request { client, op, at } => match world.stalled_events(at) {
                Some(events) => events.push(event),
                None => world.request(client, op, at),
            },
            Event::Reply { op, reply, .. } if world.is_scripted() => world.on_plan_reply(op, reply),
            Event::Reply { client, op, reply } => world.on_reply(client, op, reply),
            Event::ClientTimeout { client, number } => world.on_client_timeout(client, number),
            Event::Input { at, input } => world.read_waiting_input(at, input),
            Event::Keepalive { at } => world.tick_keepalive(at),
            Event::EndStall { at, since } => world.end_stall(at, since),
            Event::ExpectPrimary { at, role } => world.check_still_primary(at, role),
            Event::ExpectFailover { role } => world.check_failed_over(role),
            Event::Load { at } => world.load(at),
            Event::PollRepair { at } => world.poll_repair(at),
            Event::Restart { at } if world.phase == Phase::Faults => world.restart(at),
            Event::Restart { .. } => {}
            Event::LogWritten { at } => world.finish_log_write(at),
            Event::Flush { at } => world.flush_all(at),
            Event::Pipeline { at } => world.run_pipeline(at),
            Event::Scale => world.scale(),
            Event::ScaleIn => world.scale_in(),
            Event::Reconcile => world.reconcile(),
            Event::Observed { map } => world.on_observed(&map),
            Event::SetLayout { at, layout } => {
                world.controller_event(at, control::Event::SetLayout(layout))
            }
        }
    }

    fn check(world: &mut World) -> Option<String> {
        match world.phase {
            Phase::Healing => world.not_healed(),
            _ => world.not_converged(),
        }
    }

    fn on_exit(world: &mut World, _: usize, process: Process) {
        if process.controller.is_some() {
            world.kind.oracle.voter_exited_at = world.now();
        }
    }

    fn on_phase(world: &mut World) {
        world.kind.oracle.served.clear();
        if world.phase == Phase::Healing {
            (0..world.nodes.len()).for_each(|at| world.measure_snapshot(at));
        }
    }

    fn leaders(world: &World) -> Vec<usize> {
        let shards = world.kind.map.shards.iter();
        let primaries = shards.filter_map(|shard| shard.primary.as_ref());
        primaries
            .filter_map(|id| world.node_named(&id.name))
            .collect()
    }

    fn fault(world: &mut World, victim: usize) {
        world.random_fault(victim);
        if world.kind.parameters.one_crash {
            world.nemesis.faults.clear();
        }
    }

    /// As in production, an election takes less than one lease.
    fn configure_member(&self, _: usize, config: &mut quorate_multi_raft_core::Config) {
        config.election_timeout = Duration::from_millis(100);
        config.heartbeat_interval = Duration::from_millis(30);
        config.request_timeout = Duration::from_millis(200);
        // A plan has no clients of this kind, and keeps the default limits.
        if !self.clients.is_empty() {
            draw_raft_limits(config);
        }
    }

    fn on_group_event(world: &mut World, at: usize, event: GroupEvent<'_>) {
        match event {
            GroupEvent::Committed(applied) => world.on_commit(applied.command.clone()),
            event => world.notify_controller(at, event),
        }
    }

    fn describe(Envelope { from, message }: &Envelope) -> String {
        match message {
            Message::Response(ControllerResponse::Map(map)) => format!("map {}", map.version),
            message => format!("{from} {message:?}"),
        }
    }

    fn lagging(world: &World) -> Option<String> {
        world.not_replicated()
    }

    fn audit(world: &mut World, at: usize) {
        world.audit_node(at);
    }

    fn check_promises(world: &mut World) {
        while let Some(at) = world.kind.changed_nodes.pop() {
            world.check_promises_of(at);
        }
    }

    fn is_reply(envelope: &Envelope) -> bool {
        replays::is_reply(&envelope.message)
    }

    fn state_for_replay(world: &mut World, at: usize, reply: &Envelope) -> String {
        world.state_for_replay(at, &reply.message)
    }

    fn transfer_bytes(envelope: &Envelope) -> u64 {
        match &envelope.message {
            Message::Replication(ReplicationMessage::Data {
                payload: Payload::Snapshot(chunk),
                ..
            }) => chunk.len() as u64,
            _ => 0,
        }
    }

    fn max_recovery_bytes(world: &World, at: usize) -> u64 {
        world.max_recovery_bytes(at)
    }

    fn max_step_bytes(&self) -> usize {
        match self.parameters.dataset {
            // A full send window for each of three receivers.
            Dataset::Evicting | Dataset::LargeValues => 12 << 20,
            _ => 512 << 10,
        }
    }

    fn bugs() -> Vec<Bug> {
        bugs_of!(quorate_cache_core)
    }
}

impl MetadataKind for Cache {
    type Controller = Controller;

    fn driver(process: &mut Process) -> Option<&mut Driver<Controller>> {
        process.controller.as_mut()
    }

    fn on_output(world: &mut World, at: usize, (to, message): (Name, Message)) {
        world.send_to(at, &to, message);
    }

    /// Sometimes deposes a controller between its decision to promote and the proposal, which the next leader then receives.
    fn on_request(world: &mut World, at: usize, id: u64, request: Request) {
        let may_delay = world.kind.parameters.leader_changes && world.phase == Phase::Faults;
        let replaces_primary = matches!(&request, Request::VersionedWrite { write, .. } if world.check_proposal(at, &write.command));
        if !(may_delay && replaces_primary && world.rng.bool()) {
            return world.group_request(at, id, request);
        }
        world.counters.add("promotions delayed");
        world.transfer_leadership(at);
        let delay = ms(world.rng.u64(20..300));
        world.after_on(delay, at, Event::Propose { at, id, request });
    }
}
