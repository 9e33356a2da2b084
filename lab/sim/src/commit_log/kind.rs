//! Connects the CommitLog to the harness, by implementing [`Kind`].

use std::sync::Arc;

use fastrand::Rng;
use quorate_commit_log_core::cluster::{Envelope, Message, MetadataMachine, ReplicaAction};

use super::classic_consumer::ClassicConsumer;
use super::client::state::Client;
use super::oracle::Oracle;
use super::parameters::{GroupProtocol, Parameters};
use super::process::Process;
use super::state::{
    BACKUP, COMPACTION, CommitLog, Event, FaultState, ISR_CHANGE, LEADER_CHANGE, REBALANCE,
    RECORD_DELETION, REPLICA_COPY, TRANSACTION_END, TRUNCATION, World,
};
use super::{classic_group, groups, plan, replays, transactions};
use crate::harness::{
    Config, DataShape, ELECTION, GroupConfig, GroupEvent, Guarantee, Kind, Nemesis, Phase,
    draw_raft_limits, metered,
};
use crate::queue::{Time, ms};
use crate::seeds::{Bug, bugs_of};

/// The largest difference between two wall clocks: two hours.
const MAX_CLOCK_SKEW: Time = ms(7_200_000);
/// By this time the metadata group has usually formed.
const CLIENTS_START: Time = ms(250);
/// How often a recovering broker may be sent all data. A deposed leader and a repeated fetch can
/// each add a copy.
const MAX_RECOVERY_COPIES: u64 = 3;

