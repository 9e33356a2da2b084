//! The worker of a member: follows the metadata, runs its part of the attempt, keeps local state and
//! checkpoint files, and reports to the coordinator.

mod checkpoints;
mod local_state;
mod lookup;
mod report;
mod requests;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use quorate_store::{StateError, StateStore};
use quorate_stream_sql::{Plan, compile_accepted};

use self::checkpoints::Checkpoints;
use self::local_state::LocalState;
use self::report::Reporter;
use self::requests::Requests;
use crate::config::Config;
use crate::connectors::ConnectorStatus;
use crate::execution::Execution;
use crate::io::{Effect, Input, Notice, Now, Transfers};
use crate::message::{Body, Directive, Envelope, Frame};
use crate::metadata::Metadata;
use crate::planted::planted;
use crate::task::{Outcome, Task, Work};

/// Frames kept for channels that the next metadata may open. Their senders repeat the others.
const MAX_EARLY_FRAMES: usize = 64;

/// One member's worker. See [`Input`] and [`Effect`].
pub struct Worker {
    config: Arc<Config>,
    store: Arc<dyn StateStore>,
    now: Now,
    metadata: Arc<Metadata>,
    plan: Option<Arc<Plan>>,
    /// Why this version cannot run the job.
    plan_error: Option<String>,
    /// The latest directive, and when it arrived.
    directive: Directive,
    directed_at: Option<Duration>,
    execution: Option<Execution>,
    /// Number of executions so far.
    executions: u64,
    /// The counters of the earlier executions.
    totals: ConnectorStatus,
    early_frames: VecDeque<Frame>,
    local: LocalState,
    checkpoints: Checkpoints,
    transfers: Transfers,
    requests: Requests,
    reporter: Reporter,
    is_draining: bool,
    failure: Option<StateError>,
    effects: Vec<Effect>,
    has_input: bool,
}

impl Worker {
    /// Creates a worker. `store` may be empty or stale, since checkpoints can rebuild it.
    pub fn new(config: Config, store: Arc<dyn StateStore>) -> Self {
        Self {
            config: Arc::new(config),
            store,
            now: Now::default(),
            metadata: Arc::default(),
            plan: None,
            plan_error: None,
            directive: Directive::default(),
            directed_at: None,
            execution: None,
            executions: 0,
            totals: ConnectorStatus::default(),
            early_frames: VecDeque::new(),
            local: LocalState::default(),
            checkpoints: Checkpoints::default(),
            transfers: Transfers::default(),
            requests: Requests::default(),
            reporter: Reporter::default(),
            is_draining: false,
            failure: None,
            effects: Vec::new(),
            has_input: true,
        }
    }

    /// The plan of the job.
    pub fn plan(&self) -> Option<&Arc<Plan>> {
        self.plan.as_ref()
    }

    /// The newest metadata that the worker has received.
    pub fn metadata(&self) -> &Arc<Metadata> {
        &self.metadata
    }

    /// Takes an input. Its effects follow in [`Self::poll`].
    pub fn step(&mut self, input: Input, now: Now) {
        (self.now, self.has_input) = (now, true);
        if self.failure.is_none() {
            self.failure = self.on_input(input).err();
        }
    }

    /// Does a bounded amount of work. After an error of the local store, the process must exit.
    pub fn poll(&mut self, now: Now, out: &mut Vec<Effect>) -> Result<(), StateError> {
        (self.now, self.has_input) = (now, false);
        if let Some(failure) = self.failure.take() {
            return Err(failure);
        }
        if let Some(execution) = &mut self.execution {
            execution.poll(self.local.current, now, out)?;
        }
        self.poll_local_state();
        self.poll_checkpoints();
        self.poll_requests()?;
        self.poll_report();
        out.append(&mut self.effects);
        Ok(())
    }

    /// The monotonic time of the next [`Self::poll`], unless an input comes first.
    pub fn deadline(&self) -> Duration {
        if self.has_input {
            return self.now.monotonic;
        }
        self.execution
            .iter()
            .map(Execution::deadline)
            .fold(self.reporter.due, Duration::min)
    }

    fn on_input(&mut self, input: Input) -> Result<(), StateError> {
        match (input, &mut self.execution) {
            (Input::Message(message), _) => self.on_message(message)?,
            (Input::Kafka(reply), Some(execution)) => execution.connectors.on_reply(reply),
            (Input::Schema(response), Some(execution)) => execution.connectors.on_schema(response),
            (Input::Kafka(_) | Input::Schema(_), None) => {}
            (Input::Request(id, request), _) => self.on_request(id, request),
            (Input::Drain, _) => self.is_draining = true,
            (Input::Done(result), _) => match result.0? {
                Outcome::Delta { name, result } => self.on_delta_written(&name, result),
                Outcome::Base(result) => self.on_base_written(result),
                Outcome::Merged { result, damaged } => {
                    self.checkpoints.damaged.extend(damaged);
                    self.on_deltas_merged(result);
                }
                Outcome::Updated {
                    groups,
                    failures,
                    damaged,
                } => {
                    self.checkpoints.damaged.extend(damaged);
                    self.on_local_state_updated(groups, failures)?;
                }
                Outcome::Cleaned(result) => self.on_cleaned(result),
                Outcome::Freed => {}
            },
        }
        Ok(())
    }

