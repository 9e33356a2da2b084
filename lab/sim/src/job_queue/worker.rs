//! Drives a simulated worker's agent, and checks the processes that it starts against those that really run.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_job_queue_core::agent::{Agent, Effect, Input};
use quorate_job_queue_core::proto::{Exit, Launch, ProcessId, SyncRequest, SyncResponse};

use super::state::{
    CallId, Event, Health, JobProcess, Load, Message, Process, RemovalStep, START, STOP, Worker,
    World,
};
use crate::harness::{Phase, draw_size, metered};
use crate::queue::ms;

const CALL_TIMEOUT_MS: u64 = 800;
const DRAIN_TIMEOUT_MS: u64 = 1000;

impl World {
    pub(super) fn new_worker(&mut self, at: usize) -> Worker {
        let agent = Agent::new(SyncRequest {
            pool: "w".into(),
            ordinal: (at - self.kind.schedulers) as u32,
            session: self.rng.u128(..).to_le_bytes().to_vec().into(),
            capacity: self.kind.policy.worker_pools[0].capacity.to_string(),
            address: "127.0.0.1".into(),
            ..SyncRequest::default()
        });
        Worker {
            health: Health::Healthy,
            problem_since: None,
            agent,
            scheduler: 0,
            open_call: None,
            lease_until: Duration::ZERO,
            latest_call: (0, Duration::ZERO),
            reports_failure: false,
            processes: BTreeMap::new(),
        }
    }

    fn worker(&mut self, at: usize) -> Option<&mut Worker> {
        match self.nodes[at].process.as_mut()? {
            Process::Worker(worker) => Some(worker),
            Process::Scheduler(_) => None,
        }
    }

    pub(super) fn lacks_lease(&self, at: usize) -> bool {
        matches!(&self.nodes[at].process, Some(Process::Worker(worker)) if worker.lease_until <= self.clock(at))
    }

    /// Each process with its node and millicores. The watchdog has killed those of a paused agent without a lease.
    pub(super) fn live_processes(&self) -> impl Iterator<Item = (usize, ProcessId, u64)> {
        let workers = self
            .nodes
            .iter()
            .enumerate()
            .filter_map(|(at, node)| match &node.process {
                Some(Process::Worker(worker))
                    if !node.is_paused() || self.clock(at) < worker.lease_until =>
                {
                    Some((at, worker))
                }
                _ => None,
            });
        workers.flat_map(|(at, worker)| {
            worker
                .processes
                .iter()
                .map(move |(id, process)| (at, *id, process.cpu_millis))
        })
    }

    /// Fault: whether the connection breaks before the leader's response reaches this agent.
    pub(super) fn drops_response(&mut self, at: usize) -> bool {
        let drops = self.kind.drops_exit_responses
            && self.phase == Phase::Faults
            && !self.is_scripted()
            && self.worker(at).is_some_and(|it| it.reports_failure)
            && self.rng.u8(..3) > 0;
        self.counters.add_if("exit reports repeated", drops);
        drops
    }

    pub(super) fn on_sync_response(
        &mut self,
        at: usize,
        sequence: u64,
        response: Option<SyncResponse>,
    ) {
        if let Some(worker) = self.worker(at)
            && worker.open_call.take_if(|open| *open == sequence).is_some()
        {
            worker.scheduler += usize::from(response.is_none());
        }
        self.step_agent(at, Input::Response(sequence, response));
    }

    pub(super) fn step_agent(&mut self, at: usize, input: Input) {
        let (now, mut effects) = (self.clock(at), Vec::new());
        let Some(worker) = self.worker(at) else {
            return;
        };
        let response = match &input {
            Input::Response(sequence, Some(response)) => Some((*sequence, response.clone())),
            _ => None,
        };
        metered(|| worker.agent.step(input, now, &mut effects));
        for effect in &effects {
            if let Effect::LeaseUntil(until) = effect {
                let (sequence, response) = response.as_ref().expect("a lease needs a response");
                worker.on_lease(*sequence, response, *until, now);
            }
        }
        if worker.agent.has_left() {
            self.counters.add("workers drained");
            return self.restart_worker(at);
        }
        if let Some(deadline) = worker.agent.deadline() {
            self.wake_at_deadline(at, deadline);
        }
        effects
            .into_iter()
            .for_each(|effect| self.execute(at, effect));
        let node = &self.nodes[at];
        if let Some(Process::Worker(worker)) = &node.process {
            assert_eq!(
                worker.unkilled_process(now),
                None,
                "leases: n-{at} does not kill a process in time"
            );
            let end = node.clock.time_of(worker.lease_until);
            let alive = worker.processes.iter().filter(|(_, it)| !it.is_killed);
            self.kind
                .oracle
                .lease_ends
                .extend(alive.map(|(id, _)| (*id, end)));
        }
    }

