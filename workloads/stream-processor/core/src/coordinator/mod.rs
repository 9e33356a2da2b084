//! The coordinator: detects failures, places key groups and completes checkpoints.
//!
//! Its decisions depend only on the metadata and on the workers' latest reports. A new leader
//! therefore continues the running attempt, including a checkpoint in progress.

mod decide;
mod drop_monitor;
mod edit;
mod event_time;
#[cfg(test)]
mod exhaustive_tests;
mod members;
mod placement;
mod replication;
mod status;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use quorate_multi_raft_core::metadata::{Controller, Effect, Input, Outcome};
use quorate_wire::stream_processor::{Job, JobStatus};

use self::drop_monitor::DropMonitor;
use self::members::Members;
use crate::config::Config;
use crate::message::{Body, Directive, Report};
use crate::metadata::{Command, MIN_FEATURE_LEVEL, Machine, Metadata};

/// An input of the coordinator. Only the leader acts on it, so the sender repeats it until the
/// status confirms it.
#[derive(Clone, Debug)]
pub enum Event {
    /// See [`crate::Effect::Report`].
    Report(Box<Report>),
    /// Stores a job, unless its generation is older than the stored one.
    Configure(Box<Job>),
}

/// An effect of the coordinator.
#[derive(Clone, Debug)]
pub enum Output {
    /// Deliver an [`crate::Input::Message`] to the named member, which may be this one.
    Send(String, Bytes),
    /// The status has changed. It is `None` unless this member is the active coordinator.
    Status(Option<Box<JobStatus>>),
    /// Log why a new attempt starts.
    Restarting(String),
}

/// The controller beside each member of the metadata group.
pub struct Coordinator {
    config: Config,
    metadata: Arc<Metadata>,
    /// The job in `metadata`.
    job: Job,
    leader: Option<String>,
    group_size: usize,
    /// The metadata group's feature level.
    group_level: u32,
    members: Members,
    drops: DropMonitor,
    requested_job: Option<Box<Job>>,
    /// No command is proposed before this time, unless the metadata changes.
    next_proposal: Duration,
    /// When the latest checkpoint of this attempt began.
    begun_at: Option<Duration>,
    completed_at: Duration,
    next_heartbeat: Duration,
    deadline: Duration,
    status: Option<JobStatus>,
}

impl Coordinator {
    /// Creates an inactive coordinator.
    pub fn new(config: Config) -> Self {
        Self {
            members: Members::new(&config, Duration::ZERO),
            drops: DropMonitor::default(),
            config,
            metadata: Arc::default(),
            job: Job::default(),
            leader: None,
            group_size: 1,
            group_level: MIN_FEATURE_LEVEL,
            requested_job: None,
            next_proposal: Duration::ZERO,
            begun_at: None,
            completed_at: Duration::ZERO,
            next_heartbeat: Duration::ZERO,
            deadline: Duration::ZERO,
            status: None,
        }
    }

    fn is_leader(&self) -> bool {
        self.leader.as_ref() == Some(&self.config.name)
    }

    fn on_metadata(&mut self, metadata: Arc<Metadata>, now: Duration) {
        let old = std::mem::replace(&mut self.metadata, metadata);
        if old.job != self.metadata.job {
            self.job = self.metadata.parse_job();
        }
        if old.attempt != self.metadata.attempt {
            self.begun_at = None;
        }
        // A new job gets the usual time for its first checkpoint before it counts as blocked.
        if old.checkpoint != self.metadata.checkpoint || old.attempt == 0 {
            self.completed_at = now;
        }
        if old.barrier.is_none() && self.metadata.barrier.is_some() {
            self.begun_at = Some(now);
        }
        (self.next_proposal, self.next_heartbeat) = (now, now);
    }

    fn on_event(&mut self, event: Event, now: Duration, out: &mut Vec<Effect<Output>>) {
        match event {
            // A member outside the metadata group has no data that would stop an older version. It
            // would misread the checkpoint, so it gets no directive and never becomes ready.
            Event::Report(report) if report.level < self.metadata.assignment.level => {}
            Event::Report(report) if self.is_leader() => {
                if self.members.on_report(*report, now) {
                    self.next_heartbeat = now;
                }
            }
            Event::Report(mut report) => {
                if let Some(leader) = self.leader.clone().filter(|_| !report.is_forwarded) {
                    report.is_forwarded = true;
                    out.push(Effect::Output(Output::Send(
                        leader,
                        Body::Report(report).into_bytes(),
                    )));
                }
            }
            Event::Configure(job) => self.requested_job = Some(job),
        }
    }