    fn on_message(&mut self, message: Bytes) -> Result<(), StateError> {
        match Envelope::decode(message).map(|envelope| envelope.body) {
            Ok(Some(Body::Report(report))) => self.effects.push(Effect::Report(report)),
            Ok(Some(Body::Directive(directive))) => self.on_directive(directive)?,
            Ok(Some(Body::Frame(frame))) => self.on_frame(frame),
            Ok(Some(Body::LookupRequest(request))) => self.on_lookup_request(&request)?,
            Ok(Some(Body::LookupResponse(response))) => self.on_lookup_response(response),
            Ok(None) => self.warn("a member sent a message of an unknown type".into()),
            Err(error) => self.warn(format!("a member sent an invalid message: {error}")),
        }
        Ok(())
    }

    fn on_frame(&mut self, frame: Frame) {
        let early = match &mut self.execution {
            Some(execution) => execution.on_frame(frame, self.now),
            None => Some(frame),
        };
        self.early_frames.extend(early);
        if self.early_frames.len() > MAX_EARLY_FRAMES {
            self.early_frames.pop_front();
        }
    }

    fn on_directive(&mut self, mut directive: Directive) -> Result<(), StateError> {
        if directive.incarnation != self.config.incarnation
            || directive.sequence < self.directive.sequence && !planted!(OldDirectiveAccepted)
        {
            return Ok(());
        }
        if let Some(encoded) = directive.metadata.take() {
            let metadata = Metadata::parse(&encoded).map_err(StateError::Unsupported)?;
            let is_other_cluster =
                metadata.version > 0 && metadata.cluster_id != self.metadata.cluster_id;
            if is_other_cluster && self.metadata.version > 0 {
                // Worker IDs and epochs start again, so nothing in memory can be trusted.
                return Err(std::io::Error::other("the metadata group was created again").into());
            }
            if metadata.version > self.metadata.version || planted!(OlderMetadataAccepted) {
                self.on_metadata(metadata)?;
            }
        }
        // A deposed coordinator is behind.
        if directive.version == self.metadata.version {
            if directive.coordinator != self.directive.coordinator {
                self.reporter.due = self.now.monotonic;
                self.requests.on_new_coordinator();
            }
            (self.directive, self.directed_at) = (directive, Some(self.now.monotonic));
            self.plan_compaction();
        }
        Ok(())
    }

    /// This worker's ID, if it takes part in the current attempt.
    fn participant_id(&self) -> Option<u64> {
        let own = (&self.config.name, self.config.incarnation);
        let mut participants = self.metadata.participants();
        participants
            .find(|it| (&it.name, it.incarnation) == own)
            .map(|it| it.id)
    }

    fn on_metadata(&mut self, metadata: Metadata) -> Result<(), StateError> {
        let old = std::mem::replace(&mut self.metadata, Arc::new(metadata));
        self.apply_sealed_epoch();
        self.refresh_local_state(old.version == 0)?;
        let metadata = Arc::clone(&self.metadata);
        if old.job != metadata.job || old.edit_history != metadata.edit_history {
            let sql = metadata.parse_job().sql;
            (self.plan, self.plan_error) = match compile_accepted(&sql, self.config.mode) {
                _ if sql.trim().is_empty() => (None, None),
                Ok(plan) => (
                    Some(Arc::new(metadata.parse_edit_history().apply(&plan))),
                    None,
                ),
                Err(error) => (None, Some(error.to_string())),
            };
        }
        let id = self
            .participant_id()
            .filter(|_| metadata.assignment.is_supported());
        if self
            .execution
            .as_ref()
            .is_some_and(|execution| Some(execution.id) != id)
        {
            self.end_execution();
        }
        if let Some(execution) = &mut self.execution {
            execution.on_metadata(&metadata, self.now);
        } else if let (Some(id), Some(plan)) = (id, &self.plan) {
            // Replies to an earlier execution's calls must not match this one's.
            self.executions += 1;
            let (config, store) = (Arc::clone(&self.config), Arc::clone(&self.store));
            match Execution::new(
                config,
                store,
                plan,
                &metadata,
                id,
                self.executions << 40,
                self.now,
            ) {
                Ok(execution) => self.execution = Some(execution),
                Err(error) => self.plan_error = Some(error),
            }
        }
        let early_frames = std::mem::take(&mut self.early_frames);
        if let Some(execution) = &mut self.execution {
            for frame in early_frames {
                execution.on_frame(frame, self.now);
            }
        }
        Ok(())
    }

    fn spawn(&mut self, work: Work) {
        self.effects.push(Effect::Task(Task {
            metadata: Arc::clone(&self.metadata),
            work,
            batch_writes: self.config.batch_writes,
        }));
    }

    fn send(&mut self, to: &str, body: Body) {
        self.effects
            .push(Effect::Send(to.into(), body.into_bytes()));
    }

    fn warn(&mut self, message: String) {
        self.effects.push(Effect::Notice(Notice::Warning(message)));
    }
}