    fn execute(&mut self, at: usize, effect: Effect) {
        let (schedulers, generation) = (self.kind.schedulers, self.nodes[at].generation);
        let now = self.clock(at);
        let Some(worker) = self.worker(at) else {
            return;
        };
        match effect {
            Effect::Sync(request) => {
                let (to, sequence) = (worker.scheduler % schedulers, request.sequence);
                worker.open_call = Some(sequence);
                worker.latest_call = (sequence, now);
                worker.reports_failure = request
                    .reports
                    .iter()
                    .flat_map(|it| &it.exit)
                    .any(|exit| exit.code != Some(0));
                worker.problem_since = worker
                    .problem_since
                    .or(Some(sequence))
                    .filter(|_| !request.problem.is_empty());
                for report in request.reports.iter().filter(|it| it.exit.is_some()) {
                    self.kind
                        .oracle
                        .lease_ends
                        .remove(&report.id.expect("a report names its process"));
                }
                self.send(at, to, Message::Request((generation, sequence), request));
                self.after_on(ms(CALL_TIMEOUT_MS), at, Event::CallTimeout(at, sequence));
            }
            Effect::LeaseUntil(until) => worker.lease_until = until,
            Effect::Start(id, _) if worker.health != Health::Healthy => {
                self.after_on(0, at, Event::FailStart(at, id))
            }
            Effect::Start(id, launch) => {
                let process = JobProcess {
                    cpu_millis: launch.cpu_millis,
                    kill_by: Duration::MAX,
                    is_killed: false,
                };
                worker.processes.insert(id, process);
                self.on_process_start(at, id, &launch);
            }
            // Some processes outlast their grace period.
            Effect::Terminate(id) => {
                self.in_progress(STOP, [at, self.group_leader().unwrap_or(at)]);
                let delay = ms(self.rng.u64(..1500));
                self.after_on(delay, at, Event::Exit(at, id, 143));
            }
            Effect::Kill(id) => {
                worker
                    .processes
                    .entry(id)
                    .and_modify(|it| it.is_killed = true);
                self.after_on(0, at, Event::Exit(at, id, 137));
            }
        }
    }

    fn on_process_start(&mut self, at: usize, id: ProcessId, launch: &Launch) {
        self.kind.oracle.on_start(id, launch);
        self.in_progress(START, [at, self.group_leader().unwrap_or(at)]);
        let other = self
            .live_processes()
            .find(|(_, other, _)| other.job == id.job && other.attempt != id.attempt);
        assert!(
            other.is_none(),
            "leases: {id:?} starts while {other:?} runs"
        );
        let used: u64 = self
            .live_processes()
            .filter(|(node, ..)| *node == at)
            .map(|(.., cpu)| cpu)
            .sum();
        assert!(
            used <= self.kind.policy.worker_pools[0].capacity.get("cpu"),
            "capacity: n-{at} runs {used} millicores"
        );
        if self.is_scripted() {
            // Working off a backlog is progress, so restart the liveness timer.
            if self.phase == Phase::Draining {
                self.phase_since = self.now();
            }
            let duration = self.rng.u64(..ms(100));
            return self.after_on(duration, at, Event::Exit(at, id, 0));
        }
        if let Load::BlockedGang(longest) = self.kind.load
            && self.phase == Phase::Faults
        {
            let is_rival = self.kind.oracle.jobs[&id.job].tenant == "b";
            let duration = if is_rival {
                self.rng.u64(longest / 2..longest)
            } else {
                ms(50)
            };
            return self.after_on(duration, at, Event::Exit(at, id, 0));
        }
        let longest =
            if self.phase == Phase::Faults || self.kind.removal == Some(RemovalStep::Submit) {
                [50, 600, 2000, 6000][self.rng.usize(..4)]
            } else {
                50
            };
        let (duration, code) = (
            ms(self.rng.u64(..longest)),
            i32::from(self.rng.u8(..6) == 0),
        );
        if self.rng.u8(..3) == 0 {
            // Shortly before the exit, so that the report is often still in flight then.
            let lead = self.rng.u64(..=duration) >> self.rng.u32(..8);
            self.after_on(duration - lead, at, Event::Progress(at, id));
        }
        self.after_on(duration, at, Event::Exit(at, id, code));
    }

