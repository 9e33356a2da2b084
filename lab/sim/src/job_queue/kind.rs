//! Connects the JobQueue to the harness. The first nodes are schedulers, the others workers.

use std::collections::BTreeMap;
use std::sync::Arc;

use fastrand::Rng;
use quorate_job_queue_core::controller::{Call, JobController, Output, Reply};
use quorate_job_queue_core::machine::{FORMAT, JobMachine};
use quorate_job_queue_core::state::{Rows, State};
use quorate_job_queue_core::storage::{ReadError, Store};
use quorate_job_queue_core::{agent, controller};
use quorate_multi_raft_core::metadata::Driver;
use quorate_multi_raft_core::{Request, read_state};
use serde_json::{Value, json};

use super::oracle::{CRON, LeaderClock, Oracle};
use super::pods::{Kubernetes, POD_TENANT};
use super::spec_changes::attempts;
use super::state::{
    Event, Files, GANG_TENANT, JobQueue, Load, Message, PARTIAL_BATCH, Process, ReplyTo,
    SINGLE_TENANT, START, STOP, TAKEOVER, World,
};
use crate::harness::{
    Config, DataShape, ELECTION, FaultMix, FaultRates, GROUP, GroupConfig, GroupEvent, Guarantee,
    Kind, MetadataKind, Nemesis, Phase, SNAPSHOT_TRANSFER, draw_raft_limits, draw_run_length,
    draw_size, side_rng,
};
use crate::queue::{Time, ms};
use crate::seeds::{Bug, bugs_of};

/// The time that a worker gets to catch up after an outage. The longest lease with its margins is 4.7 s.
const LONGEST_TIMEOUT: Time = ms(5000);
/// What a step may allocate for each job that it archives.
const ARCHIVED_JOB_BYTES: usize = 24 << 10;

fn random_policy(workers: usize, load: Load, rng: &mut Rng) -> Value {
    let mut share = |name| json!({ "name": name, "weight": rng.u32(1..4), "quota": { "cpu": rng.u32(0..4) }, "borrowingLimit": { "cpu": rng.u32(4..8) } });
    let mut tenants = Vec::from(["a", "b"].map(|name| {
        let mut tenant = share(name);
        tenant["queues"] = json!([share("x"), share("y")]);
        tenant
    }));
    let guaranteed = |name, cpu: usize| json!({ "name": name, "quota": { "cpu": cpu }, "queues": [{ "name": "x", "quota": { "cpu": cpu } }] });
    tenants.extend([guaranteed(SINGLE_TENANT, 3), guaranteed(GANG_TENANT, 6)]);
    if matches!(load, Load::Oversubscribed | Load::BlockedGang(_)) {
        tenants[1] = guaranteed("b", 3 * workers);
    }
    let starvation_seconds = match load {
        Load::Mixed => rng.u64(1..20),
        // A reservation binds other tenants only while the jobs in its way are younger than this.
        Load::BlockedGang(longest) => longest.div_ceil(ms(1000)),
        _ => rng.u64(1..3),
    };
    json!({
    "tenants": tenants,
    "workerPools": [{ "name": "w", "minReplicas": rng.usize(1..=workers), "maxReplicas": workers, "capacity": { "cpu": 3, "gpu": 2 } }],
    "scoring": rng.choice(["BinPack", "Spread", "LeastFragmentation"]),
    "gracePeriodSeconds": rng.u64(0..2),
    "minRunSeconds": rng.u64(0..2),
    "starvationSeconds": starvation_seconds,
    "maxLostAttempts": rng.choice([1, 2, 3, 10]),
    "scaleInDelaySeconds": 1,
        "webhooks": [{ "name": CRON }],
    // Shorter than the spec allows, so that faults often outlast it.
    "leaseSeconds": 2,
    })
}

/// Lowers the limits on stored logs and records in some seeds. A line of a log has about 50 bytes.
fn draw_retention(policy: &mut Value, oracle: &mut Oracle, rng: &mut Rng) {
    if rng.u8(..4) == 0 {
        policy["maxRecords"] = json!(draw_size(rng, 8));
    }
    if rng.u8(..4) == 0 {
        policy["maxLogBytes"] = json!(32 * draw_size(rng, 16));
    }
    if rng.u8(..4) == 0 {
        oracle.retention.max_job_log_bytes = 32 * draw_size(rng, 4) as u64;
    }
}

