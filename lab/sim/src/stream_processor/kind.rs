//! Connects the StreamProcessor to the simulation harness, by implementing [`Kind`].

use bytes::Bytes;
use fastrand::Rng;
use quorate_multi_raft_core::metadata::Driver;
use quorate_stream_processor_core::coordinator::Output;
use quorate_stream_processor_core::{Coordinator, Input, Machine, Report, describe_message};
use quorate_wire::stream_processor::{self as wire, Job};

use super::brokers::Brokers;
use super::faults::nemesis;
use super::oracle::Oracle;
use super::parameters::{NODES, Parameters, Slow};
use super::queries::Query;
use super::state::{
    CHECKPOINT, COMMIT, COMPACTION, Event, MOVE, Process, RESTORE, StreamProcessor, World,
};
use crate::harness::{
    Config, DataShape, ELECTION, FaultRates, GroupConfig, GroupEvent, Guarantee, Kind,
    MetadataKind, Phase, draw_raft_limits,
};
use crate::queue::ms;
use crate::seeds::{Bug, bugs_of};

impl Kind for StreamProcessor {
    const NAME: &str = "streams";
    const COVERAGE: &[&str] = &[
        "checkpoints aborted",
        "compactions",
        "deltas merged",
        "copies compared with the checkpoint",
        "writes held back compared with the checkpoint",
        "crashes that lose writes held back",
        "paused owners replaced",
        "members removed",
        "members that return to their key groups",
        "planned restarts",
        "feature levels raised in a running job",
        "refused edits",
        "full volumes",
        "corrupt checkpoint files",
        "broker failovers",
        "broker requests that arrive after their timeout",
        "undecodable records",
        "power losses of CommitLog",
        "topics created after the job",
        "partitions added",
        "savepoints restored",
        "stops behind published output",
        "recoveries during the fault phase",
        "savepoints that outlive a segment",
        "slow runs",
        "pauses longer than every timeout",
        "lost volumes of Raft voters",
        "rebuilds",
        "loads that outlast the failure timeout",
        "loads that outlast the checkpoint interval",
        "transfers during recovery",
        "directives replayed after newer ones",
        "clean stops that write back",
        "busy workers",
        "hanging workers",
        "reports repeated by a keepalive",
        "truncates",
        "placeholders",
    ];
    const OPERATIONS: &[&str] = &[ELECTION, CHECKPOINT, COMMIT, COMPACTION, MOVE, RESTORE];
    const GUARANTEES: &[Guarantee] = &[
        ("Exactly once", "duplicate output:", "restores"),
        ("At least once", "lost output:", "at-least-once runs"),
        ("Order", "out of order:", "output records"),
        (
            "Long outage",
            "lost output:",
            "outages that outlast transactions and producer IDs",
        ),
        (
            "Scaling or upgrade",
            "a planned change restarted the job",
            "moves",
        ),
        ("Lost volume", "is not replaced", "lost volumes"),
        (
            "Unreadable checkpoint",
            "wrong result:",
            "stops at an unreadable checkpoint",
        ),
        ("Late or undecodable record", "wrongly late:", "late events"),
        ("Edited script", "wrong result:", "compatible edits"),
    ];
    type Process = Process;
    type Message = Bytes;
    type Event = Event;

