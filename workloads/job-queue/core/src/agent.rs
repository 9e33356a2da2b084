//! The worker agent: runs what the leader assigns, while it holds a lease.
//!
//! The agent counts its lease from the moment when it sent a request, and the leader from when it received it, with a margin for
//! clock drift. The agent therefore kills its processes before the leader can give their jobs to another worker.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::log_buffer::{LogBuffer, MAX_LOG_BYTES_PER_SYNC};
use crate::planted::planted;
use crate::proto::{
    Assignment, Cause, Exit, Launch, ProcessId, Report, Stream, SyncRequest, SyncResponse,
};

/// How often new log output is sent.
const LOG_INTERVAL: Duration = Duration::from_millis(200);
/// A success waits for other exits until this long after the last call, since each call costs the
/// schedulers a commit.
const EXIT_BATCH_DELAY: Duration = Duration::from_millis(10);
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// Once the outputs in a call reach this size, further exits wait for the next call.
const MAX_OUTPUT_BYTES_PER_SYNC: usize = 2 << 20;

/// An input to the [`Agent`].
#[derive(Debug)]
pub enum Input {
    /// The deadline has passed.
    Tick,
    /// The call with this sequence number has returned, or failed (`None`). The host must time calls out.
    Response(u64, Option<SyncResponse>),
    /// A process wrote to its standard output.
    Log(ProcessId, Vec<u8>),
    /// A process wrote to its standard error.
    ErrorLog(ProcessId, Vec<u8>),
    /// Why the worker cannot start jobs. Empty once it can.
    Problem(String),
    /// A process saved a checkpoint token.
    Checkpoint(ProcessId, String),
    /// A process has ended, and all its output was passed on.
    Exited(ProcessId, Exit),
    /// Shut down within this time. Jobs get half of it to finish, and a quarter to react to SIGTERM.
    Drain(Duration),
}

/// An effect of the [`Agent`].
#[derive(Debug)]
pub enum Effect {
    /// Call the leader. An earlier call may be abandoned.
    Sync(SyncRequest),
    /// The lease now ends at this time. The host must enforce it even if the agent is paused.
    LeaseUntil(Duration),
    /// Start a process.
    Start(ProcessId, Launch),
    /// Send SIGTERM.
    Terminate(ProcessId),
    /// Send SIGKILL.
    Kill(ProcessId),
}

#[derive(Debug, Default)]
struct Process {
    log: LogBuffer,
    /// The token that is not stored yet, and the sequence number of the first call that carries it.
    checkpoint: Option<(String, u64)>,
    /// Why it was told to stop.
    stop: Option<&'static str>,
    kill_at: Option<Duration>,
    exit: Option<Exit>,
}

impl Process {
    fn stop(
        &mut self,
        id: ProcessId,
        reason: &'static str,
        kill_at: Duration,
        out: &mut Vec<Effect>,
    ) {
        if self.exit.is_some() {
            return;
        }
        if self.stop.is_none() {
            (self.stop, self.kill_at) = (Some(reason), Some(kill_at));
            out.push(Effect::Terminate(id));
        }
        self.kill_at = self.kill_at.map(|earlier| earlier.min(kill_at));
    }
}

#[derive(Clone, Copy, Debug)]
enum Call {
    /// The next call is due at this time.
    Due(Duration),
    /// A long poll, which news may replace.
    Waiting,
    Reporting,
}

/// The agent of one worker.
#[derive(Debug)]
pub struct Agent {
    /// The latest request, without its reports.
    request: SyncRequest,
    call: Call,
    sent_at: Duration,
    lease_until: Option<Duration>,
    processes: BTreeMap<ProcessId, Process>,
    is_draining: bool,
    /// When a drain sends SIGTERM and SIGKILL.
    drain_deadlines: Option<(Duration, Duration)>,
    has_left: bool,
    problem: String,
}