impl Kind for CommitLog {
    const NAME: &str = "logs";
    const COVERAGE: &[&str] = &[
        "replication factors lowered",
        "replication factors raised",
        "expired transactional IDs checked after a crash",
        "broker counts changed",
        "topics altered",
        "unclean elections requested",
        "ends of leader epochs checked",
        "batches acknowledged",
        "batches refused",
        "records read",
        "cold reads",
        "reassignments",
        "transactions committed",
        "transactions aborted",
        "late transactional requests",
        "replicas checked",
        "durability checks",
        "offsets committed",
        "offsets read",
        "request timeouts",
        "partition leader changes",
        "leaders elected from the ELR",
        "leaderless partitions",
        "ISR expansions",
        "Raft leader changes",
        "group requests with an unknown outcome",
        "messages lost",
        "messages delivered twice",
        "messages delivered after newer ones",
        "follower truncations",
        "crashes",
        "controlled shutdowns",
        "power losses",
        "outages",
        "outages with a late return",
        "outages that spare a stale broker",
        "power losses without fsync",
        "partitions",
        "links cut in one direction only",
        "process pauses",
        "disk stalls",
        "disks replaced",
        "bits flipped",
        "sectors that cannot be read",
        "corruptions found by scrubbing",
        "log tails damaged in a power loss",
        "damaged tails of an only replica",
        "damaged tails of a sole ISR member",
        "partitions compacted",
        "followers that must copy a long log",
        "leader crashes during an ISR expansion",
        "preferred leader elections",
        "static member restarts",
        "starts on a full volume",
        "volumes filled before a log is created",
        "backups restored",
        "responses to a mixed group",
        "commits with a stale member epoch",
        "zombie requests refused",
        "transactional commits of a group member",
        "transactional commits of a fenced member",
        "earlier batches sent again",
        "slow clusters",
        "clusters with slow transfers",
        "transfers during recovery",
        "pauses longer than every timeout",
        "replies replayed",
        "lost volumes of Raft voters",
        "disks checked after an exit",
        "volumes lost during other faults",
        "volume snapshots restored",
        "topic directories deleted",
        "manifests deleted",
        "stale disks in an outage",
        "cleaned ranges checked",
        "user changes acknowledged",
        "logins of stored users",
        "logins refused",
        "connections closed with their password",
        "restarts during a controller request",
        "declared replication factors reached",
        "declared replication factors refused",
        "declared replication factors without a move",
        "groups deleted",
        "group offsets deleted",
        "deletions in an active group refused",
        "deletions by retention.bytes",
        "records found by timestamp",
        "transactions aborted by an administrator",
        "invalid aborts refused",
    ];
    const OPERATIONS: &[&str] = &[
        ELECTION,
        REBALANCE,
        TRUNCATION,
        REPLICA_COPY,
        ISR_CHANGE,
        TRANSACTION_END,
        RECORD_DELETION,
        LEADER_CHANGE,
        COMPACTION,
        BACKUP,
    ];
    const GUARANTEES: &[Guarantee] = &[
        (
            "`acks=all`, `brokers: 3`",
            "durability: on broker",
            "durability checks",
        ),
        (
            "`acks=all`, `flush",
            "lost write: the log ends",
            "power losses without fsync",
        ),
        (
            "`acks=1`",
            "acks=1: broker",
            "batches acknowledged with acks=1",
        ),
        (
            "`brokers: 1`",
            "lost write: the log ends",
            "damaged tails of an only replica",
        ),
        ("Ordering", "duplicate: value", "records read"),
        (
            "Consumer groups",
            "a rebalance without a change of members",
            "coordinator moves without a rebalance",
        ),
        (
            "`group.protocol=consumer`",
            "a partition has two consumers",
            "consumer group heartbeats",
        ),
        (
            "Group expiry",
            "offsets: OffsetFetch returned",
            "expired offsets read",
        ),
        ("Compaction", "is missing: {entry", "partitions compacted"),
        (
            "A replica that was down",
            "is missing: {entry",
            "full follower truncations",
        ),
        (
            "Topic deletion",
            "an offset outlives its topic",
            "topic deletions",
        ),
        (
            "`DeleteRecords`",
            "DeleteRecords: broker",
            "record deletions acknowledged",
        ),
        (
            "Placement",
            "placement: a new partition",
            "placements checked",
        ),
        (
            "Clocks",
            "loses its membership",
            "starts with a skewed clock",
        ),
        (
            "Commit",
            "was committed and is missing",
            "transactions committed",
        ),
        (
            "Late batches",
            "a transaction hangs",
            "late transactional requests",
        ),
        (
            "Clients with KIP-890",
            "torn transaction:",
            "late transactional requests",
        ),
        (
            "Older clients",
            "aborted read:",
            "transactions committed without KIP-890",
        ),
        ("Timeout", "is aborted early", "transactions timed out"),
        (
            "Compaction and retention",
            "is deleted while its transaction is open",
            "open transactions checked against retention",
        ),
        (
            "`quorate kafka`",
            "aborted read:",
            "committed transactions browsed",
        ),
        (
            "Upgrades",
            "upgrade: the metadata uses",
            "metadata checked before an upgrade",
        ),
        ("A broker dies", "failover time:", "failover times checked"),
        (
            "A broker is partitioned",
            "is committed up to",
            "partitions",
        ),
        (
            "The ISR is below",
            "too small an ISR accepts",
            "batches refused below the minimum ISR",
        ),
        (
            "A volume is full",
            "does not serve an intact log",
            "records read from a full volume",
        ),
        (
            "Restart or upgrade",
            "is under-replicated, with ISR",
            "clean shutdowns",
        ),
        (
            "A partition has no leader",
            "unclean election:",
            "leaderless partitions",
        ),
        (
            "Corrupt data",
            "inconsistent offset:",
            "corruptions found by scrubbing",
        ),
    ];
    type Process = Process;
    type Message = Envelope;
    type Event = Event;

