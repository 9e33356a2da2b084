//! A whole cluster on one thread, with state and checkpoints in memory and without Raft. It tries
//! out scripts, and runs tests.

mod test_cluster;

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use quorate_multi_raft_core::metadata::{self, Controller};
use quorate_store::{MapStore, StateError, StateStore};
use quorate_wire::stream_processor::{Job, JobStatus};

pub use test_cluster::TestCluster;

use crate::coordinator::{Coordinator, Event, Output};
use crate::metadata::{Metadata, ordinal};
use crate::savepoint::{Import, Savepoint};
use crate::{CheckpointStore, Config, Effect, Input, MemoryCheckpoints, Now, Report, Worker};

#[derive(Default)]
struct Member {
    worker: Option<Worker>,
    store: MapStore,
    inputs: Vec<Input>,
    is_held: bool,
}

/// Workers, and a coordinator that never fails. The caller connects them to brokers.
pub struct Cluster {
    config: Config,
    members: Vec<Member>,
    coordinator: Coordinator,
    coordinator_inputs: VecDeque<metadata::Input<Metadata, Event>>,
    metadata: Metadata,
    status: JobStatus,
    /// The checkpoint files.
    pub checkpoints: MemoryCheckpoints,
}

impl Cluster {
    /// Starts `job.replicas` members with `config`, apart from its name and checkpoint store.
    pub fn new(config: Config, job: Job) -> Self {
        let config = Config {
            name: "coordinator-0".into(),
            shared_checkpoints: true,
            ..config
        };
        let mut cluster = Self {
            members: Vec::new(),
            coordinator: Coordinator::new(config.clone()),
            coordinator_inputs: [
                metadata::Input::Level(config.initial_level),
                metadata::Input::Leader(Some(config.name.clone())),
            ]
            .into(),
            config,
            metadata: Metadata::default(),
            status: JobStatus::default(),
            checkpoints: MemoryCheckpoints::default(),
        };
        cluster.configure(job);
        cluster
    }

    /// Edits the job, and starts members if it has more replicas than ever before.
    pub fn configure(&mut self, job: Job) {
        for member in self.members.len()..job.replicas as usize {
            self.members.push(Member::default());
            self.start(member);
        }
        self.notify(Event::Configure(Box::new(job)));
    }

    /// Starts from a savepoint. It must precede the first poll.
    pub fn restore(&mut self, savepoint: &Savepoint, from: &dyn CheckpointStore) -> io::Result<()> {
        let mut import = Import::new(&self.config);
        savepoint.export(from, &mut |key, value| {
            import.add(&self.checkpoints, key, value)
        })?;
        self.metadata = Metadata::parse(&import.finish()?[0].1).map_err(io::Error::other)?;
        self.coordinator_inputs
            .push_front(metadata::Input::State(Arc::new(self.metadata.clone())));
        Ok(())
    }

    /// Sets the feature level of the metadata group, as the operator does after an upgrade.
    pub fn set_feature_level(&mut self, level: u32) {
        self.coordinator_inputs
            .push_back(metadata::Input::Level(level));
    }

    fn notify(&mut self, event: Event) {
        self.coordinator_inputs
            .push_back(metadata::Input::Event(event));
    }

    /// Ends a member's process. It keeps its local state.
    pub fn kill(&mut self, member: usize) {
        self.members[member].worker = None;
        self.members[member].inputs.clear();
    }

    /// Starts a new process of a member.
    pub fn start(&mut self, member: usize) {
        self.kill(member);
        self.config.incarnation = self.config.incarnation.wrapping_add(1);
        let config = Config {
            name: format!("member-{member}"),
            ..self.config.clone()
        };
        let member = &mut self.members[member];
        member.worker = Some(Worker::new(config, Arc::new(member.store.clone())));
    }

    /// Stops or resumes polling a member, as if one of its polls took that long.
    pub fn hold(&mut self, member: usize, is_held: bool) {
        self.members[member].is_held = is_held;
    }

    /// Passes a report to the coordinator.
    pub fn report(&mut self, report: Box<Report>) {
        self.notify(Event::Report(report));
    }

    /// Queues an input, if the member runs.
    pub fn input(&mut self, member: usize, input: Input) {
        if let Some(member) = self
            .members
            .get_mut(member)
            .filter(|it| it.worker.is_some())
        {
            member.inputs.push(input);
        }
    }

    /// The worker of a running member.
    pub fn worker(&self, member: usize) -> Option<&Worker> {
        self.members.get(member)?.worker.as_ref()
    }

    /// The local state of a member.
    pub fn store(&self, member: usize) -> &MapStore {
        &self.members[member].store
    }

    /// The coordinator's latest status.
    pub fn status(&self) -> &JobStatus {
        &self.status
    }

    pub fn metadata(&self) -> &Metadata {
        &self.metadata
    }

    /// The monotonic time of the next [`Self::poll`].
    pub fn deadline(&self) -> Duration {
        let members = || self.members.iter().filter(|member| !member.is_held);
        if !self.coordinator_inputs.is_empty() || members().any(|it| !it.inputs.is_empty()) {
            return Duration::ZERO;
        }
        let workers = members().flat_map(|member| &member.worker);
        workers
            .map(Worker::deadline)
            .fold(self.coordinator.deadline(), Duration::min)
    }

    /// Runs each member once. Returns their effects, except messages, reports and tasks.
    pub fn poll(&mut self, now: Now) -> Result<Vec<(usize, Effect)>, StateError> {
        let mut external = Vec::new();
        for index in 0..self.members.len() {
            let Member {
                worker: Some(worker),
                inputs,
                is_held: false,
                ..
            } = &mut self.members[index]
            else {
                continue;
            };
            inputs.drain(..).for_each(|input| worker.step(input, now));
            let mut effects = Vec::new();
            if worker.deadline() <= now.monotonic {
                worker.poll(now, &mut effects)?;
            }
            for effect in effects {
                match effect {
                    // The sender passes a message for the coordinator on as a report.
                    Effect::Send(to, message) if to == self.config.name => {
                        self.input(index, Input::Message(message))
                    }
                    Effect::Send(to, message) => self.send(&to, message),
                    Effect::Report(report) => self.notify(Event::Report(report)),
                    Effect::Task(task) => {
                        let result = task.run(self.store(index), &self.checkpoints);
                        self.store(index).flush()?;
                        self.input(index, Input::Done(result));
                    }
                    effect => external.push((index, effect)),
                }
            }
        }
        self.poll_coordinator(now.monotonic)?;
        Ok(external)
    }

    fn send(&mut self, to: &str, message: bytes::Bytes) {
        self.input(
            ordinal(to).expect("a member's name has an ordinal") as usize,
            Input::Message(message),
        );
    }

    fn poll_coordinator(&mut self, now: Duration) -> Result<(), StateError> {
        if self.coordinator.deadline() <= now {
            self.coordinator_inputs.push_back(metadata::Input::Tick);
        }
        while let Some(input) = self.coordinator_inputs.pop_front() {
            let mut effects = Vec::new();
            self.coordinator.step(input, now, &mut effects);
            for effect in effects {
                match effect {
                    metadata::Effect::Propose { command, .. } => {
                        self.metadata.apply(&command)?;
                        self.coordinator_inputs
                            .push_front(metadata::Input::State(Arc::new(self.metadata.clone())));
                    }
                    metadata::Effect::Output(Output::Send(to, message)) => self.send(&to, message),
                    metadata::Effect::Output(Output::Status(Some(status))) => self.status = *status,
                    _ => {}
                }
            }
        }
        Ok(())
    }
}
