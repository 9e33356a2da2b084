//! The leader's state in memory: the stored rows, and indexes that are derived from them. Older finished work is only in the
//! archive, on disk.
//!
//! # Invariants
//! - A job changes only through `State::update`, which rebuilds its index entries. A new leader that loads the rows therefore
//!   has the same indexes.
//! - A job has at most one lease. Its resources are released, and its usage is recorded, in the batch that ends the lease.
//! - A request is validated completely before it changes anything.
//! - The previous release can read every row. It refuses unknown rows and fields, so those need a new feature level.

mod archive;
mod attempts;
mod backfill;
mod billing;
mod cancellation;
mod cordons;
mod crons;
mod describe;
mod fan_outs;
mod files;
mod graph;
mod health;
mod history;
mod index;
mod jobs;
mod launch;
mod logs;
mod memory;
mod nodes;
mod overview;
mod pods;
mod predecessors;
mod renewals;
mod requests;
mod reruns;
mod rollout;
mod rows;
mod skipped_times;
mod task_inputs;
mod task_release;
mod tenants;
#[cfg(test)]
mod tests;
mod webhooks;
mod workers;
mod workflow_documents;
mod workflow_rows;
mod workflows;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_wire::job_queue::{Policy, WorkerRollout};

use crate::files::FileIndex;
use crate::job::{Job, Outcome, WorkflowId};
use crate::proto::Write;
use crate::scheduler::{JobId, Millis, Snapshot};
use archive::ArchiveStore;
pub use archive::{ArchiveProgress, Search};
use graph::Graph;
use health::WorkerHealth;
use index::TenantIndex;
pub use overview::{QueueReport, Report};
use renewals::Renewal;
use rows::RowKey;
pub use rows::Rows;
pub(crate) use workers::worker_name;

/// Everything that the leader knows.
#[derive(Debug, Default)]
pub struct State {
    policy: Arc<Policy>,
    /// The wall clock.
    now: Millis,
    rows: Rows,
    /// The changes since the last batch.
    changed_rows: BTreeSet<RowKey>,
    writes: Vec<Write>,

    archive: ArchiveStore,
    /// The memory that finished jobs may use. `None` without an archive.
    max_recent_bytes: Option<usize>,
    /// The memory that unfinished jobs may need. `None` if only the tenants' limits apply.
    max_unfinished_bytes: Option<usize>,
    /// How much of each job's log is kept. `None` stands for [`crate::log_buffer::MAX_LOG_BYTES`].
    max_job_log_bytes: Option<u64>,
    /// Whether retention or archiving may have more to do.
    is_history_due: bool,
    archive_progress: Option<ArchiveProgress>,
    /// The jobs that were archived since the last report.
    archived_jobs: u64,

    snapshot: Snapshot,
    /// The nodes that were gone at the last rebuild, but that jobs still ran on or avoided.
    absent_nodes: usize,
    tenants: BTreeMap<String, TenantIndex>,
    graphs: BTreeMap<WorkflowId, Graph>,
    timers: BTreeSet<(Millis, JobId)>,
    /// The jobs with a live rank, by node.
    jobs_on_node: BTreeMap<String, BTreeSet<JobId>>,
    /// The unfinished job of each external Pod, by UID.
    external_pods: BTreeMap<String, JobId>,
    files: FileIndex,