impl Agent {
    /// `identity` has the fields that describe the worker.
    pub fn new(identity: SyncRequest) -> Self {
        Self {
            request: SyncRequest {
                accepts_renewal_only: true,
                ..identity
            },
            call: Call::Due(Duration::ZERO),
            sent_at: Duration::ZERO,
            lease_until: None,
            processes: BTreeMap::new(),
            is_draining: false,
            drain_deadlines: None,
            has_left: false,
            problem: String::new(),
        }
    }

    /// The number of processes whose exit is not stored yet.
    pub fn process_count(&self) -> usize {
        self.processes.len()
    }

    /// Whether a drain is complete, and the leader knows it.
    pub fn has_left(&self) -> bool {
        self.has_left
    }

    /// When [`Input::Tick`] is due.
    pub fn deadline(&self) -> Option<Duration> {
        let kills = self.processes.values().map(|process| process.kill_at);
        kills
            .chain([
                self.next_call(),
                self.lease_until,
                self.drain_deadlines.map(|(at, _)| at),
            ])
            .flatten()
            .min()
    }

    /// Handles one input.
    pub fn step(&mut self, input: Input, now: Duration, out: &mut Vec<Effect>) {
        // First, so that a process that the host killed for the lease does not count as failed.
        let mut has_expired = self.lease_until.take_if(|until| *until <= now).is_some();
        if planted!(AgentIgnoresLease) {
            has_expired = false;
        }
        if has_expired {
            self.stop_all("the worker lost contact with the schedulers", now, out);
        }
        let next_sequence = self.request.sequence + 1;
        match input {
            Input::Response(sequence, response)
                if sequence == self.request.sequence && !matches!(self.call, Call::Due(_)) =>
            {
                self.on_response(response, now, out)
            }
            Input::Response(_, Some(response)) if planted!(AppliesOldResponse) => {
                let is_assigned = |id| response.assignments.iter().any(|it| it.id == Some(id));
                self.processes.retain(|id, _| is_assigned(*id));
            }
            Input::Tick | Input::Response(..) => {}
            Input::Log(id, bytes) => self.change(id, |process| process.log.push(&bytes)),
            Input::ErrorLog(id, bytes) => self.change(id, |process| {
                process.log.push_stream(Stream::Stderr, &bytes)
            }),
            Input::Problem(problem) => self.problem = problem,
            Input::Checkpoint(id, token) => self.change(id, |process| {
                process.checkpoint = Some((token, next_sequence))
            }),
            Input::Exited(id, mut exit) => self.change(id, |process| {
                if let Some(reason) = process.stop {
                    (exit.cause, exit.error) = (Cause::Interrupted.into(), reason.into());
                }
                (process.exit, process.kill_at) = (Some(exit), None);
            }),
            Input::Drain(timeout) => {
                (self.is_draining, self.drain_deadlines) =
                    (true, Some((now + timeout / 2, now + timeout * 3 / 4)))
            }
        }
        if let Some((_, kill_at)) = self.drain_deadlines.take_if(|(at, _)| *at <= now) {
            self.stop_all("the worker shut down", kill_at, out);
        }
        for (id, process) in &mut self.processes {
            out.extend(
                process
                    .kill_at
                    .take_if(|at| *at <= now)
                    .map(|_| Effect::Kill(*id)),
            );
        }
        if self.next_call().is_some_and(|at| at <= now) {
            out.push(Effect::Sync(self.next_request(now)));
        }
    }

    fn change(&mut self, id: ProcessId, change: impl FnOnce(&mut Process)) {
        if let Some(process) = self.processes.get_mut(&id) {
            change(process);
        }
    }

    fn stop_all(&mut self, reason: &'static str, kill_at: Duration, out: &mut Vec<Effect>) {
        for (id, process) in &mut self.processes {
            process.stop(*id, reason, kill_at, out);
        }
    }

    /// When there is something to report.
    fn news_at(&self) -> Option<Duration> {
        let mut processes = self.processes.values();
        if self.is_draining != self.request.draining || self.problem != self.request.problem {
            return Some(Duration::ZERO);
        }
        let mut exits = processes.clone().map(|process| process.exit.as_ref());
        if exits.clone().any(|exit| exit.is_some()) {
            let may_wait =
                exits.clone().flatten().all(Exit::is_success) && exits.any(|exit| exit.is_none());
            return Some(if may_wait {
                self.sent_at + EXIT_BATCH_DELAY
            } else {
                Duration::ZERO
            });
        }
        processes
            .any(|process| !process.log.is_empty() || process.checkpoint.is_some())
            .then_some(self.sent_at + LOG_INTERVAL)
    }

