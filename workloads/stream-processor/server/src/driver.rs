//! The thread that owns the worker. Each round steps the waiting events, lets the worker do a
//! bounded amount of work, and executes the effects.

use std::collections::HashMap;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant, UNIX_EPOCH};

use anyhow::Result;
use quorate_server_base::health::Heartbeat;
use quorate_store::StateStore;
use quorate_stream_processor_core::{
    Config, Effect, Input, Notice, Now, Report, Worker, WorkerStatus,
};
use quorate_stream_sql::Plan;
use tokio::sync::watch;

use crate::checkpoints::Checkpoints;
use crate::clients::Clients;
use crate::handle::{Event, Handle, Responder};
use crate::job_history::JobHistory;
use crate::job_metrics::JobMetrics;
use crate::reports::Reports;
use crate::transport::Links;

/// The most events in one round, so that the first of them is processed soon.
const MAX_ROUND: usize = 256;
const STATUS_INTERVAL: Duration = Duration::from_millis(100);

/// What other threads know of the worker.
#[derive(Clone, Default)]
pub struct WorkerView {
    pub status: WorkerStatus,
    pub plan: Option<Arc<Plan>>,
    pub history: JobHistory,
}

pub struct Driver {
    pub handle: Handle,
    pub state: Arc<dyn StateStore>,
    pub checkpoints: Arc<Checkpoints>,
    pub links: Links,
    pub clients: Clients,
    pub reports: Arc<Reports>,
    pub view: watch::Sender<WorkerView>,
    pub metrics: JobMetrics,
    pub heartbeat: Heartbeat,
}

/// Reads the clocks. The monotonic one counts from `origin`.
pub fn now(origin: Instant) -> Now {
    Now {
        monotonic: origin.elapsed(),
        unix_ms: UNIX_EPOCH
            .elapsed()
            .map_or(0, |time| time.as_millis() as i64),
    }
}

impl Driver {
    /// Runs until [`Event::Stop`]. Blocks, and needs the context of a tokio runtime.
    pub fn run(mut self, config: Config, inbox: &mpsc::Receiver<Event>) -> Result<()> {
        let (mut worker, origin) = (Worker::new(config, Arc::clone(&self.state)), Instant::now());
        let (mut responders, mut last_request) = (HashMap::new(), 0);
        let (mut effects, mut next_status) = (Vec::new(), Duration::ZERO);
        let mut history = JobHistory::default();
        loop {
            let first = inbox.recv_timeout(
                worker
                    .deadline()
                    .min(next_status)
                    .saturating_sub(origin.elapsed()),
            );
            let now = now(origin);
            for event in first.into_iter().chain(inbox.try_iter()).take(MAX_ROUND) {
                let input = match event {
                    Event::Input(input) => input,
                    Event::Message(message, _permit) => Input::Message(message),
                    Event::Request(request, responder) => {
                        last_request += 1;
                        responders.insert(last_request, responder);
                        Input::Request(last_request, request)
                    }
                    // The next process then loads only the newer checkpoints.
                    Event::Stop => return Ok(self.state.flush()?),
                };
                worker.step(input, now);
            }
            worker.poll(now, &mut effects)?;
            for effect in effects.drain(..) {
                self.execute(effect, &mut responders);
            }
            self.reports.last.send_replace(worker.last_report());
            if now.monotonic >= next_status {
                next_status = now.monotonic + STATUS_INTERVAL;
                let status = worker.status();
                history.update(&status, now.monotonic);
                let view = WorkerView {
                    status,
                    history: history.clone(),
                    plan: worker.plan().cloned(),
                };
                self.metrics.update(&view.status, view.plan.is_some(), now);
                self.view.send_replace(view);
                self.heartbeat.touch();
            }
        }
    }

    fn execute(&mut self, effect: Effect, responders: &mut HashMap<u64, Responder>) {
        match effect {
            Effect::Report(_) => self.reports.send(effect),
            Effect::Send(_, ref message) if Report::is_in(message) => self.reports.send(effect),
            Effect::Send(..) if self.reports.must_be_silent() => {}
            Effect::Send(to, message) => self.links.send(to, message),
            Effect::Kafka(call) => self.clients.kafka.send(call),
            Effect::Schema(request) => self.clients.resolve_schema(request),
            Effect::Task(task) => {
                let (state, checkpoints, worker) = (
                    Arc::clone(&self.state),
                    Arc::clone(&self.checkpoints),
                    self.handle.clone(),
                );
                tokio::task::spawn_blocking(move || {
                    worker.input(Input::Done(task.run(&*state, &*checkpoints)));
                });
            }
            Effect::Response(id, result) => drop(
                responders
                    .remove(&id)
                    .expect("a request has one response")
                    .send(result),
            ),
            Effect::Rows(..) => unreachable!("a member does not capture its sinks"),
            Effect::Notice(Notice::Restored {
                attempt,
                epoch,
                duration,
            }) => {
                tracing::info!(
                    attempt,
                    epoch,
                    seconds = duration.as_secs_f64(),
                    "restored a checkpoint"
                );
                self.metrics.restore_seconds.observe(duration.as_secs_f64());
            }
            Effect::Notice(Notice::Moved { groups, pause }) => {
                tracing::info!(
                    groups,
                    pause_seconds = pause.as_secs_f64(),
                    "took over key groups"
                );
                self.metrics.move_pause_seconds.observe(pause.as_secs_f64());
            }
            Effect::Notice(Notice::Warning(message)) => tracing::warn!("{message}"),
        }
    }
}
