//! Prometheus metrics of the job, and the freshness SLI.

use std::time::Duration;

use prometheus::core::AtomicF64;
use prometheus::{Gauge, Histogram, IntCounter};
use quorate_server_base::metrics::{Registrar, Registry, Row, Table};
use quorate_stream_processor_core::{Now, WorkerStatus};
use quorate_wire::stream_processor::{CheckpointStatus, JobPhase};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A metric's name, help text and value.
type Definition<T> = Row<WorkerStatus, T>;

const COUNTERS: [Definition<u64>; 9] = [
    ("records_in_total", "Rows that the sources emitted", |it| {
        it.connectors.records_in
    }),
    ("records_out_total", "Rows that the sinks received", |it| {
        it.connectors.records_out
    }),
    (
        "late_records_total",
        "Rows that arrived behind the watermark",
        |it| it.connectors.late_records,
    ),
    (
        "undecodable_records_total",
        "Records that could not be decoded, evaluated or encoded",
        |it| it.connectors.undecodable_records,
    ),
    (
        "checkpoint_delta_bytes_total",
        "Bytes of state changes written to checkpoints",
        |it| it.transfers.delta_bytes,
    ),
    (
        "checkpoint_merged_bytes_total",
        "Bytes written by merging deltas",
        |it| it.transfers.merged_bytes,
    ),
    (
        "checkpoint_base_bytes_total",
        "Bytes written as the whole state of key groups",
        |it| it.transfers.base_bytes,
    ),
    (
        "checkpoint_loaded_bytes_total",
        "Bytes of checkpoint files loaded into the local state",
        |it| it.transfers.loaded_bytes,
    ),
    (
        "key_groups_loaded_total",
        "Key groups whose whole state was loaded from a checkpoint",
        |it| it.transfers.loaded_key_groups,
    ),
];

const GAUGES: [Definition<f64>; 8] = [
    (
        "lag_records",
        "Unread records in this member's source partitions",
        |it| it.connectors.lag_records as f64,
    ),
    ("key_groups", "Key groups that this member runs", |it| {
        it.key_groups.into()
    }),
    (
        "standby_key_groups",
        "Key groups of which this member keeps a standby copy",
        |it| it.standby_key_groups.into(),
    ),
    (
        "backpressured",
        "1 while backpressure stops this member's sources",
        |it| it.is_backpressured.into(),
    ),
    (
        "state_buffer_bytes",
        "State changes since the last checkpoint barrier",
        |it| it.buffered_bytes as f64,
    ),
    ("job_halted", "1 while the job is paused or stopped", |it| {
        matches!(phase(it), Some(JobPhase::Paused | JobPhase::Stopped)).into()
    }),
    (
        "checkpoint_bytes",
        "Bytes that the last checkpoint added",
        |it| checkpoint(it).map_or(0.0, |it| it.bytes as f64),
    ),
    (
        "checkpoint_duration_seconds",
        "Duration of the last checkpoint",
        |it| checkpoint(it).map_or(0.0, |it| it.duration_ms as f64 / 1000.0),
    ),
];

fn phase(status: &WorkerStatus) -> Option<JobPhase> {
    status.job.as_ref().map(|job| job.phase)
}

fn checkpoint(status: &WorkerStatus) -> Option<CheckpointStatus> {
    status.job.as_ref()?.last_checkpoint
}

pub struct JobMetrics {
    pub restore_seconds: Histogram,
    pub move_pause_seconds: Histogram,
    table: Table<WorkerStatus, AtomicF64>,
    checkpoint_age: Gauge,
    freshness: Gauge,
    checks: IntCounter,
    violations: IntCounter,
    objective: Duration,
    next_check: Duration,
    /// When the job last ran with its brokers in reach. The lag is unknown since then.
    healthy_at: Duration,
    /// Kept while no coordinator is reachable, so that the age keeps rising.
    checkpoint_ms: Option<i64>,
}