    fn new(shape: DataShape, rng: &mut Rng) -> (Self, Config<Self>) {
        let parameters = Parameters::draw(shape, rng);
        let brokers = Brokers::new(parameters.is_on_commit_log, rng);
        let job = Job {
            generation: 1,
            replicas: parameters.draw_replicas(rng),
            sql: parameters.script.sql(false),
            bootstrap_servers: Some(brokers.bootstrap_servers()),
            guarantee: if parameters.is_exactly_once {
                wire::Guarantee::ExactlyOnce
            } else {
                wire::Guarantee::AtLeastOnce
            },
            checkpoint_interval_ms: rng.u64(40..250),
            standby_copies: rng.u32(..2),
            dead_letter_topic: parameters
                .has_dead_letter_topic
                .then(|| Query::DeadLetters.topic()),
            ..Job::default()
        };
        let config = Config {
            nodes: NODES,
            network: FaultRates::draw(rng, 30, 30, 10),
            max_drift: 10_000,
            max_wall_offset: ms(5000),
            nemesis: nemesis(&parameters, rng),
            group: Some(GroupConfig {
                feature_level: quorate_stream_processor_core::FEATURE_LEVEL,
                counts_snapshots: true,
                replays_replies: true,
                delays_commit_notices: true,
                upgrade_at: ms(parameters.upgrade_at_ms.unwrap_or(0)),
                ..GroupConfig::new(parameters.voters, Machine)
            }),
            recovery_timeout: ms(if parameters.slow.is_some() {
                60_000
            } else {
                8000
            }),
            description: format!("{parameters:?}"),
        };
        let kind = Self {
            oracle: Oracle::new(&parameters),
            call_loss: rng.u32(..40) * u32::from(parameters.has_failures && rng.bool()),
            checkpointed_at: 0,
            checkpoint_requests: Vec::new(),
            recovery: None,
            pin_tested_at: None,
            has_been_silent: false,
            fewest_replicas: job.replicas,
            parameters,
            job,
            metadata: Default::default(),
            history: Default::default(),
            healed_epoch: 0,
            recovery_bytes: 0,
            lost_volume_epoch: None,
            long_pause_until: None,
            survivor: None,
            volumes: Default::default(),
            state: Default::default(),
            worker_ids: Default::default(),
            brokers,
            is_flushing: false,
            calls_delayed_until: [0; NODES],
            fails_next_barrier: false,
            is_producing: false,
            skipped_ms: 0,
            brokers_skipped_ms: 0,
            restored: None,
            calls: Default::default(),
            last_call: 0,
        };
        (kind, config)
    }

    fn begin(world: &mut World) {
        world
            .counters
            .add_if("at-least-once runs", !world.kind.parameters.is_exactly_once);
        world
            .counters
            .add_if("slow runs", world.kind.parameters.slow.is_some());
        if let Some(Slow::Transfers(rate)) = world.kind.parameters.slow {
            world.limit_transfer_rate(rate);
        }
        if world.kind.parameters.slow == Some(Slow::Links) {
            world.slow_down(ms(20));
        } else if world.rng.bool() {
            // Behind one slow link, a worker is still in an epoch that the others have left.
            let from = world.rng.usize(..3);
            let to = (from + world.rng.usize(1..3)) % 3;
            world
                .network
                .set_latency(from, to, ms(world.rng.u64(10..50)));
        }
        for node in &mut world.nodes[world.kind.parameters.voters..] {
            node.is_wanted = false;
        }
        world.prepare_topics();
        world.reconcile_job();
        world.produce_events();
    }

    fn start(world: &mut World, at: usize) -> Process {
        world.new_process(at)
    }

    fn wake(world: &mut World, at: usize) {
        world.poll_worker(at);
        world.tick_controller(at);
    }

    fn receive(world: &mut World, at: usize, _: usize, message: Bytes) {
        // As in the server, a report does not wait for the worker.
        match Report::from_message(&message) {
            Some(report) => world.deliver_report(at, report),
            None => world.step_worker(at, Input::Message(message)),
        }
    }

    fn handle(world: &mut World, event: Event) {
        match event {
            Event::Keepalive(at) => world.run_keepalive(at),
            Event::EndLongPoll(at) => world.end_long_poll(at),
            Event::Produce => world.produce_events(),
            Event::Reconcile => world.reconcile_job(),
            Event::Input(at, input) => world.step_worker(at, input),
            Event::Task(at, task) => world.run_stream_task(at, task),
            Event::Call(call, attempt) => world.handle_call(call, attempt),
            Event::ExpireTransactions => world.expire_transactions(0),
            Event::HealBrokers => world.heal_brokers(),
            Event::HealVolumes => world.heal_volumes(),
            Event::Flush => world.flush_brokers(),
            Event::Export(at) => world.export_savepoint(at),
        }
    }

