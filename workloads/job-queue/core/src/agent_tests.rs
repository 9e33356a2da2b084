//! The agent's calls, signals and timers against a scripted leader.

use std::time::Duration;

use crate::agent::{Agent, Effect, Input};
use crate::log_buffer::LogBuffer;
use crate::proto::{Assignment, Exit, Launch, ProcessId, Stream, SyncRequest, SyncResponse};

fn id(job: u64) -> ProcessId {
    ProcessId {
        job,
        attempt: 1,
        rank: 0,
    }
}

fn run(job: u64) -> Assignment {
    Assignment {
        id: Some(id(job)),
        launch: Some(Launch::default()),
        ..Assignment::default()
    }
}

fn stop(job: u64) -> Assignment {
    Assignment {
        stop: true,
        ..run(job)
    }
}

struct Worker {
    agent: Agent,
    request: SyncRequest,
}

impl Worker {
    /// It runs job 1 from time 0, with a lease of 10 s and a grace period of 1 s.
    fn new() -> Self {
        let mut worker = Self {
            agent: Agent::new(SyncRequest::default()),
            request: SyncRequest::default(),
        };
        assert_eq!(worker.step(0, Input::Tick), "report");
        assert_eq!(worker.assign(0, &[run(1)]), "lease 10000, start 1, poll");
        worker
    }

    fn step(&mut self, millis: u64, input: Input) -> String {
        let mut out = Vec::new();
        self.agent
            .step(input, Duration::from_millis(millis), &mut out);
        let effects = out.into_iter().map(|effect| match effect {
            Effect::Sync(request) => {
                self.request = request;
                if self.request.wait { "poll" } else { "report" }.into()
            }
            Effect::LeaseUntil(at) => format!("lease {}", at.as_millis()),
            Effect::Start(id, _) => format!("start {}", id.job),
            Effect::Terminate(id) => format!("terminate {}", id.job),
            Effect::Kill(id) => format!("kill {}", id.job),
        });
        effects.collect::<Vec<_>>().join(", ")
    }

    fn assign(&mut self, millis: u64, assignments: &[Assignment]) -> String {
        let response = SyncResponse {
            renewal_only: false,
            lease_ms: 10_000,
            grace_period_ms: 1000,
            assignments: assignments.to_vec(),
        };
        self.step(
            millis,
            Input::Response(self.request.sequence, Some(response)),
        )
    }

    /// Checks that the next timer fires at exactly this time.
    #[track_caller]
    fn assert_timer(&mut self, millis: u64, effects: &str) {
        assert_eq!(self.agent.deadline(), Some(Duration::from_millis(millis)));
        assert_eq!(self.step(millis - 1, Input::Tick), "");
        assert_eq!(self.step(millis, Input::Tick), effects);
    }
}

#[test]
fn a_stopped_process_is_killed_after_one_grace_period_and_counts_as_interrupted() {
    let mut worker = Worker::new();
    assert_eq!(
        worker.assign(100, &[stop(1)]),
        "lease 10000, terminate 1, poll"
    );
    assert!(worker.request.reports[0].stopping);
    assert_eq!(worker.assign(600, &[stop(1)]), "lease 10100, poll");
    worker.assert_timer(1100, "kill 1");
    assert_eq!(
        worker.step(1100, Input::Exited(id(1), Exit::default())),
        "report"
    );
    assert_eq!(
        worker.request.reports[0].exit,
        Some(Exit::interrupted("the scheduler stopped it"))
    );
}

#[test]
fn the_end_of_the_lease_cuts_a_grace_period_short_and_voids_a_late_response() {
    let mut worker = Worker::new();
    worker.assign(9500, &[stop(1)]);
    worker.assert_timer(10_000, "kill 1");
    assert_eq!(worker.assign(19_500, &[run(2)]), "");
    worker.assert_timer(19_550, "report");
}

#[test]
fn only_the_first_result_of_the_latest_call_counts() {
    let mut worker = Worker::new();
    for (millis, sequence) in [(10, 1), (20, 2), (30, 2)] {
        worker.step(millis, Input::Response(sequence, None));
    }
    worker.assert_timer(70, "poll");
}

#[test]
fn only_live_processes_are_signalled() {
    let mut worker = Worker::new();
    for _ in 0..2 {
        assert_eq!(worker.assign(0, &[run(1), stop(2)]), "lease 10000, report");
    }
    assert_eq!(worker.request.reports[0].id, Some(id(2)), "exits go first");
    assert_eq!(worker.assign(0, &[]), "lease 10000, kill 1, poll");
    assert_eq!(worker.agent.process_count(), 0);
}