impl JobMetrics {
    pub fn new(registry: &Registry, objective: Duration) -> prometheus::Result<Self> {
        let add = Registrar::new(registry, "quorate_stream_processor");
        let histogram = |name, help| add.histogram(name, help, 0.003_125, 17);
        Ok(Self {
            restore_seconds: histogram(
                "restore_duration_seconds",
                "Time to load this member's key groups for a new attempt",
            )?,
            move_pause_seconds: histogram(
                "move_pause_seconds",
                "Pause of the key groups that moved to this member",
            )?,
            table: Table::new(&add, &COUNTERS, &GAUGES)?,
            checkpoint_age: add.gauge(
                "checkpoint_age_seconds",
                "Time since the last checkpoint completed",
            )?,
            freshness: add.gauge(
                "freshness_seconds",
                "Age of the oldest unread input or unpublished output",
            )?,
            checks: add.counter("freshness_checks_total", "Freshness checks, one per second")?,
            violations: add.counter(
                "freshness_violations_total",
                "Freshness checks that exceeded the objective",
            )?,
            objective,
            next_check: Duration::ZERO,
            healthy_at: Duration::ZERO,
            checkpoint_ms: None,
        })
    }

    pub fn update(&mut self, status: &WorkerStatus, has_script: bool, now: Now) {
        self.table.update(status);
        let age = |time: Option<i64>| {
            Duration::from_millis(time.map_or(0, |time| {
                now.unix_ms.saturating_sub(time).max(0).unsigned_abs()
            }))
        };
        self.checkpoint_ms = checkpoint(status)
            .map(|it| it.time_ms)
            .or(self.checkpoint_ms);
        self.checkpoint_age
            .set(age(self.checkpoint_ms).as_secs_f64());

        let connectors = &status.connectors;
        let is_healthy = match phase(status) {
            Some(JobPhase::Running | JobPhase::Finished) => {
                connectors.errors.is_empty() && connectors.awaited_topic.is_none()
            }
            Some(JobPhase::Pending) => !has_script,
            _ => false,
        };
        if is_healthy {
            self.healthy_at = now.monotonic;
        }
        let freshness = age(connectors.oldest_unread_ms)
            .max(age(connectors.oldest_unpublished_ms))
            .max(now.monotonic - self.healthy_at);
        self.freshness.set(freshness.as_secs_f64());
        if now.monotonic >= self.next_check {
            self.next_check += CHECK_INTERVAL;
            self.checks.inc();
            self.violations.inc_by((freshness > self.objective).into());
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_wire::stream_processor::JobStatus;

    use super::*;

    #[test]
    fn backlogs_and_long_outages_violate_freshness() {
        let violations = |phase: Option<JobPhase>, edit: fn(&mut WorkerStatus)| {
            let mut metrics =
                JobMetrics::new(&Registry::default(), Duration::from_secs(5)).unwrap();
            let mut status = WorkerStatus {
                job: phase.map(|phase| JobStatus {
                    phase,
                    ..JobStatus::default()
                }),
                ..WorkerStatus::default()
            };
            edit(&mut status);
            for millis in (0..10_000).step_by(100) {
                metrics.update(
                    &status,
                    true,
                    Now {
                        monotonic: Duration::from_millis(millis),
                        unix_ms: millis as i64,
                    },
                );
            }
            assert_eq!(metrics.checks.get(), 10);
            metrics.violations.get()
        };
        let running = Some(JobPhase::Running);
        assert_eq!(violations(running, |_| {}), 0);
        assert_eq!(
            violations(running, |it| it.connectors.oldest_unread_ms = Some(1000)),
            3
        );
        assert_eq!(
            violations(running, |it| it.connectors.oldest_unpublished_ms =
                Some(2000)),
            2
        );
        assert_eq!(
            violations(running, |it| it.connectors.errors.push("down".into())),
            4
        );
        assert_eq!(violations(Some(JobPhase::Paused), |_| {}), 4);
        assert_eq!(violations(None, |_| {}), 4);
    }
}
