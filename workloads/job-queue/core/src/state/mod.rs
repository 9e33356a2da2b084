//! The leader's state in memory: the stored rows, and indexes that are derived from them.
//!
//! # Invariants
//! - A job changes only through `State::update`, which rebuilds its index entries. A new leader that loads the rows therefore
//!   has the same indexes.
//! - A job has at most one lease. Its resources are released, and its usage is recorded, in the batch that ends the lease.
//! - A request is validated completely before it changes anything.

mod attempts;
mod crons;
mod describe;
mod history;
mod index;
mod jobs;
mod launch;
mod logs;
mod overview;
mod pods;
mod requests;
mod rows;
#[cfg(test)]
mod tests;
mod workers;
mod workflows;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_wire::job_queue::Policy;

use crate::job::{Job, Outcome, WorkflowId};
use crate::proto::Write;
use crate::scheduler::{JobId, Millis, Snapshot};
use index::{Graph, TenantIndex};
pub use overview::{QueueReport, Report};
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

    snapshot: Snapshot,
    tenants: BTreeMap<String, TenantIndex>,
    graphs: BTreeMap<WorkflowId, Graph>,
    timers: BTreeSet<(Millis, JobId)>,
    /// The jobs with a live rank, by node.
    jobs_on_node: BTreeMap<String, BTreeSet<JobId>>,
    /// The unfinished job of each external Pod, by UID.
    external_pods: BTreeMap<String, JobId>,

    /// Whether a round could decide something new.
    needs_round: bool,
    /// The nodes whose assignments may have changed.
    changed_nodes: BTreeSet<String>,
    /// Workers that get no new jobs, because they have not called recently.
    silent_workers: BTreeSet<String>,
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
        state
    }

    /// Sets the wall clock.
    pub fn set_time(&mut self, now: Millis) {
        self.now = now;
    }

    /// Applies a changed policy. Running jobs are not stopped for it.
    pub fn set_policy(&mut self, policy: Arc<Policy>) {
        self.policy = policy;
        self.rebuild_indexes();
    }

    /// Does what depends only on time. Call it about once a second.
    pub fn maintain(&mut self) {
        self.run_crons();
        self.autoscale();
        self.prune_history();
        // Removed nodes keep their place in the snapshot, which slows rounds down.
        if self.snapshot.nodes().len()
            > 2 * (self.snapshot.node_usage().count() + self.jobs_on_node.len()) + 1000
        {
            self.rebuild_indexes();
        }
        self.needs_round = true;
    }

    /// The stored rows, with the changes that are not committed yet.
    pub fn rows(&self) -> &Rows {
        &self.rows
    }

    /// Rebuilds the indexes from the rows as a new leader would, for simulations.
    ///
    /// # Panics
    /// They differ from those that were updated in place.
    pub fn audit_indexes(&self) {
        let rebuilt = Self::new(self.rows.clone(), self.policy.clone(), self.now);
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