    fn check(world: &mut World) -> Option<String> {
        if world.phase == Phase::Healing {
            return None;
        }
        world.check_output();
        world.kind.oracle.missing().or_else(|| world.untested_pin())
    }

    fn lagging(world: &World) -> Option<String> {
        world.unhealthy()
    }

    fn audit(world: &mut World, at: usize) {
        world.audit_copies(at);
    }

    fn max_step_bytes(&self) -> usize {
        16 << 20
    }

    fn check_promises(world: &mut World) {
        world.check_metadata_of_workers();
        world.check_promised_files();
    }

    /// A directive answers a report, and each frame acknowledges those of its peer.
    fn is_reply(message: &Bytes) -> bool {
        !Report::is_in(message)
    }

    fn state_for_replay(world: &mut World, at: usize, reply: &Bytes) -> String {
        world.state_for_replay(at, reply)
    }

    fn max_recovery_bytes(world: &World, _: usize) -> u64 {
        world.max_recovery_bytes()
    }

    fn fault(world: &mut World, victim: usize) {
        // At their usual rate, the other faults would end the pause by killing its process.
        if !world.is_in_long_pause() || world.rng.u8(..32) == 0 {
            world.random_fault(victim);
        }
    }

    fn on_exit(world: &mut World, at: usize, process: Process) {
        let held_back = world.held_back_groups(at, &process);
        world
            .counters
            .add_if("crashes that lose writes held back", !held_back.is_empty());
        world.kind.volumes.state[at].crash(&mut world.rng);
    }

    fn on_phase(world: &mut World) {
        match world.phase {
            Phase::Faults => {}
            Phase::Healing => {
                world.kind.healed_epoch = world.kind.metadata.checkpoint.epoch;
                world.kind.calls_delayed_until = [0; NODES];
                world.heal_brokers();
                world.heal_volumes();
                if world.kind.parameters.shrinks_and_returns && world.kind.job.replicas == 1 {
                    world
                        .counters
                        .add("members that return to their key groups");
                    let replicas = world.kind.parameters.draw_replicas(&mut world.rng);
                    world.set_replicas(replicas, 0);
                }
            }
            Phase::Draining => world.close_windows(),
            Phase::Over => {
                (0..NODES).for_each(|at| world.export_savepoint(at));
                world.counters.add_if(
                    "tables with a row of an aborted epoch",
                    world.kind.oracle.has_aborted_row(),
                );
                world.run_restored_job();
                world
                    .counters
                    .add_many("output records", world.kind.oracle.records as u32);
            }
        }
    }

    fn configure_member(&self, _: usize, config: &mut quorate_multi_raft_core::Config) {
        if self.parameters.has_small_raft_limits {
            draw_raft_limits(config);
        }
    }

    fn on_group_event(world: &mut World, at: usize, event: GroupEvent<'_>) {
        match event {
            GroupEvent::Committed(applied) => world.on_metadata_command(&applied.command),
            event => world.notify_controller(at, event),
        }
    }

    fn describe(message: &Bytes) -> String {
        describe_message(message)
    }

    fn bugs() -> Vec<Bug> {
        bugs_of!(quorate_stream_processor_core)
    }
}

impl MetadataKind for StreamProcessor {
    type Controller = Coordinator;

    fn driver(process: &mut Process) -> Option<&mut Driver<Coordinator>> {
        process.coordinator.as_mut()
    }

    fn on_output(world: &mut World, at: usize, output: Output) {
        match output {
            Output::Send(to, message) => world.send_named(at, &to, message),
            Output::Status(status) => world.process_mut(at).status = status,
            Output::Restarting(reason) => {
                world.note_missed_heartbeats(at);
                world
                    .trace
                    .event(world.now(), &[3], || format!("-- restart: {reason}"));
            }
        }
    }
}