    fn new(shape: DataShape, rng: &mut Rng) -> (Self, Config<Self>) {
        let parameters = Parameters::draw(shape, rng);
        let admin = u32::from(parameters.administration);
        let config = Config {
            nodes: parameters.brokers,
            network: parameters.network,
            max_wall_offset: if parameters.clock_skew {
                MAX_CLOCK_SKEW
            } else {
                0
            },
            nemesis: Nemesis {
                faults: vec![
                    (2, parameters.power_losses, World::lose_power),
                    (2, parameters.crashes, World::crash),
                    (1, parameters.crashes, World::controlled_shutdown),
                    (1, parameters.outages, World::outage),
                    (
                        2,
                        parameters.staggered_outages,
                        World::outage_with_late_return,
                    ),
                    (1, parameters.staggered_outages, World::crash_before_outage),
                    (2, parameters.partitioned, World::partition),
                    (1, parameters.one_way, World::cut_one_way),
                    (2, parameters.one_way, World::delay_one_way),
                    (2, parameters.full_volumes, World::fill_volume),
                    (2, parameters.pauses, World::pause),
                    (2, parameters.long_pauses, World::long_pause),
                    (4, parameters.loses_volume, World::lose_volume_during_faults),
                    (
                        2,
                        parameters.crashes && parameters.stored_users,
                        World::restart_during_request,
                    ),
                    (1, parameters.leader_changes, World::transfer_leadership),
                    (1, parameters.slow_disks, World::stall_disk),
                    (
                        4,
                        parameters.brokers > 3 && parameters.slowness == 0,
                        World::reassign,
                    ),
                    (4 * admin, parameters.brokers > 3, World::resize),
                    (2 * admin, !parameters.declares_factor, World::alter_topic),
                    (3 * admin, true, World::change_bulk_topic),
                    (3 * admin, true, World::clean_shutdown),
                ],
                start: CLIENTS_START + ms(if parameters.early_faults { 0 } else { 200 }),
                duration: parameters.fault_duration,
                interval: parameters.fault_interval,
                max_downtime: ms(900),
                max_partition: ms(800),
                max_pause: ms(700),
                longest_timeout: parameters.longest_timeout(),
            },
            group: Some(GroupConfig {
                feature_level: quorate_commit_log_core::cluster::FEATURE_LEVEL,
                upgrade_at: parameters.upgrade_at,
                network: parameters.raft_network,
                counts_snapshots: true,
                replays_replies: true,
                delays_commit_notices: true,
                ..GroupConfig::new(parameters.voters(), MetadataMachine)
            }),
            recovery_timeout: ms(15_000),
            description: format!("{parameters:?}"),
            ..Config::default()
        };
        let logs = CommitLog {
            clients: Client::all(&parameters),
            oracle: Oracle::new(parameters.compacts),
            metadata: Arc::default(),
            applied_requests: Default::default(),
            logs: Default::default(),
            query_response: None,
            backups: Default::default(),
            faults: FaultState::default(),
            bulk: Default::default(),
            consumers: Default::default(),
            classic_group: Default::default(),
            offset_deletion: Default::default(),
            transactions: Default::default(),
            users: Default::default(),
            declared_factor: None,
            written_bytes: 0,
            exited: Vec::new(),
            heartbeats: Vec::new(),
            maintenance: None,
            skipped_ms: 0,
            parameters,
        };
        (logs, config)
    }

    fn begin(world: &mut World) {
        // A plan's topic must find all brokers registered.
        let start = if world.is_scripted() {
            ms(400)
        } else {
            CLIENTS_START
        };
        // Non-voters may start after topics exist.
        for at in world.kind.parameters.voters()..world.nodes.len() {
            if world.rng.bool() && !world.is_scripted() {
                world.nodes[at].is_wanted = false;
                let delay = world.rng.u64(..ms(800));
                world.after(delay, Event::Join { at });
            }
        }
        if world.kind.parameters.bulk_client {
            world.kind.bulk.allows_unclean_election =
                world.kind.parameters.administration && world.rng.bool();
            world.after(start, Event::Bulk);
        }
        if !world.is_scripted() {
            world.aim_at_workload();
            world.slow_down(world.kind.parameters.slowness);
            world.after(start, Event::Queries);
        }
        if let Some(rate) = world.kind.parameters.transfer_rate {
            world.limit_transfer_rate(rate);
        }
        if world.kind.parameters.stored_users {
            world.after(start, Event::Users);
        }
        if world.kind.parameters.declares_factor {
            world.after(start, Event::Declarations);
        }
        if world.kind.parameters.backups {
            world.after(world.nemesis.start, Event::Backup);
        }
        if world.kind.parameters.group == Some(GroupProtocol::Mixed) {
            for consumer in &mut world.kind.consumers {
                consumer.classic = ClassicConsumer::draw(&mut world.rng);
            }
        }
        if world.kind.parameters.group.is_some() {
            world.after(start, Event::GroupClients);
        }
        if world.kind.parameters.deletes_offsets {
            world.after(start, Event::OffsetDeletion);
        }
        if world.kind.parameters.transactions {
            for client in 0..transactions::state::CLIENTS {
                world.after(start, Event::Transaction { client, after: 0 });
            }
        }
        for client in 0..world.kind.clients.len() {
            world.after(start, Event::Client { client });
        }
    }

