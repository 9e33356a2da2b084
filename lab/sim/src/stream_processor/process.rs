//! A member's inputs, effects and tasks.

use std::cell::Cell;
use std::sync::Arc;

use bytes::Bytes;
use quorate_multi_raft_core::metadata::Driver;
use quorate_store::StateStore;
use quorate_stream_processor_core::{
    Coordinator, Effect, Input, Keepalive, Notice, Now, Report, Task, Worker, WriteBackStore,
    coordinator,
};

use super::audit::barrier_operation;
use super::parameters::{NODES, Slow};
use super::replays::DirectiveHeader;
use super::state::{Event, Process, World};
use super::volumes::{Access, SHARED};
use crate::harness::{Phase, metered};
use crate::queue::ms;

impl World {
    pub(super) fn new_process(&mut self, at: usize) -> Process {
        let config = self
            .kind
            .parameters
            .member_config(&self.nodes[at].name, self.rng.u64(..));
        let store = Arc::new(WriteBackStore::new(
            self.kind.volumes.state[at].clone(),
            self.kind.parameters.write_back,
        ));
        self.schedule_keepalive(at);
        Process {
            keepalive: Keepalive::new(&config),
            steps: config.steps.clone(),
            long_poll: None,
            checked_version: 0,
            directed_sequence: 0,
            incarnation: config.incarnation,
            coordinator: (at < self.kind.parameters.voters)
                .then(|| Driver::new(Coordinator::new(config.clone()))),
            worker: Worker::new(config, store.clone()),
            store,
            status: None,
            savepoint: None,
            is_draining: false,
            reports: Default::default(),
        }
    }

    pub(super) fn process(&self, at: usize) -> &Process {
        self.nodes[at].process.as_ref().expect("the process runs")
    }

    pub(super) fn process_mut(&mut self, at: usize) -> &mut Process {
        self.nodes[at].process.as_mut().expect("the process runs")
    }

    fn worker_at(&mut self, at: usize) -> (&mut Worker, Now) {
        let unix_ms =
            self.nodes[at].clock.wall(self.now()).as_millis() as i64 + self.kind.skipped_ms;
        let now = Now {
            monotonic: self.clock(at),
            unix_ms,
        };
        (&mut self.process_mut(at).worker, now)
    }

    pub(super) fn step_worker(&mut self, at: usize, input: Input) {
        if let Some(poll) = &mut self.process_mut(at).long_poll {
            return poll.inputs.push(input);
        }
        let directive = match &input {
            Input::Message(message) => DirectiveHeader::of(message),
            _ => None,
        };
        let (worker, now) = self.worker_at(at);
        worker.step(input, now);
        if let Some(directive) = directive {
            self.note_directive(at, &directive);
            self.follow_rebuild(self.process(at).worker.metadata().version);
        }
        let delay = self.rng.u64(..ms(2));
        self.wake_at(at, self.now() + delay);
    }

    pub(super) fn poll_worker(&mut self, at: usize) {
        if self.process(at).long_poll.is_some() {
            return;
        }
        let ((worker, now), mut effects) = (self.worker_at(at), Vec::new());
        if worker.deadline() <= now.monotonic {
            metered(|| worker.poll(now, &mut effects)).expect("the local state is readable");
        }
        let deadline = worker.deadline();
        self.wake_at_deadline(at, deadline);
        for effect in effects {
            self.execute(at, effect);
        }
    }

    pub(super) fn execute(&mut self, at: usize, effect: Effect) {
        match effect {
            Effect::Send(to, message) => self.send_named(at, &to, message),
            Effect::Report(report) => self.deliver_report(at, report),
            Effect::Kafka(call) => self.send_call(at, call),
            Effect::Task(task) => {
                let delay = self.task_delay(at);
                self.after_on(delay, at, Event::Task(at, task));
            }
            Effect::Notice(notice) => {
                self.counters
                    .add_if("moves", matches!(notice, Notice::Moved { .. }));
                self.counters.add_if(
                    "restores",
                    matches!(notice, Notice::Restored { epoch: 1.., .. }),
                );
                self.trace.event(self.now(), &[1, at as u64], || {
                    format!("n-{at}: {notice:?}")
                });
            }
            Effect::Response(id, Ok(response)) => self.on_worker_response(at, id, response),
            Effect::Response(_, Err(_)) => self.counters.add("failed requests"),
            Effect::Schema(_) | Effect::Rows(..) => {
                unreachable!("nothing asks for it")
            }
        }
    }

    pub(super) fn deliver_report(&mut self, at: usize, report: Box<Report>) {
        self.observe_report(at, &report);
        self.controller_event(at, coordinator::Event::Report(report));
    }

    pub(super) fn send_named(&mut self, from: usize, to: &str, message: Bytes) {
        self.send(
            from,
            self.node_named(to).expect("the member exists"),
            message,
        );
    }

    fn task_delay(&mut self, at: usize) -> u64 {
        let is_slow = self.nodes[at].disk.slow_until > self.now()
            || self.kind.parameters.slow == Some(Slow::Volumes)
            || self.phase == Phase::Faults && self.rng.u8(..40) == 0;
        self.rng.u64(
            ..ms(if is_slow {
                150
            } else {
                self.kind.parameters.task_ms
            }),
        )
    }

    pub(super) fn file_access(&self, at: usize) -> Access<'_> {
        let is_reachable = |other: usize| {
            let node = &self.nodes[other];
            other == at
                || node.process.is_some()
                    && !node.is_paused()
                    && !self.network.is_cut(at, other)
                    && !self.network.is_cut(other, at)
        };
        Access {
            volumes: &self.kind.volumes,
            own: if self.kind.parameters.shared_checkpoints {
                SHARED
            } else {
                at
            },
            unreachable: (0..NODES).filter(|other| !is_reachable(*other)).collect(),
            traffic: Cell::default(),
            calls_before_error: Cell::new(-1),
        }
    }

    pub(super) fn run_stream_task(&mut self, at: usize, task: Task) {
        let failing_call = self.rng.i32(0..32);
        let markers = (self.is_catching_up()).then(|| self.markers(&*self.process(at).store));
        let access = self.file_access(at);
        let may_fail = self.kind.parameters.has_file_errors && self.phase == Phase::Faults;
        if may_fail {
            access.calls_before_error.set(failing_call);
        }
        let result = task.run(&*self.process(at).store, &access);
        let has_failed = may_fail && access.calls_before_error.get() < 0;
        let traffic = access.traffic.get();
        if let Some(markers) = markers {
            self.count_load(at, traffic, &markers);
        }
        if self.rng.u8(..8) == 0 {
            // RocksDB flushes a memtable on its own, which writes nothing back.
            let state = &self.kind.volumes.state[at];
            state.flush().expect("the store is in memory");
        }
        if has_failed {
            self.note_failure(0);
        }
        self.audit_copies(at);
        if let Some(operation) = barrier_operation(&self.kind.metadata) {
            // A delta may be durable, and the checkpoint is not complete.
            let peer = self.rng.usize(..self.kind.parameters.voters);
            self.in_progress(operation, [at, peer]);
        }
        let delay = self.task_delay(at) + self.transfer_time(traffic);
        self.after_on(delay, at, Event::Input(at, Input::Done(result)));
        if self.kind.metadata.barrier.is_some()
            && self.phase == Phase::Faults
            && std::mem::take(&mut self.kind.fails_next_barrier)
        {
            self.crash_or_freeze(at);
        }
    }
}