impl Kind for JobQueue {
    const NAME: &str = "jobs";
    const COVERAGE: &[&str] = &[
        "pools removed with unfinished jobs",
        "removed tenants archived",
        "histories pruned",
        "policies loaded by a leader",
        "attempts requeued by a rollout",
        "cron runs reported to a webhook",
        "attempts lost",
        "attempts preempted",
        "attempts timed out",
        "gangs started",
        "dependent tasks started",
        "batches fenced",
        "exit reports repeated",
        "takeovers",
        "workers drained",
        "submissions repeated",
        "broken workers taken out",
        "starts beside a cordon",
        "attempts requeued by a drain",
        "jobs failed for lost attempts",
        "parallelism limits reached",
        "successors checked",
        "followers started",
        "fan-outs failed fast",
        "backfills checked",
        "partial batches dropped",
        "lease expiries checked",
        "slow clusters",
        "jobs archived",
        "listings checked",
        "leases renewed during a takeover",
        "pauses longer than every timeout",
        "lost volumes of Raft voters",
        "clusters with slow transfers",
        "transfers during recovery",
        "replies replayed",
        "results read again from the archive",
        "sets of jobs cancelled",
        "backfills cancelled",
        "skipped times checked",
        "files uploaded",
        "files repaired",
        "removals refused for files",
        "schedulers removed with their files",
        "records deleted beyond their limit",
        "logs cut to their end",
        "logs of running jobs deleted",
        "logs of recent jobs deleted",
        "logs of archived jobs deleted",
        "Pods bound",
        "Pods refused",
        "placements of Pods withdrawn",
    ];
    const OPERATIONS: &[&str] = &[
        ELECTION,
        SNAPSHOT_TRANSFER,
        TAKEOVER,
        PARTIAL_BATCH,
        START,
        STOP,
    ];
    const GUARANTEES: &[Guarantee] = &[
        (
            "An acknowledged job",
            "is acknowledged but not committed",
            "takeovers",
        ),
        (
            "A repeated submission",
            "a submission was stored twice",
            "submissions repeated",
        ),
        (
            "At most one attempt",
            "starts while {other:?} runs",
            "attempts lost",
        ),
        ("Quotas", "has {sum} of {limit}", "attempts preempted"),
        ("Each attempt", "is billed twice", "usage records checked"),
        (
            "A job within",
            "guaranteed quota",
            "waits of guaranteed jobs checked",
        ),
        (
            "A gang within",
            "gang starvation",
            "waits of guaranteed gangs checked",
        ),
    ];

    type Process = Process;
    type Message = Message;
    type Event = Event;