    fn lead(&mut self, now: Duration, out: &mut Vec<Effect<Output>>) {
        self.members.expire(now);
        if now >= self.next_proposal
            && let Some(change) = self.decide(now, out)
        {
            let version = self.metadata.version;
            let command = Command {
                version,
                change: Some(change),
            }
            .encode_to_vec()
            .into();
            out.push(Effect::Propose {
                id: version,
                level: MIN_FEATURE_LEVEL,
                command,
            });
            self.next_proposal = now + self.config.failure_timeout();
        }
        if now >= self.next_heartbeat {
            self.next_heartbeat = now + self.config.heartbeat_interval;
            self.send_directives(now, out);
        }
        let due = self.checkpoint_due();
        self.deadline = if due > now {
            due.min(self.next_heartbeat)
        } else {
            self.next_heartbeat
        };
    }

    fn send_directives(&mut self, now: Duration, out: &mut Vec<Effect<Output>>) {
        let (target, replication) = (self.target(now), self.replication(now));
        self.drops.observe(self.members.live(), now);
        let status = self.job_status(&replication, now);
        let json = Bytes::from(serde_json::to_vec(&status).expect("a status is valid JSON"));
        let is_complete = self.has_heard_all(now);
        let pins_files = !is_complete || self.members.live().any(|it| it.progress.pins_files);
        let has_successor = !is_complete || !self.eligible().is_empty();
        let mut encoded: Option<Bytes> = None;
        for report in self.members.live() {
            let (name, metadata) = (&report.name, &self.metadata);
            let is_stale =
                (report.cluster_id, report.version) != (metadata.cluster_id, metadata.version);
            let is_owner = metadata.participants().any(|owner| owner.name == *name);
            let directive = Directive {
                coordinator: self.config.name.clone(),
                incarnation: report.incarnation,
                sequence: report.sequence,
                version: metadata.version,
                metadata: is_stale.then(|| {
                    encoded
                        .get_or_insert_with(|| metadata.encode_to_vec().into())
                        .clone()
                }),
                follow: target.groups_of(name) | self.standby_groups(name),
                repair: replication.repair,
                holders: self.holders(name),
                copies: self.copies() as u32,
                pins_files,
                may_stop: report.progress.is_draining && !(is_owner && has_successor),
                status: json.clone(),
                level: self.group_level,
            };
            out.push(Effect::Output(Output::Send(
                name.clone(),
                Body::Directive(directive).into_bytes(),
            )));
        }
        self.set_status(Some(status), out);
    }

    fn set_status(&mut self, status: Option<JobStatus>, out: &mut Vec<Effect<Output>>) {
        if self.status != status {
            self.status.clone_from(&status);
            out.push(Effect::Output(Output::Status(status.map(Box::new))));
        }
    }
}

impl Controller for Coordinator {
    type Machine = Machine;
    type Event = Event;
    type Output = Output;

    fn step(
        &mut self,
        input: Input<Metadata, Event>,
        now: Duration,
        out: &mut Vec<Effect<Output>>,
    ) {
        if now > self.deadline + self.config.failure_timeout() / 2 {
            // This process was paused, so the workers' silence means nothing.
            self.members = Members::new(&self.config, now);
        }
        match input {
            Input::Tick => {}
            Input::Event(event) => self.on_event(event, now, out),
            Input::State(metadata) if metadata.version != self.metadata.version => {
                self.on_metadata(metadata, now)
            }
            Input::Leader(leader) if leader != self.leader => {
                self.leader = leader;
                self.drops = DropMonitor::default();
                self.members = Members::new(&self.config, now);
                // The state follows this input, so the first decision waits for a tick.
                (self.next_proposal, self.deadline) = (now, now);
                return;
            }
            Input::Proposed {
                outcome: Outcome::Refused | Outcome::Unknown,
                ..
            } => {
                self.next_proposal = now + self.config.heartbeat_interval / 4;
            }
            Input::Level(level) => {
                self.group_level = level;
                return;
            }
            Input::Members(members) => {
                self.group_size = members.len();
                return;
            }
            _ => return,
        }
        if self.is_leader() {
            self.lead(now, out);
        } else {
            self.requested_job = None;
            self.deadline = now + self.config.failure_timeout();
            self.set_status(None, out);
        }
    }

    fn deadline(&self) -> Duration {
        self.deadline
    }

    fn failed_members(&self, now: Duration) -> Vec<String> {
        let own_name = self.config.name.rsplit_once('-');
        let Some((pool, _)) = own_name.filter(|_| self.is_leader()) else {
            return Vec::new();
        };
        (0..self.job.replicas)
            .map(|ordinal| format!("{pool}-{ordinal}"))
            .filter(|name| self.members.silence(name, now) >= self.config.failure_timeout())
            .collect()
    }
}
