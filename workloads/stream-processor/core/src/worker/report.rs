//! The worker's heartbeats to the coordinator, and its status.

use std::time::Duration;

use quorate_wire::stream_processor::{
    CHECKPOINT_FAILED, CONNECTOR_FAILED, INCOMPATIBLE_SQL, JobStatus,
};

use super::Worker;
use super::checkpoints::Base;
use crate::connectors::ConnectorStatus;
use crate::execution::Execution;
use crate::group_set::GroupSet;
use crate::io::{Effect, WorkerStatus};
use crate::message::{Body, FutureWatermark, Problem, Progress, Report};
use crate::metadata::FEATURE_LEVEL;

/// Every majority of the metadata group includes one of this many first members.
const SEED_MEMBERS: u32 = 3;

#[derive(Default)]
pub struct Reporter {
    /// The number and the progress of the latest report.
    pub sequence: u64,
    progress: Progress,
    pub due: Duration,
}

impl Worker {
    /// The worker's state. It is too costly for every poll.
    pub fn status(&self) -> WorkerStatus {
        let execution = self.execution.as_ref();
        let owned = execution.map_or(GroupSet::EMPTY, |it| it.owned);
        let has_coordinator = self.was_directed_within(self.config.failure_timeout());
        WorkerStatus {
            job: self.job_status().filter(|_| has_coordinator),
            key_groups: owned.len(),
            owned,
            standby_key_groups: (self.directive.follow - owned).len(),
            is_drained: self.is_draining && (self.directive.may_stop || !has_coordinator),
            is_backpressured: execution.is_some_and(Execution::are_sources_stopped),
            buffered_bytes: execution.map_or(0, |it| it.state.active_bytes()),
            connectors: self.connector_status(),
            nodes: execution.map_or_else(Vec::new, Execution::node_statuses),
        }
    }

    pub(super) fn job_status(&self) -> Option<JobStatus> {
        serde_json::from_slice(&self.directive.status).ok()
    }

    pub(super) fn was_directed_within(&self, timeout: Duration) -> bool {
        self.directed_at
            .is_some_and(|at| self.now.monotonic < at + timeout)
    }

    fn connector_status(&self) -> ConnectorStatus {
        let mut status = self
            .execution
            .as_ref()
            .map_or_else(ConnectorStatus::default, |it| it.connectors.status());
        status.records_in += self.totals.records_in;
        status.records_out += self.totals.records_out;
        status.late_records += self.totals.late_records;
        status.undecodable_records += self.totals.undecodable_records;
        status
    }

    pub(super) fn end_execution(&mut self) {
        self.totals = self.connector_status();
        (self.execution, self.checkpoints.write_error) = (None, None);
    }

    fn progress(&self) -> Progress {
        let mut progress = Progress {
            epoch: self.metadata.checkpoint.epoch,
            current: self.local.current,
            is_draining: self.is_draining,
            has_base: matches!(self.checkpoints.base, Base::Written(_)),
            ..Progress::default()
        };
        if let Some(execution) = &self.execution {
            progress.worker_id = execution.id;
            progress.is_restored =
                execution.is_restored() && execution.connectors.is_start_durable();
            progress.is_ready = execution.is_ready();
            progress.is_finished = execution.is_finished();
            progress.has_delta = execution.durable_delta().is_some();
            if execution.wants_checkpoint() {
                progress.wanted_epoch = execution.epoch;
            }
        }
        self.requests.add_to(&mut progress);
        progress
    }

