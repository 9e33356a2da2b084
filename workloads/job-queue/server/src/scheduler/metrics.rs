//! The scheduler's metrics. Only the leader has series in the gauges.

use std::sync::{Arc, Mutex, PoisonError};

use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{GaugeVec, IntCounter, IntCounterVec, Opts};
use quorate_job_queue_core::job::Outcome;
use quorate_job_queue_core::resources::Resources;
use quorate_job_queue_core::state::Report;
use quorate_job_queue_files::BackgroundTask;
use quorate_server_base::metrics::{Registry, register};
use quorate_wire::job_queue::Amounts;

const QUEUE: &[&str] = &["tenant", "queue"];

#[derive(Clone)]
pub(super) struct Metrics {
    gauges: Vec<GaugeVec>,
    attempts: IntCounterVec,
    archived_jobs: IntCounter,
    pub loaded_rows: IntCounter,
    pub searched_keys: IntCounter,
    /// Keeps a scrape from seeing half an update.
    lock: Arc<Mutex<()>>,
}

impl Metrics {
    pub fn new(registry: &Registry) -> prometheus::Result<Self> {
        register(registry, Ok(BackgroundTask::errors()))?;
        // They are registered together, as `Self`.
        let gauge = |name: &str, help: &str, labels: &[&str]| {
            GaugeVec::new(Opts::new(name, help).namespace("quorate_job_queue"), labels)
        };
        let gauges = vec![
            gauge("pending_jobs", "Jobs that wait for resources", QUEUE)?,
            gauge("running_jobs", "Jobs that hold resources", QUEUE)?,
            gauge(
                "dominant_share",
                "The largest fraction of any resource that a queue holds",
                QUEUE,
            )?,
            gauge(
                "head_wait_seconds",
                "How long the same job has been the oldest in its queue",
                QUEUE,
            )?,
            gauge(
                "pending_demand",
                "Cores, bytes or units that pending jobs request",
                &["tenant", "queue", "resource"],
            )?,
            gauge(
                "capacity",
                "Cores, bytes or units that all nodes offer",
                &["resource"],
            )?,
            gauge(
                "allocated",
                "Cores, bytes or units that jobs hold",
                &["resource"],
            )?,
            gauge("workers", "Workers with a lease", &["pool"])?,
            gauge(
                "needed_workers",
                "The size that a pool should have",
                &["pool"],
            )?,
            gauge(
                "unhealthy_workers",
                "Workers that are out of service because they cannot run jobs",
                &["pool"],
            )?,
            gauge(
                "cordoned_workers",
                "Workers that an administrator has cordoned or drained",
                &["pool"],
            )?,
        ];
        let attempts = register(
            registry,
            IntCounterVec::new(
                Opts::new("quorate_job_queue_attempts_total", "Finished attempts"),
                &["outcome"],
            ),
        )?;
        for outcome in [
            Outcome::Succeeded,
            Outcome::Failed,
            Outcome::Lost,
            Outcome::Preempted,
        ] {
            attempts.with_label_values(&[outcome.to_string()]);
        }
        let counter = |name: &str, help: &str| {
            let options = Opts::new(name, help).namespace("quorate_job_queue");
            register(registry, IntCounter::with_opts(options))
        };
        register(
            registry,
            Ok(Self {
                gauges,
                attempts,
                archived_jobs: counter(
                    "archived_jobs_total",
                    "Finished jobs that the leader has moved from memory to the archive",
                )?,
                loaded_rows: counter(
                    "takeover_rows_total",
                    "Rows that this scheduler has loaded to take over as the leader",
                )?,
                searched_keys: counter(
                    "searched_keys_total",
                    "Keys of the archive's indexes that listings and watches have read",
                )?,
                lock: Arc::default(),
            }),
        )
    }

    pub fn update(&self, report: Option<&Report>) {
        let _guard = self.lock.lock().unwrap_or_else(PoisonError::into_inner);
        self.gauges.iter().for_each(GaugeVec::reset);
        let (
            Some(report),
            [
                pending,
                running,
                share,
                wait,
                demand,
                capacity,
                allocated,
                workers,
                needed,
                unhealthy,
                cordoned,
            ],
        ) = (report, &self.gauges[..])
        else {
            return;
        };
        let set_resources = |gauge: &GaugeVec, labels: &[&str], amounts: &Resources| {
            for (name, _) in report.capacity.iter().chain(amounts.iter()) {
                gauge
                    .with_label_values(&[labels, &[name]].concat())
                    .set(Amounts::units(name, amounts.get(name).into()));
            }
        };
        for queue in &report.queues {
            let labels = queue.names.each_ref().map(String::as_str);
            pending
                .with_label_values(&labels)
                .set(queue.pending_jobs as f64);
            running
                .with_label_values(&labels)
                .set(queue.running_jobs as f64);
            share.with_label_values(&labels).set(queue.dominant_share);
            wait.with_label_values(&labels)
                .set(queue.head_wait as f64 / 1000.0);
            set_resources(demand, &labels, &queue.demand);
        }
        set_resources(capacity, &[], &report.capacity);
        set_resources(allocated, &[], &report.allocated);
        for (pool, count) in &report.needed_workers {
            needed.with_label_values(&[pool]).set(f64::from(*count));
            workers
                .with_label_values(&[pool])
                .set(report.workers.get(pool).copied().unwrap_or(0).into());
            unhealthy.with_label_values(&[pool]).set(0.0);
            cordoned.with_label_values(&[pool]).set(0.0);
        }
        for (name, worker) in &report.worker_statuses {
            let pool = name
                .rsplit_once('-')
                .map_or(name.as_str(), |(pool, _)| pool);
            if worker.problem.is_some() {
                unhealthy.with_label_values(&[pool]).inc();
            }
            if worker.cordoned {
                cordoned.with_label_values(&[pool]).inc();
            }
        }
        self.archived_jobs.inc_by(report.archived_jobs);
        for (outcome, count) in &report.outcomes {
            self.attempts
                .with_label_values(&[outcome.to_string()])
                .inc_by(*count);
        }
    }
}

impl Collector for Metrics {
    fn desc(&self) -> Vec<&Desc> {
        self.gauges.iter().flat_map(Collector::desc).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let _guard = self.lock.lock().unwrap_or_else(PoisonError::into_inner);
        self.gauges.iter().flat_map(Collector::collect).collect()
    }
}