    fn new(_: DataShape, rng: &mut Rng) -> (Self, Config<Self>) {
        let schedulers = [1, 1, 3, 3, 3, 3, 3, 5][rng.usize(..8)];
        let load = match rng.u8(..16) {
            0 => Load::Oversubscribed,
            1 | 2 => Load::Guaranteed,
            3 | 4 => Load::BlockedGang(ms(1000)),
            5 | 6 => Load::BlockedGang(ms(6000)),
            _ => Load::Mixed,
        };
        let workers = match load {
            Load::BlockedGang(_) => 2,
            _ => rng.usize(2..=4),
        };
        let mut policy = random_policy(workers, load, rng);
        let (side, mut oracle) = (&mut side_rng(rng), Oracle::default());
        draw_retention(&mut policy, &mut oracle, side);
        let has_pods = load == Load::Mixed && side.u8(..4) == 0;
        if has_pods && let Some(tenants) = policy["tenants"].as_array_mut() {
            let queues = json!([{ "name": "x" }]);
            tenants.push(json!({ "name": POD_TENANT, "namespace": "jobs", "queues": queues }));
        }
        // A guaranteed job is late only after seconds, and only behind a backlog.
        let (duration, max_backlog) = match load {
            Load::Mixed => (draw_run_length(rng, ms(3000)), draw_size(rng, 12)),
            Load::BlockedGang(longest) => (ms(6000), if longest > ms(1000) { 2 } else { 5 }),
            _ => (ms(rng.u64(5000..8000)), 16),
        };
        // The checks of guaranteed quotas assume that a batch commits quickly.
        let max_part_bytes =
            (load == Load::Mixed && rng.u8(..4) == 0).then(|| 256 * draw_size(rng, 8));
        let has_files = load == Load::Mixed && schedulers > 1 && rng.bool();
        let mix = FaultMix::draw(rng);
        let nemesis = Nemesis {
            faults: vec![
                (3, mix.enables(rng), World::crash),
                (2, mix.enables(rng), World::power_loss),
                (1, mix.enables(rng), World::outage),
                (3, mix.enables(rng), World::partition),
                (2, mix.enables(rng), World::cut_one_way),
                (2, mix.enables(rng), World::delay_one_way),
                (2, mix.enables(rng), World::pause),
                // A longer run costs little only with a small backlog.
                (
                    1,
                    load == Load::Mixed && mix.enables(rng),
                    World::long_pause,
                ),
                (2, mix.enables(rng), World::lose_volume),
                (8, has_files, World::begin_scale_in),
                (1, mix.enables(rng), World::stall_disk),
                (1, mix.enables(rng), World::stall_group_leader),
                (2, mix.enables(rng), World::transfer_leadership),
                // The parts of one batch never overtake each other.
                (
                    4,
                    load == Load::Mixed && max_part_bytes.is_none() && mix.enables(rng),
                    |world, _| world.kind.delays_next_write = true,
                ),
                (2, mix.enables(rng), World::drain_worker),
                (2, mix.enables(rng), World::break_worker),
                (3, mix.enables(rng), World::change_worker),
                (3, mix.enables(rng), World::edit_policy),
                // The checks of guaranteed quotas assume that a job may use any worker.
                (
                    4,
                    load == Load::Mixed && mix.enables(rng),
                    World::roll_worker,
                ),
                (3, mix.enables(rng), World::start_cron),
            ],
            duration,
            interval: ms(rng.u64(200..900)),
            max_downtime: ms(3000),
            max_partition: ms(5000),
            max_pause: ms(4000),
            longest_timeout: LONGEST_TIMEOUT,
            ..Nemesis::default()
        };
        let config = Config {
            nodes: schedulers + workers,
            network: FaultRates::draw(rng, 30, 50, 50),
            max_drift: 20_000,
            max_wall_offset: ms(2000),
            nemesis,
            group: Some(GroupConfig {
                feature_level: FORMAT,
                max_snapshot_write: if load == Load::Mixed && rng.u8(..4) == 0 {
                    ms(300)
                } else {
                    0
                },
                counts_snapshots: true,
                replays_replies: true,
                delays_commit_notices: true,
                ..GroupConfig::new(schedulers, JobMachine)
            }),
            recovery_timeout: ms(120_000),
            description: format!(
                "{schedulers} schedulers, {load:?}, parts of {max_part_bytes:?}, {policy}"
            ),
        };
        let policy = Arc::new(serde_json::from_value(policy).expect("the policy is valid"));
        (
            Self {
                schedulers,
                latest_policy: Arc::clone(&policy),
                loaded_policies: BTreeMap::new(),
                cron: None,
                files: has_files.then(|| Files::new(schedulers)),
                kubernetes: has_pods.then(Kubernetes::default),
                // The checks of guaranteed quotas assume that a batch commits quickly.
                transfer_rate: (load == Load::Mixed && rng.u8(..3) == 0)
                    .then(|| (32 << 10) * draw_size(rng, 16) as u64),
                returned_results: BTreeMap::new(),
                removal: None,
                policy,
                submissions: Vec::new(),
                oracle,
                load,
                max_backlog,
                max_part_bytes,
                max_recent_bytes: [0, 0, 8 << 10, usize::MAX][rng.usize(..4)],
                // Longer than a lease. The checks of guaranteed quotas assume a quick takeover.
                max_load_time: if load == Load::Mixed && rng.u8(..4) == 0 {
                    ms(4000)
                } else {
                    0
                },
                draws_raft_limits: max_part_bytes.is_none(),
                delays_next_write: false,
                drops_exit_responses: rng.bool(),
                clocks: BTreeMap::new(),
                epochs: BTreeMap::new(),
                probes: BTreeMap::new(),
                waits: BTreeMap::new(),
            },
            config,
        )
    }