    fn next_call(&self) -> Option<Duration> {
        match self.call {
            Call::Due(at) => (!self.has_left).then(|| at.max(self.news_at().unwrap_or_default())),
            Call::Waiting => self.news_at(),
            Call::Reporting => None,
        }
    }

    fn next_request(&mut self, now: Duration) -> SyncRequest {
        self.request.wait = self.news_at().is_none() && self.lease_until.is_some();
        self.request.draining = self.is_draining;
        self.request.problem.clone_from(&self.problem);
        self.request.sequence += 1;
        self.call = if self.request.wait {
            Call::Waiting
        } else {
            Call::Reporting
        };
        self.sent_at = now;
        let mut budget = MAX_LOG_BYTES_PER_SYNC;
        // Finished processes go first, so that verbose ones cannot hold up their results.
        let mut processes: Vec<_> = self.processes.iter().collect();
        processes.sort_by_key(|(_, process)| process.exit.is_none());
        let mut output_bytes = 0;
        let reports = processes.into_iter().map(|(id, process)| {
            let exit = process
                .exit
                .as_ref()
                .filter(|_| output_bytes < MAX_OUTPUT_BYTES_PER_SYNC);
            output_bytes += exit.map_or(0, |exit| exit.output.len());
            Report {
                checkpoint: process.checkpoint.clone().map(|(token, _)| token),
                stopping: process.stop.is_some(),
                ..process.log.report(*id, exit, &mut budget)
            }
        });
        SyncRequest {
            reports: reports.collect(),
            ..self.request.clone()
        }
    }

    fn on_response(
        &mut self,
        response: Option<SyncResponse>,
        now: Duration,
        out: &mut Vec<Effect>,
    ) {
        let lease_until = self.sent_at
            + Duration::from_millis(response.as_ref().map_or(0, |response| response.lease_ms));
        let Some(response) = response.filter(|_| lease_until > now) else {
            self.call = Call::Due(now + RETRY_DELAY);
            return;
        };
        (self.call, self.lease_until) = (Call::Due(now), Some(lease_until));
        out.push(Effect::LeaseUntil(lease_until));
        if response.renewal_only {
            return;
        }
        self.has_left = self.request.draining && response.assignments.is_empty();
        let assigned: BTreeSet<_> = response
            .assignments
            .iter()
            .filter_map(|assignment| assignment.id)
            .collect();
        let revoked = self
            .processes
            .extract_if(.., |id, _| !assigned.contains(id));
        out.extend(
            revoked
                .filter(|(_, process)| process.exit.is_none())
                .map(|(id, _)| Effect::Kill(id)),
        );
        for assignment in response.assignments {
            self.on_assignment(
                assignment,
                now + Duration::from_millis(response.grace_period_ms),
                out,
            );
        }
    }

    fn on_assignment(&mut self, assignment: Assignment, kill_at: Duration, out: &mut Vec<Effect>) {
        let id = assignment.id.unwrap_or_default();
        if let Some(process) = self.processes.get_mut(&id) {
            process.log.acknowledge(assignment.log_offset);
            process
                .checkpoint
                .take_if(|(_, sequence)| *sequence <= self.request.sequence);
            if assignment.stop {
                process.stop(id, "the scheduler stopped it", kill_at, out);
            }
        } else if assignment.stop || self.is_draining {
            self.processes.insert(
                id,
                Process {
                    exit: Some(Exit::interrupted("the worker did not start it")),
                    ..Process::default()
                },
            );
        } else if let Some(launch) = assignment.launch {
            assert!(
                self.lease_until.is_some(),
                "a process starts only under a lease"
            );
            self.processes.insert(id, Process::default());
            out.push(Effect::Start(id, launch));
        }
    }
}
