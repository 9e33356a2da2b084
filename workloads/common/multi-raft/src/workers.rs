//! Runs the Raft groups' disk tasks: one thread for state changes, in order, and a small thread pool for snapshot files.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use quorate_multi_raft_core::{
    Context, GroupId, Input, StateMachine, Task, TaskKind, TaskQueue, TaskResult, run_with_progress,
};
use quorate_store::{Disk, StateStore};
use tokio::sync::Semaphore;

use crate::events::{Event, Events};
use crate::fatal::Fatal;
use crate::metrics::Metrics;
use crate::replay_monitor::ReplayMonitor;

/// Maximum number of concurrent file tasks (snapshots and chunks).
const FILE_TASKS: usize = 4;
/// Maximum number of other state tasks between two steps of an install, so that load cannot starve it.
const MAX_TASKS_PER_STEP: usize = 64;
/// How often a long task reports its progress to the driver.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

/// Runs tasks and reports their results to the driver.
#[derive(Clone)]
pub(crate) struct Worker {
    pub(crate) disk: Disk,
    pub(crate) store: Arc<dyn StateStore>,
    pub(crate) machine: Arc<dyn StateMachine>,
    pub(crate) replay: Arc<ReplayMonitor>,
    /// The highest feature level that this build supports.
    pub(crate) feature_level: u32,
    pub(crate) events: Events,
    pub(crate) metrics: Arc<Metrics>,
}

impl Worker {
    /// Runs a task. A long one calls `between_steps` many times.
    fn work(&self, group: GroupId, task: Task, between_steps: &mut dyn FnMut()) {
        let kind = task.kind();
        let started = Instant::now();
        let is_replay = self.replay.covers(group, &task);
        let context = Context {
            disk: &self.disk,
            store: &*self.store,
            machine: if is_replay {
                &*self.replay
            } else {
                &*self.machine
            },
            feature_level: self.feature_level,
            group,
        };
        let mut reported = started;
        let result = run_with_progress(task, &context, &mut |bytes| {
            if reported.elapsed() >= PROGRESS_INTERVAL {
                reported = Instant::now();
                let task = kind;
                self.events
                    .send(Event::Input(Input::Progress { group, task, bytes }));
            }
            between_steps();
        });
        if is_replay {
            self.replay.finish();
        }
        let seconds = started.elapsed().as_secs_f64();
        match &result {
            TaskResult::Fatal(why) => {
                tracing::error!(group, ?kind, why, "the state store is corrupt")
            }
            TaskResult::Unusable(why) => {
                return self.events.send(Event::Fatal(Fatal::State(why.clone())));
            }
            TaskResult::Unsupported(why) => {
                return self
                    .events
                    .send(Event::Fatal(Fatal::Unsupported(why.clone())));
            }
            TaskResult::Applied { level, .. } | TaskResult::Installed { level, .. }
                if *level > self.feature_level =>
            {
                return self.events.send(Event::Fatal(Fatal::UnknownLevel(*level)));
            }
            TaskResult::Failed { why, .. } => {
                tracing::warn!(group, ?kind, why, "a task failed; it is tried again later")
            }
            TaskResult::QuarantineFailed(why) => {
                tracing::warn!(why, "the damaged data cannot be quarantined")
            }
            TaskResult::BadSnapshot { why, .. } => {
                tracing::warn!(group, why, "a received snapshot was discarded")
            }
            TaskResult::Installed { meta, .. } => {
                self.metrics.snapshots_received.inc();
                tracing::info!(group, index = meta.index, seconds, "snapshot installed");
            }
            TaskResult::Destroyed => tracing::info!(group, seconds, "replica destroyed"),
            TaskResult::SnapshotTaken(file) => {
                tracing::info!(
                    group,
                    index = file.meta.index,
                    bytes = file.size,
                    seconds,
                    "snapshot taken"
                );
            }
            _ => {}
        }
        match kind {
            TaskKind::Apply => self.metrics.apply_batch_seconds.observe(seconds),
            TaskKind::Flush => self.metrics.flush_seconds.observe(seconds),
            _ => {}
        }
        self.events
            .send(Event::Input(Input::Done { group, result }));
    }
}

/// The workers of both task queues: one thread for state tasks, and a bounded pool for file tasks.
pub(crate) struct Workers {
    state: Sender<(GroupId, Task)>,
    thread: JoinHandle<()>,
    files: Arc<Semaphore>,
    worker: Arc<Worker>,
    /// The workload's runtime, which waits for running file tasks when the process stops.
    runtime: tokio::runtime::Handle,
}

impl Workers {
    pub(crate) fn start(worker: Worker) -> std::io::Result<Self> {
        let (state, tasks) = channel();
        let worker = Arc::new(worker);
        let state_worker = Arc::clone(&worker);
        let thread = std::thread::Builder::new()
            .name("state".into())
            .spawn(move || work_in_order(&state_worker, &tasks))?;
        Ok(Self {
            state,
            thread,
            files: Arc::new(Semaphore::new(FILE_TASKS)),
            worker,
            runtime: tokio::runtime::Handle::current(),
        })
    }

    /// Queues a task; its result comes as an event.
    pub(crate) fn run(&self, group: GroupId, task: Task) -> Result<(), Fatal> {
        match task.queue() {
            TaskQueue::State => self
                .state
                .send((group, task))
                .map_err(|_| Fatal::Ended("the state thread")),
            TaskQueue::File => {
                let (files, worker) = (Arc::clone(&self.files), Arc::clone(&self.worker));
                self.runtime.spawn(async move {
                    let Ok(_permit) = files.acquire().await else {
                        return;
                    };
                    let events = worker.events.clone();
                    if tokio::task::spawn_blocking(move || worker.work(group, task, &mut || {}))
                        .await
                        .is_err()
                    {
                        events.send(Event::Fatal(Fatal::Ended("a file task")));
                    }
                });
                Ok(())
            }
        }
    }

    /// Lets the state thread finish its queue and exit. Join the returned handle where blocking is allowed.
    pub(crate) fn close(self) -> JoinHandle<()> {
        self.thread
    }
}

fn work_in_order(worker: &Worker, tasks: &Receiver<(GroupId, Task)>) {
    let _panic_guard = PanicGuard::new("the state thread", &worker.events);
    let mut installs = VecDeque::new();
    while let Some((group, task)) = installs.pop_front().or_else(|| tasks.recv().ok()) {
        // The other groups apply between the steps of an install, or their clients would wait for
        // all of it. A group has one state task at a time, so each group's order is kept.
        worker.work(group, task, &mut || {
            for (group, task) in tasks.try_iter().take(MAX_TASKS_PER_STEP) {
                if task.kind() == TaskKind::Install {
                    installs.push_back((group, task));
                } else {
                    worker.work(group, task, &mut || {});
                }
            }
        });
    }
    // Flush, so that the next start has nothing to reapply.
    if let Err(error) = worker.store.flush() {
        tracing::warn!(%error, "the state was not flushed; the next start applies it again from the log");
    }
}

/// Reports a thread's panic to the driver as a fatal error.
pub(crate) struct PanicGuard {
    name: &'static str,
    events: Events,
}

impl PanicGuard {
    pub(crate) fn new(name: &'static str, events: &Events) -> Self {
        Self {
            name,
            events: events.clone(),
        }
    }
}

impl Drop for PanicGuard {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.events.send(Event::Fatal(Fatal::Ended(self.name)));
        }
    }
}