    fn begin(world: &mut World) {
        if !world.is_scripted() {
            world.after(ms(200), Event::ClientStep);
            if let Some(rate) = world.kind.transfer_rate {
                world.limit_transfer_rate(rate);
            }
            if world.kind.load == Load::Mixed && world.rng.u8(..3) == 0 {
                world.start_cron(0);
            }
            if world.kind.load == Load::Mixed
                && world.kind.max_part_bytes.is_none()
                && world.rng.u8(..5) == 0
            {
                world.slow_down(ms(15));
            }
        }
    }

    fn configure_member(&self, _: usize, config: &mut quorate_multi_raft_core::Config) {
        if self.draws_raft_limits {
            draw_raft_limits(config);
            // A short run commits too little for a snapshot otherwise.
            config.compact_after_entries = config.compact_after_entries.min(12);
            config.keep_entries %= 4;
        }
    }

    fn start(world: &mut World, at: usize) -> Process {
        if at >= world.kind.schedulers {
            return Process::Worker(Box::new(world.new_worker(at)));
        }
        if world.kind.files.is_some() {
            world.after_on(ms(100), at, Event::Sweep(at));
        }
        world.start_backend(at);
        let (node, now) = (&world.nodes[at], world.clock(at));
        let wall_clock = node.clock.wall(world.now()).as_millis() as u64;
        let policy = world.kind.latest_policy.clone();
        world
            .kind
            .loaded_policies
            .insert(at, (policy.clone(), Default::default()));
        let clock = LeaderClock {
            read_at: world.now(),
            reading_ms: wall_clock,
            rate: node.clock.rate,
        };
        world.kind.clocks.insert(at, clock);
        let mut controller = JobController::new(
            node.name.to_string(),
            Store::from(node.disk.raft.store.clone()),
            world.kind.max_recent_bytes,
            policy,
            wall_clock,
            now,
            world.rng.u64(..),
        );
        if let Some(bytes) = world.kind.max_part_bytes {
            controller = controller.with_max_part_bytes(bytes);
        }
        Process::Scheduler(Box::new(Driver::new(controller)))
    }

    fn wake(world: &mut World, at: usize) {
        world.tick_controller(at);
        if let Some((_, Some(_))) = world.nodes[at].process.as_ref().and_then(Process::leader) {
            world.check_guarantees(at);
        }
        world.step_agent(at, agent::Input::Tick);
    }

    fn receive(world: &mut World, at: usize, from: usize, message: Message) {
        match message {
            Message::Request(id, request) => world.controller_event(
                at,
                controller::Event::Call(
                    ReplyTo::Agent(from, id, world.kind.oracle.version.epoch),
                    Call::Agent(request),
                ),
            ),
            Message::Response((generation, sequence), response)
                if world.is_running(at, generation) =>
            {
                world.on_sync_response(at, sequence, response)
            }
            Message::FileCopy {
                index, uploader, ..
            } => world.store_copy([at, from], index, uploader),
            Message::FileStored(generation, index) if world.is_running(at, generation) => {
                world.on_copy_stored(at, index)
            }
            Message::Response(..) | Message::FileStored(..) => {}
        }
    }

    fn handle(world: &mut World, event: Event) {
        match event {
            Event::ClientStep => world.client_step(),
            Event::Submit(index) => world.submit(index),
            Event::Call(at, reply_to, call) => {
                world.controller_event(at, controller::Event::Call(reply_to, *call))
            }
            Event::CallTimeout(at, sequence) => world.on_sync_response(at, sequence, None),
            Event::Progress(at, id) => world.write_progress(at, id, "partial".into()),
            Event::Exit(at, id, code) => world.exit_process(at, id, code),
            Event::DrainTimeout(at) => world.restart_worker(at),
            Event::FailStart(at, id) => world.fail_start(at, id),
            Event::Repair(at) => world.repair_worker(at),
            Event::Sweep(at) => world.sweep(at),
            Event::SyncPods(at) => world.sync_pods(at),
            Event::ReconcilePod(at, assignment) => world.reconcile_pod(at, *assignment),
            Event::PodExit(uid, code) => world.exit_pod(uid, code),
            Event::FileReply(at, step, reply) => world.on_file_reply(at, step, *reply),
            Event::LoadPolicy(at) => world.load_policy(at),
            Event::Loaded(at, epoch, state) => world.finish_load(at, epoch, state),
            Event::Propose(at, id, request) => world.group_request(at, id, *request),
        }
    }