    pub(super) fn poll_report(&mut self) {
        let progress = self.progress();
        if progress == self.reporter.progress && self.now.monotonic < self.reporter.due {
            return;
        }
        let (config, segments) = (&self.config, &self.metadata.segments);
        self.reporter = Reporter {
            sequence: self.reporter.sequence + 1,
            progress,
            due: self.now.monotonic + config.heartbeat_interval,
        };
        self.checkpoints
            .damaged
            .retain(|name| segments.iter().any(|segment| segment.name == *name));
        let report = Box::new(self.report());
        let mut recipients =
            Vec::from_iter(self.directed_at.map(|_| self.directive.coordinator.clone()));
        if !self.was_directed_within(config.heartbeat_interval * 2) {
            let (pool, _) = config
                .name
                .rsplit_once('-')
                .expect("a member's name has an ordinal");
            recipients.extend((0..SEED_MEMBERS).map(|ordinal| format!("{pool}-{ordinal}")));
            recipients.sort_unstable();
            recipients.dedup();
        }
        for recipient in recipients {
            if recipient == self.config.name {
                self.effects.push(Effect::Report(report.clone()));
            } else {
                self.send(&recipient, Body::Report(report.clone()));
            }
        }
    }

    fn report(&self) -> Report {
        let connectors = self.connector_status();
        let watermark = connectors
            .watermark
            .as_ref()
            .or(connectors.idle_watermark.as_ref());
        let (base, base_epoch) = match &self.checkpoints.base {
            Base::Idle | Base::Failed(_) => (None, None),
            Base::Writing(epoch) => (None, Some(*epoch)),
            Base::Written(base) => (Some(base.clone()), Some(base.epoch)),
        };
        Report {
            name: self.config.name.clone(),
            incarnation: self.config.incarnation,
            sequence: self.reporter.sequence,
            is_forwarded: false,
            level: FEATURE_LEVEL,
            cluster_id: self.metadata.cluster_id,
            version: self.metadata.version,
            progress: self.reporter.progress,
            delta: self
                .execution
                .as_ref()
                .and_then(Execution::durable_delta)
                .cloned(),
            base,
            base_epoch,
            damaged: self.checkpoints.damaged.iter().cloned().collect(),
            unreadable: self.local.unreadable() & self.assigned(),
            problems: self.problems(&connectors),
            unix_ms: self.now.unix_ms,
            lag_records: connectors.lag_records,
            late_records: connectors.late_records,
            undecodable_records: connectors.undecodable_records,
            watermark_ms: watermark.map_or(i64::MIN, |(time, _)| *time),
            watermark_held_by: watermark.map(|(_, partition)| partition.clone()),
            is_idle: connectors.watermark.is_none(),
            future_watermark: connectors
                .future_watermark
                .clone()
                .map(|(time_ms, record)| FutureWatermark { time_ms, record }),
            lateness: self
                .execution
                .as_ref()
                .map_or_else(Vec::new, Execution::lateness),
        }
    }

    fn problems(&self, connectors: &ConnectorStatus) -> Vec<Problem> {
        let (name, execution, mut problems) =
            (&self.config.name, self.execution.as_ref(), Vec::new());
        let mut add = |code: &str, message, halts| {
            problems.push(Problem {
                code: code.into(),
                message,
                halts,
            })
        };
        if let Some(problem) = execution
            .and_then(|it| it.connectors.halt())
            .map(|halt| halt.problem())
        {
            add(&problem.code, problem.message, true);
        }
        if let Some(error) = &self.plan_error {
            add(
                INCOMPATIBLE_SQL,
                format!("the version on {name} cannot run the script: {error}"),
                true,
            );
        }
        for failure in self
            .local
            .failures
            .iter()
            .filter(|it| it.groups.intersects(self.assigned()))
        {
            let next_step = if failure.error.is_lost {
                "Published output may be ahead of any older state. Put the file back, restore a \
                 savepoint, or change spec.reset"
            } else {
                "The job continues once a copy is reachable"
            };
            add(
                CHECKPOINT_FAILED,
                format!("{}. {next_step}", failure.error.message),
                failure.error.is_lost,
            );
        }
        if let Some(error) = &self.checkpoints.write_error {
            add(CHECKPOINT_FAILED, error.clone(), false);
        }
        if let Some(error) = connectors.errors.first() {
            add(CONNECTOR_FAILED, error.clone(), false);
        }
        if let Some(peer) = execution.and_then(Execution::unreachable_peer) {
            add(
                CHECKPOINT_FAILED,
                format!("{name} cannot reach {peer}; check the network between them"),
                false,
            );
        }
        problems
    }
}