    fn start(world: &mut World, at: usize) -> Process {
        world.start_broker(at)
    }

    fn wake(world: &mut World, at: usize) {
        world.tick_broker(at);
        world.tick_controller(at);
        world.check_failover_time(at);
    }

    fn receive(world: &mut World, at: usize, _: usize, envelope: Envelope) {
        match envelope.message.is_for_controller() {
            true => {
                world.observe_heartbeat(at, &envelope);
                world.controller_event(at, envelope)
            }
            false if matches!(envelope.message, Message::ReplicaFetch(_)) => world
                .with_broker(at, |broker, now| {
                    metered(|| broker.handle_message(envelope, now))
                }),
            false => world.with_broker(at, |broker, now| broker.handle_message(envelope, now)),
        }
    }

    fn handle(world: &mut World, event: Event) {
        match event {
            Event::Join { at } => {
                world.nodes[at].is_wanted = true;
                world.start_after(0, at);
            }
            Event::Flush { at } => world.begin_flush(at),
            Event::Flushed { at, flushes } => world.end_flush(at, flushes),
            Event::Read { at, mut job } => {
                metered(|| job.run());
                world.with_broker(at, |broker, now| broker.end_read(job, now));
            }
            Event::Transaction { client, after } => world.step_transaction(client, after),
            Event::TransactionRequest {
                connection,
                at,
                frame,
                may_be_late,
            } => world.handle_transaction_request(connection, at, frame, may_be_late),
            Event::Response {
                client: plan::FIRST_CONNECTION..,
                frame,
                ..
            } => world.on_plan_response(frame),
            Event::Response {
                client: connection @ transactions::state::FIRST_CONNECTION..,
                frame,
                ..
            } => world.handle_transaction_response(connection, frame),
            Event::Response {
                client: connection @ groups::FIRST_CONNECTION..,
                frame,
                ..
            } => world.on_group_response(connection, frame),
            Event::Response {
                client: connection @ classic_group::FIRST_CONNECTION..,
                frame,
                ..
            } => world.on_classic_response(connection, frame),
            Event::GroupClients => world.step_group_clients(),
            Event::OffsetDeletion => world.step_offset_deletion(),
            Event::Client { client } => world.step_client(client),
            Event::Request {
                client,
                number,
                at,
                frame,
            } => world.handle_request(client, number, at, frame),
            Event::Response {
                client,
                frame,
                is_leader,
            } => world.handle_response(client, frame, is_leader),
            Event::Timeout { client, number } => world.client_timeout(client, number),
            Event::Crash { at, generation } if world.is_running(at, generation) => world.crash(at),
            Event::Crash { .. } => {}
            Event::PowerLoss { .. }
            | Event::DamageTail { .. }
            | Event::TotalOutage { .. }
            | Event::PartialOutage { .. }
            | Event::IsrExpansion { .. }
            | Event::RestartForRequest { .. }
                if world.phase != Phase::Faults => {}
            Event::PowerLoss { at } => world.power_loss(at),
            Event::DamageTail { at } => world.damage_tail(at),
            Event::TotalOutage { last } => world.total_outage(last),
            Event::PartialOutage { spared } => world.partial_outage(spared),
            Event::IsrExpansion { at, envelope } => world.deliver_isr_expansion(at, envelope),
            Event::Scrub { at, until } => world.scrub_until(at, until),
            Event::Restore(damaged) => world.restore(&damaged),
            Event::Bulk => world.step_bulk_client(),
            Event::Queries => world.step_queries(),
            Event::Users => world.step_users(),
            Event::AdminRequest { at } => world.send_admin_request(at),
            Event::RestartForRequest { at } => world.restart_for_request(at),
            Event::Declarations => world.step_declarations(),
            Event::Backup => world.take_backup(),
            Event::Clean {
                at,
                id,
                job,
                result,
            } => world.step_clean(at, id, *job, result),
            Event::Close { at } => world.close_broker(at),
            Event::FreeSpace { at } => world.nodes[at].disk.free_space(),
        }
    }