    fn check(world: &mut World) -> Option<String> {
        if world.phase == Phase::Healing {
            return None;
        }
        if let Some(index) = world
            .kind
            .submissions
            .iter()
            .position(|submission| !submission.is_acknowledged)
        {
            return Some(format!("submission {index} is not acknowledged"));
        }
        if let Some(step) = world.kind.removal {
            return world.step_removal(step);
        }
        let oracle = &world.kind.oracle;
        let unfinished = oracle.unfinished();
        unfinished
            .or_else(|| oracle.retention.excess(&oracle.jobs, &world.kind.policy))
            .or_else(|| world.unfinished_cron())
            .or_else(|| {
                world
                    .live_processes()
                    .next()
                    .map(|(at, id, _)| format!("{id:?} still runs on n-{at}"))
            })
            .or_else(|| world.begin_removal())
    }

    fn on_group_event(world: &mut World, at: usize, event: GroupEvent<'_>) {
        match event {
            GroupEvent::Committed(applied) => {
                let now = world.now();
                world
                    .kind
                    .oracle
                    .on_commit(applied, &world.kind.policy, now, &mut world.counters);
                world.check_cron_runs();
            }
            other => world.notify_controller(at, other),
        }
    }

    fn lagging(world: &World) -> Option<String> {
        let at = (0..world.nodes.len()).find(|at| world.lacks_lease(*at));
        at.map(|at| format!("the worker on n-{at} gets no lease"))
            .or_else(|| world.kind.files.as_ref()?.lagging())
    }

    fn transfer_bytes(message: &Message) -> u64 {
        match message {
            Message::FileCopy { bytes, .. } => *bytes,
            _ => 0,
        }
    }

    /// A file may arrive from its upload, and from a repair that has overtaken that.
    fn max_recovery_bytes(world: &World, _: usize) -> u64 {
        world.max_snapshot_bytes() + 2 * world.kind.files.as_ref().map_or(0, Files::total_bytes)
    }

    fn check_promises(world: &mut World) {
        world.check_granted_leases();
        world.check_running_pods();
        if let Some(files) = &mut world.kind.files {
            files.check_copies();
        }
    }

    fn is_reply(message: &Message) -> bool {
        matches!(message, Message::Response(_, Some(_)))
    }

    /// A timer that is due may also kill a process or send a call, so those are left out.
    fn state_for_replay(world: &mut World, at: usize, _: &Message) -> String {
        let Some(Process::Worker(worker)) = &world.nodes[at].process else {
            unreachable!("only workers get responses");
        };
        let assigned = worker.agent.process_count();
        format!(
            "{:?} {assigned} {:?}",
            worker.lease_until,
            worker.processes.keys()
        )
    }

    fn audit(world: &mut World, at: usize) {
        let Some((state, committed)) = world.nodes[at].process.as_ref().and_then(Process::leader)
        else {
            return;
        };
        state.audit_indexes();
        if committed.is_some()
            && let Ok(Some(view)) = read_state(&world.nodes[at].disk.raft.store, GROUP)
        {
            let (version, rows) = Rows::load(&*view).expect("the rows decode");
            assert!(
                committed != Some(version) || rows == *state.rows(),
                "audit: n-{at} has other rows than it has stored"
            );
            if committed == Some(version) && version == world.kind.oracle.version {
                world.kind.oracle.check_listings(state, &mut world.counters);
            }
        }
    }

    /// A step of archiving moves up to 1,000 jobs, which is more than a run has in memory.
    fn max_step_bytes(&self) -> usize {
        let archives = self.max_recent_bytes < usize::MAX;
        let in_memory = self.oracle.jobs.len() - self.oracle.archive.job_count();
        (512 << 10) + usize::from(archives) * in_memory * ARCHIVED_JOB_BYTES
    }

    fn bugs() -> Vec<Bug> {
        bugs_of!(quorate_job_queue_core)
    }
}

impl World {
    /// Fault: a scheduler loses its Raft data and its files. A worker stores nothing.
    fn lose_volume(&mut self, _: usize) {
        let at = self.rng.usize(..self.kind.schedulers);
        if self.lose_member_volume(at)
            && let Some(files) = &mut self.kind.files
        {
            files.lose_volume(at);
        }
    }