    /// The jobs and workflows with a predecessor that has just finished. Empty after each batch.
    woken: BTreeSet<u64>,
    /// While a set is being cancelled, the jobs of each workflow that have ended.
    cancelled_tasks: Option<BTreeMap<WorkflowId, Vec<JobId>>>,
    /// Whether a round could decide something new.
    needs_round: bool,
    /// The nodes whose assignments may have changed.
    changed_nodes: BTreeSet<String>,
    /// Workers that get no new jobs, because they have not called recently.
    silent_workers: BTreeSet<String>,
    /// Workers whose pods were OOM-killed since their last call, as the operator reports.
    oom_killed_workers: BTreeSet<String>,
    worker_health: BTreeMap<String, WorkerHealth>,
    /// The Secrets and volumes that each worker has reported.
    worker_mounts: BTreeMap<String, BTreeSet<String>>,
    /// By worker. All Kubernetes nodes share one entry.
    renewals: BTreeMap<String, Renewal>,
    rollout: WorkerRollout,
    rollout_received_at: Millis,
    reconcile_tenants_at: Millis,
    /// Each pool's size, and when demand last called for all of it.
    pool_targets: BTreeMap<String, (u32, Millis)>,
    /// Finished attempts since the last report.
    outcomes: BTreeMap<Outcome, u64>,
}

impl State {
    /// Builds the indexes.
    pub fn new(rows: Rows, policy: Arc<Policy>, now: Millis) -> Self {
        let mut state = Self {
            rows,
            policy,
            now,
            ..Self::default()
        };
        state.rebuild_indexes();
        state.index_files();
        state.load_renewals();
        state
    }

    pub(crate) fn policy(&self) -> &Arc<Policy> {
        &self.policy
    }

    /// Sets the wall clock.
    pub fn set_time(&mut self, now: Millis) {
        self.now = now;
    }

    /// Applies a changed policy. It stops running jobs only if their tenant's name is reused.
    pub fn set_policy(&mut self, policy: Arc<Policy>) {
        let previous = std::mem::replace(&mut self.policy, policy);
        self.rebuild_indexes();
        self.reconcile_tenants(Some(&previous));
        self.delete_cordons_of_removed_pools(&previous);
    }

    /// Does what depends only on time. Call it about once a second.
    pub fn maintain(&mut self) {
        if self.reconcile_tenants_at <= self.now {
            self.reconcile_tenants(None);
        }
        self.store_renewals();
        self.end_quarantines();
        self.expire_rollout_drains();
        self.enforce_drains();
        self.run_crons();
        self.autoscale();
        self.is_history_due = true;
        self.maintain_files();
        // Removed nodes keep their place in the snapshot, which slows rounds down.
        let present = self.snapshot.node_usage().count();
        if self.snapshot.nodes().len() > 2 * (present + self.absent_nodes) + 1000 {
            self.rebuild_indexes();
        }
        self.needs_round = true;
    }

    /// The stored rows, with the changes that are not committed yet.
    pub fn rows(&self) -> &Rows {
        &self.rows
    }

    /// The scheduler's input, for simulations.
    pub fn snapshot(&self) -> &Snapshot {
        &self.snapshot
    }

    /// Rebuilds the indexes from the rows as a new leader would, for simulations.
    ///
    /// # Panics
    /// They differ from those that were updated in place.
    pub fn audit_indexes(&self) {
        let mut rebuilt = Self::new(self.rows.clone(), self.policy.clone(), self.now);
        rebuilt.set_rollout(self.rollout.clone());
        for (name, index) in &self.tenants {
            assert_eq!(
                index,
                rebuilt.tenants.get(name).unwrap_or(&TenantIndex::default()),
                "the index of tenant {name}"
            );
        }
        assert_eq!(self.graphs, rebuilt.graphs, "the workflow graphs");
        assert_eq!(self.timers, rebuilt.timers, "the timers");
        assert_eq!(self.jobs_on_node, rebuilt.jobs_on_node, "the jobs by node");
        assert_eq!(
            self.external_pods, rebuilt.external_pods,
            "the external Pods"
        );
        self.snapshot.audit(&rebuilt.snapshot);
    }

    fn job(&self, id: JobId) -> &Job {
        &self.rows.jobs[&id]
    }

    fn next_id(&mut self) -> u64 {
        self.rows.counters.last_id += 1;
        self.changed_rows.insert(RowKey::Counters);
        self.rows.counters.last_id
    }
}