    fn on_group_event(world: &mut World, at: usize, event: GroupEvent<'_>) {
        if let GroupEvent::Committed(applied) = event {
            world.replay_committed(applied);
        }
        world.observe_controller(at, &event);
        world.notify_controller(at, event);
    }

    fn configure_member(&self, _: usize, config: &mut quorate_multi_raft_core::Config) {
        if self.parameters.small_raft_limits {
            draw_raft_limits(config);
        }
    }

    fn on_exit(world: &mut World, at: usize, _: Process) {
        world.kind.exited.push(at);
        world.kind.faults.last_exit_at = world.now();
    }

    fn leaders(world: &World) -> Vec<usize> {
        let topics = world.kind.metadata.topics.values();
        let partitions = topics.flat_map(|topic| &topic.partitions);
        partitions
            .filter_map(|partition| usize::try_from(partition.leader).ok())
            .collect()
    }

    fn fault(world: &mut World, victim: usize) {
        world.inject_fault(victim);
    }

    fn on_phase(world: &mut World) {
        world.prepare_clients();
        world.restore_batch_sizes();
        if world.phase == Phase::Draining && world.kind.parameters.new_disks {
            world.scrub_all();
        }
        // Records and offsets expire in skipped time, so these checks have run before it.
        if world.phase == Phase::Over && world.kind.skipped_ms == 0 {
            (0..world.nodes.len()).for_each(|at| world.check_bulk_replica(at));
            world.check_transactions();
        }
    }

    fn check(world: &mut World) -> Option<String> {
        let missing = world.missing_progress();
        world.step_maintenance(missing)
    }

    fn describe(envelope: &Envelope) -> String {
        match &envelope.message {
            Message::Metadata(metadata) => format!("metadata {}", metadata.version),
            message => format!("{message:?}").chars().take(400).collect(),
        }
    }

    fn lagging(world: &World) -> Option<String> {
        world.under_replicated()
    }

    fn check_promises(world: &mut World) {
        world.check_grants();
    }

    fn is_reply(envelope: &Envelope) -> bool {
        replays::is_reply(&envelope.message)
    }

    fn state_for_replay(world: &mut World, at: usize, reply: &Envelope) -> String {
        let process = world.nodes[at].process.as_ref().expect("it is running");
        replays::state_for_replay(process, &reply.message)
    }

    fn transfer_bytes(envelope: &Envelope) -> u64 {
        let Message::ReplicaFetchResponse(response) = &envelope.message else {
            return 0;
        };
        let sizes = response.partitions.iter().map(|data| match &data.action {
            ReplicaAction::Append(batches) => batches.len() as u64,
            ReplicaAction::Truncate(_) | ReplicaAction::TruncateFully(_) => 0,
        });
        sizes.sum()
    }

    fn max_recovery_bytes(world: &World, _: usize) -> u64 {
        MAX_RECOVERY_COPIES * world.kind.written_bytes + world.max_snapshot_bytes()
    }

    fn audit(world: &mut World, at: usize) {
        world.audit_broker(at);
    }

    fn max_step_bytes(&self) -> usize {
        // A coordinator loads its partition in one step, and each read allocates 4 KiB more than
        // its chunk.
        if self.parameters.tuning.replay_chunk_bytes < 4096 {
            16 << 20
        } else {
            1 << 20
        }
    }

    fn bugs() -> Vec<Bug> {
        bugs_of!(quorate_commit_log_core)
    }
}