    /// A process saves a checkpoint, and writes a line to its log.
    pub(super) fn write_progress(&mut self, at: usize, id: ProcessId, token: String) {
        if self
            .worker(at)
            .is_some_and(|it| it.processes.contains_key(&id))
        {
            let line = format!("{id:?} {token}\n").into_bytes();
            self.kind
                .oracle
                .unstored_logs
                .entry(id)
                .or_default()
                .extend(&line);
            self.step_agent(at, Input::Log(id, line));
            self.step_agent(at, Input::Checkpoint(id, token));
        }
    }

    pub(super) fn exit_process(&mut self, at: usize, id: ProcessId, code: i32) {
        self.write_progress(at, id, id.attempt.to_string());
        if self
            .worker(at)
            .is_some_and(|worker| worker.processes.remove(&id).is_some())
        {
            self.kind.oracle.exit_codes.insert(id, code);
            self.in_progress(STOP, [at, self.group_leader().unwrap_or(at)]);
            // The output lists the items of a fan-out.
            let items = if self.shape.is_large {
                draw_size(&mut self.rng, 40)
            } else {
                self.rng.usize(1..=3)
            };
            self.step_agent(
                at,
                Input::Exited(
                    id,
                    Exit {
                        code: Some(code),
                        output: (0..items)
                            .map(|item| item.to_string())
                            .collect::<Vec<_>>()
                            .join("\n"),
                        ..Exit::default()
                    },
                ),
            );
        }
    }

    /// Fault: a worker gets SIGTERM, and is restarted when it has drained.
    pub(super) fn drain_worker(&mut self, _: usize) {
        let at = self.rng.usize(self.kind.schedulers..self.nodes.len());
        self.terminate_worker(at);
    }

    pub(super) fn terminate_worker(&mut self, at: usize) {
        if !self.nodes[at].is_paused() {
            self.after_on(ms(DRAIN_TIMEOUT_MS), at, Event::DrainTimeout(at));
            self.step_agent(at, Input::Drain(Duration::from_millis(DRAIN_TIMEOUT_MS)));
        }
    }

    /// Fault: a worker cannot start processes for a while.
    pub(super) fn break_worker(&mut self, _: usize) {
        let at = self.rng.usize(self.kind.schedulers..self.nodes.len());
        let health = [Health::Broken, Health::SilentlyBroken][self.rng.usize(..2)];
        let duration = ms(self.rng.u64(500..4000));
        if let Some(worker) = self.worker(at) {
            worker.health = health;
            self.after_on(duration, at, Event::Repair(at));
        }
    }

    pub(super) fn fail_start(&mut self, at: usize, id: ProcessId) {
        let problem = "the scratch disk is full";
        if self
            .worker(at)
            .is_some_and(|it| it.health == Health::Broken)
        {
            self.step_agent(at, Input::Problem(problem.into()));
        }
        self.step_agent(at, Input::Exited(id, Exit::interrupted(problem)));
    }

    pub(super) fn repair_worker(&mut self, at: usize) {
        if let Some(worker) = self.worker(at) {
            worker.health = Health::Healthy;
            self.step_agent(at, Input::Problem(String::new()));
        }
    }

    /// A leader that responds to the report of a problem must have taken the worker out.
    pub(super) fn check_taken_out(
        &mut self,
        leader: usize,
        at: usize,
        (generation, sequence): CallId,
    ) {
        let since = self.worker(at).and_then(|it| it.problem_since);
        if self.is_running(at, generation)
            && since.is_some_and(|since| since <= sequence)
            && let Some((state, _)) = self.nodes[leader]
                .process
                .as_ref()
                .and_then(Process::leader)
        {
            let (name, nodes) = (
                format!("w-{}", at - self.kind.schedulers),
                state.snapshot().nodes(),
            );
            assert!(
                !nodes.iter().any(|it| it.name == name && it.is_schedulable),
                "health: {name} has reported a problem, and still gets jobs"
            );
            self.counters.add("broken workers taken out");
        }
    }

    pub(super) fn restart_worker(&mut self, at: usize) {
        self.kill(at);
        self.restart_later(at);
    }
}