#[test]
fn logs_and_checkpoints_are_sent_in_intervals_until_they_are_stored() {
    let mut worker = Worker::new();
    let stored = |log_offset| {
        [Assignment {
            log_offset,
            ..run(1)
        }]
    };
    worker.step(0, Input::Log(id(1), b"abc".into()));
    worker.assert_timer(200, "report");
    worker.assign(200, &stored(2));
    worker.assert_timer(400, "report");
    assert_eq!(worker.request.reports[0].log, "c");
    worker.step(400, Input::Checkpoint(id(1), "token".into()));
    worker.assign(400, &stored(3));
    worker.assert_timer(600, "report");
    assert_eq!(worker.request.reports[0].checkpoint(), "token");
    assert_eq!(worker.assign(600, &stored(3)), "lease 10600, poll");
}

#[test]
fn a_renewal_during_a_takeover_extends_the_lease_and_acknowledges_nothing() {
    let mut worker = Worker::new();
    worker.step(0, Input::Checkpoint(id(1), "token".into()));
    worker.assert_timer(200, "report");
    let response = SyncResponse {
        lease_ms: 10_000,
        renewal_only: true,
        ..SyncResponse::default()
    };
    let input = Input::Response(worker.request.sequence, Some(response));
    assert_eq!(worker.step(300, input), "lease 10200");
    worker.assert_timer(400, "report");
    assert_eq!(worker.request.reports[0].checkpoint(), "token");
}

#[test]
fn a_drain_starts_nothing_and_stops_jobs_after_half_of_its_time() {
    let mut worker = Worker::new();
    assert_eq!(
        worker.step(0, Input::Drain(Duration::from_secs(4))),
        "report"
    );
    assert!(worker.request.draining);
    assert_eq!(worker.assign(0, &[run(1), run(2)]), "lease 10000, report");
    worker.assert_timer(2000, "terminate 1");
    worker.assert_timer(3000, "kill 1");
    worker.step(3000, Input::Exited(id(1), Exit::default()));
    assert!(!worker.agent.has_left());
    assert_eq!(worker.assign(3000, &[]), "lease 10000");
    assert!(worker.agent.has_left());
}

#[test]
fn a_backlog_keeps_its_last_mebibyte_and_precedes_the_exit() {
    const MIB: usize = 1 << 20;
    let (mut buffer, exit) = (LogBuffer::default(), Exit::default());
    buffer.push(&vec![0; MIB + 5]);
    for (exit, budget, length) in [
        (None, MIB, 64 << 10),
        (Some(&exit), 10, 10),
        (Some(&exit), 2 * MIB, MIB),
    ] {
        let mut left = budget;
        let report = buffer.report(id(1), exit, &mut left);
        assert_eq!(
            (report.log_offset, report.log.len(), left),
            (5, length, budget - length)
        );
        assert_eq!(report.exit.is_some(), length == MIB);
    }
}

#[test]
fn spans_follow_a_partial_acknowledgement_and_the_budget() {
    let mut buffer = LogBuffer::default();
    buffer.push(b"ab");
    buffer.push(b"c");
    buffer.push_stream(Stream::Stderr, b"XY");
    buffer.push(b"def");
    buffer.acknowledge(1);
    let report = buffer.report(id(1), None, &mut 5);
    let spans = report
        .log_spans
        .iter()
        .map(|span| (span.stream().name(), span.offset, span.length));
    assert_eq!(report.log, "bcXYd");
    assert_eq!(
        spans.collect::<Vec<_>>(),
        [("stdout", 1, 2), ("stderr", 0, 2), ("stdout", 3, 1)]
    );
}

#[test]
fn a_problem_and_its_end_are_reported_at_once() {
    let mut worker = Worker::new();
    for problem in ["the disk is full", ""] {
        assert_eq!(worker.step(0, Input::Problem(problem.into())), "report");
        assert_eq!(worker.request.problem, problem);
        worker.assign(0, &[run(1)]);
        assert_eq!(worker.step(0, Input::Problem(problem.into())), "");
    }
}

#[test]
fn large_outputs_are_spread_over_several_calls() {
    let mut worker = Worker::new();
    let jobs = [1, 2, 3].map(run);
    worker.assign(0, &jobs);
    for job in 1..=3 {
        let exit = Exit {
            output: "x".repeat(2 << 20),
            ..Exit::default()
        };
        worker.step(0, Input::Exited(id(job), exit));
    }
    for stored in 1..=2 {
        worker.assign(0, &jobs[stored..]);
        let exits = worker.request.reports.iter().filter(|it| it.exit.is_some());
        assert_eq!(exits.map(|it| it.id).collect::<Vec<_>>(), [jobs[stored].id]);
    }
}

#[test]
fn a_success_waits_briefly_while_other_processes_run() {
    let mut worker = Worker::new();
    let success = |job| {
        Input::Exited(
            id(job),
            Exit {
                code: Some(0),
                ..Exit::default()
            },
        )
    };
    worker.assign(0, &[run(1), run(2)]);
    worker.step(1, success(1));
    worker.assert_timer(10, "report");
    worker.assign(10, &[run(2)]);
    assert_eq!(worker.step(10, success(2)), "report");
}