    fn finish_load(&mut self, at: usize, epoch: u64, state: Option<Box<State>>) {
        if let Some(state) = &state {
            self.counters.add("takeovers");
            self.kind.oracle.check_loaded(epoch, state.rows());
            self.kind.loaded_policies.entry(at).or_default().1 = attempts(state.rows());
        }
        self.controller_event(at, controller::Event::Loaded(state));
        let process = self.nodes[at].process.as_ref();
        if process.and_then(Process::leader).is_some() && epoch == self.kind.oracle.version.epoch {
            self.kind.oracle.clock = self.kind.clocks[&at];
        }
    }
}

impl MetadataKind for JobQueue {
    type Controller = JobController<ReplyTo>;

    fn driver(process: &mut Process) -> Option<&mut Driver<Self::Controller>> {
        match process {
            Process::Scheduler(driver) => Some(driver),
            Process::Worker(_) => None,
        }
    }

    fn on_request(world: &mut World, at: usize, id: u64, request: Request) {
        if world.phase == Phase::Faults
            && matches!(request, Request::VersionedWrite { .. })
            && std::mem::take(&mut world.kind.delays_next_write)
        {
            world.transfer_leadership(at);
            let delay = ms(world.rng.u64(20..300));
            world.after_on(delay, at, Event::Propose(at, id, Box::new(request)));
        } else {
            world.group_request(at, id, request);
        }
    }

    fn on_output(world: &mut World, at: usize, output: Output<ReplyTo>) {
        match output {
            Output::Reply(ReplyTo::Agent(to, id, epoch), Ok(Reply::Agent(response))) => {
                world.check_grant(at, to, epoch, &response);
                world
                    .counters
                    .add_if("leases renewed during a takeover", response.renewal_only);
                if !response.renewal_only {
                    world.check_taken_out(at, to, id);
                }
                let response = (!world.drops_response(to)).then_some(response);
                _ = world.send(at, to, Message::Response(id, response))
            }
            Output::Reply(ReplyTo::Agent(to, id, _), _) => {
                _ = world.send(at, to, Message::Response(id, None))
            }
            Output::Reply(ReplyTo::Submission(index), result) => {
                world.on_submission_reply(index, result)
            }
            Output::Reply(
                ReplyTo::Read {
                    job,
                    submission,
                    reruns,
                    is_repeated,
                },
                result,
            ) => world.on_read_reply([job, submission], reruns, is_repeated, result),
            Output::Reply(ReplyTo::Cancellation(ids, reruns), Ok(_)) => {
                world.on_cancelled(&ids, reruns)
            }
            Output::Reply(ReplyTo::Files(to, generation, step), result) => {
                world.forward_file_reply((to, generation), step, result)
            }
            Output::Reply(ReplyTo::Plan(id), result) => world.on_plan_reply(id, result),
            Output::Reply(ReplyTo::Pods, Ok(Reply::Pods(plan))) => world.on_pod_plan(at, plan),
            Output::Load(loader) => {
                world.in_progress(TAKEOVER, [at, at]);
                let epoch = loader.epoch();
                world.kind.epochs.insert(at, epoch);
                let state = match loader.run() {
                    Ok(mut state) => {
                        state.limit_job_logs(world.kind.oracle.retention.max_job_log_bytes);
                        Some(state)
                    }
                    Err(ReadError::Deposed) => None,
                    Err(error) => panic!("the rows do not load: {error}"),
                };
                match world.kind.max_load_time {
                    0 => world.finish_load(at, epoch, state),
                    longest => {
                        let delay = world.rng.u64(..longest);
                        world.after_on(delay, at, Event::Loaded(at, epoch, state));
                    }
                }
            }
            Output::ReadFailed(error) => panic!("the archive cannot be read: {error}"),
            Output::Committed => {
                if !world.kind.oracle.parts.is_empty() {
                    world.in_progress(PARTIAL_BATCH, [at, at]);
                }
                if !world.is_scripted() {
                    world.check_lowered_limit(at);
                }
                world.check_guarantees(at);
                if world.rng.u8(..32) == 0 {
                    world.audit_soon(at);
                }
            }
            Output::Reply(ReplyTo::WebhookSender, Ok(Reply::Api(due))) => world.call_webhooks(&due),
            Output::Reply(
                ReplyTo::Ignored
                | ReplyTo::Pods
                | ReplyTo::WebhookSender
                | ReplyTo::Cancellation(..),
                _,
            )
            | Output::Report(_) => {}
        }
    }
}
