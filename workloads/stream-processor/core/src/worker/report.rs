//! The worker's heartbeats to the coordinator, and its status.

use std::sync::Arc;
use std::time::Duration;

use quorate_wire::RecoveryProgress;
use quorate_wire::stream_processor::{
    CHECKPOINT_FAILED, CONNECTOR_FAILED, INCOMPATIBLE_SQL, JobStatus, SINK_NOT_COMPACTED,
};

use super::Worker;
use super::checkpoints::Compactor;
use crate::connectors::ConnectorStatus;
use crate::execution::Execution;
use crate::group_set::GroupSet;
use crate::io::WorkerStatus;
use crate::keepalive::LastReport;
use crate::message::{FutureWatermark, Problem, Progress, Report};
use crate::metadata::FEATURE_LEVEL;

/// Every majority of the metadata group includes one of this many first members.
const SEED_MEMBERS: u32 = 3;
/// A shorter load is not recovery. A standby loads every checkpoint.
const LONG_LOAD_HEARTBEATS: u32 = 5;

#[derive(Default)]
pub struct Reporter {
    /// The number and the progress of the latest report.
    pub sequence: u64,
    progress: Progress,
    pub due: Duration,
    last: Option<Arc<LastReport>>,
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
            transfers: self.transfers,
            recovery: self.recovery(owned),
            cleanup_error: self.checkpoints.lasting_cleanup_error(),
        }
    }

    /// The latest report, for a [`crate::Keepalive`].
    pub fn last_report(&self) -> Option<Arc<LastReport>> {
        self.reporter.last.clone()
    }

    fn recovery(&self, owned: GroupSet) -> Vec<RecoveryProgress> {
        let long = self.config.heartbeat_interval * LONG_LOAD_HEARTBEATS;
        let loading = (self.local).load_progress(self.now.monotonic.saturating_sub(long));
        let repairing = owned.intersects(self.directive.repair).then(|| {
            RecoveryProgress::new(
                "replacing lost checkpoint copies",
                "key groups",
                (owned - self.directive.repair).len().into(),
                Some(owned.len().into()),
            )
        });
        loading.into_iter().chain(repairing).collect()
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
        status.skipped_records += self.totals.skipped_records;
        status.skipped_rows += self.totals.skipped_rows;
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
            catching_up: self.local.loaded - self.local.current,
            is_draining: self.is_draining,
            has_base: matches!(
                self.checkpoints.compactor,
                Compactor::Written(_) | Compactor::Merged(..)
            ),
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
            last: None,
        };
        self.checkpoints
            .damaged
            .retain(|name| segments.iter().any(|segment| segment.name == *name));
        let report = self.report();
        let coordinator = self.directed_at.map(|_| &self.directive.coordinator);
        let (pool, _) = (config.name.rsplit_once('-')).expect("a member's name has an ordinal");
        let seeds = (0..SEED_MEMBERS).map(|ordinal| format!("{pool}-{ordinal}"));
        let mut recipients: Vec<_> = seeds.chain(coordinator.cloned()).collect();
        recipients.sort_unstable();
        recipients.dedup();
        let is_directed = self.was_directed_within(config.heartbeat_interval * 2);
        for recipient in &recipients {
            if !is_directed || Some(recipient) == coordinator {
                self.effects.push(report.send_to(recipient.clone()));
            }
        }
        self.reporter.last = Some(Arc::new(LastReport { report, recipients }));
    }

    fn report(&self) -> Report {
        let connectors = self.connector_status();
        let watermark = connectors
            .watermark
            .as_ref()
            .or(connectors.idle_watermark.as_ref());
        let (base, merge, base_epoch) = match &self.checkpoints.compactor {
            Compactor::Idle | Compactor::Failed(_) => (None, None, None),
            Compactor::Writing(epoch) => (None, None, Some(*epoch)),
            Compactor::Written(base) => (Some(base.clone()), None, Some(base.epoch)),
            Compactor::Merged(epoch, merge) => (None, Some(merge.clone()), Some(*epoch)),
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
            merge,
            busy_ms: 0,
            damaged: self.checkpoints.damaged.iter().cloned().collect(),
            unreadable: self.local.unreadable() & self.assigned(),
            problems: self.problems(&connectors),
            unix_ms: self.now.unix_ms,
            lag_records: connectors.lag_records,
            late_records: connectors.late_records,
            undecodable_records: connectors.undecodable_records,
            input_records: Some(connectors.records_in + connectors.skipped_records),
            skipped_records: connectors.skipped_records + connectors.skipped_rows,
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
                ..Problem::default()
            })
        };
        if let Some(problem) = execution
            .and_then(|it| it.connectors.halt())
            .map(|halt| halt.problem())
        {
            add(&problem.code, problem.message, true);
        }
        if self.participant_id().is_some() && !self.metadata.assignment.is_supported() {
            let message = format!(
                "the job runs at feature level 1, which the version on {name} cannot join; restart \
                 the members of the previous release"
            );
            add(CHECKPOINT_FAILED, message, true);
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
        if let Some(message) = &connectors.uncompacted_sink {
            add(SINK_NOT_COMPACTED, message.clone(), false);
        }
        if let Some(peer) = execution.and_then(Execution::unreachable_peer) {
            problems.push(Problem {
                code: CHECKPOINT_FAILED.into(),
                message: format!("{name} cannot reach {peer}; check the network between them"),
                silent_peer: Some(peer.into()),
                ..Problem::default()
            });
        }
        if let Some(topic) = &connectors.awaited_topic {
            problems.push(Problem {
                code: CONNECTOR_FAILED.into(),
                message: format!(
                    "topic {topic} does not exist; the job reads it once it is created"
                ),
                awaits_topic: true,
                ..Problem::default()
            });
        }
        problems
    }
}
