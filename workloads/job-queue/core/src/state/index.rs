//! The indexes over jobs and workflows, and the only functions that change those rows.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::State;
use super::rows::{RowKey, Workflow};
use crate::job::{Job, JobState, Rank, WorkflowId};
use crate::planted::planted;
use crate::scheduler::{Backend, Class, JobId, Millis, Running, Slot, Snapshot};

/// A number of jobs and the bytes of their specs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Size {
    pub jobs: usize,
    pub bytes: usize,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct TenantIndex {
    pub by_revision: BTreeMap<u64, JobId>,
    /// The ID of the job or workflow, and the digest of its request.
    pub idempotency: BTreeMap<String, (u64, String)>,
    /// Finished workflows, and finished jobs outside workflows.
    pub history: BTreeSet<(Millis, u64)>,
    pub history_size: Size,
    pub size: Size,
    pub jobs_with_logs: BTreeSet<JobId>,
    pub log_bytes: usize,
}

/// The DAG of a workflow.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Graph {
    pub tasks: BTreeMap<String, TaskIndex>,
    pub states: StateCounts,
    pub size: Size,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct TaskIndex {
    pub jobs: BTreeSet<JobId>,
    pub states: StateCounts,
    pub dependents: BTreeSet<String>,
    pub jobs_with_output: BTreeSet<JobId>,
    pub output_bytes: usize,
}

/// The number of jobs in each state, without zeros.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct StateCounts(pub BTreeMap<JobState, usize>);

impl StateCounts {
    /// The state of the jobs as a whole.
    pub fn summary(&self) -> JobState {
        use JobState::{
            Cancelled, Failed, Pending, Running, Skipped, Succeeded, Suspended, UpstreamFailed,
            Waiting,
        };
        let mut by_precedence = [
            Running,
            Pending,
            Suspended,
            Waiting,
            Failed,
            Cancelled,
            UpstreamFailed,
            Succeeded,
        ]
        .into_iter();
        by_precedence
            .find(|state| self.0.contains_key(state))
            .unwrap_or(Skipped)
    }
}

impl TaskIndex {
    pub fn state(&self) -> JobState {
        if planted!(FanOutJoinsEarly) && self.states.0.contains_key(&JobState::Succeeded) {
            return JobState::Succeeded;
        }
        self.states.summary()
    }
}

/// Whether a row's entries are added or removed. One function does both, so they cannot differ.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Change {
    Add,
    Remove,
}

impl Change {
    fn set<T: Ord>(self, set: &mut BTreeSet<T>, item: T) {
        match self {
            Self::Add => set.insert(item),
            Self::Remove => set.remove(&item),
        };
    }

    fn map<K: Ord, V>(self, map: &mut BTreeMap<K, V>, key: K, value: V) {
        match self {
            Self::Add => map.insert(key, value),
            Self::Remove => map.remove(&key),
        };
    }

    fn sum(self, sum: &mut usize, amount: usize) {
        match self {
            Self::Add => *sum += amount,
            Self::Remove => *sum -= amount,
        }
    }

    fn size(self, sum: &mut Size, size: Size) {
        self.sum(&mut sum.jobs, size.jobs);
        self.sum(&mut sum.bytes, size.bytes);
    }

    fn state(self, counts: &mut StateCounts, state: JobState) {
        self.sum(counts.0.entry(state).or_default(), 1);
        counts.0.retain(|_, count| *count > 0);
    }
}

impl State {
    pub(super) fn insert(&mut self, mut job: Box<Job>) {
        self.rows.counters.revision += 1;
        job.revision = self.rows.counters.revision;
        self.changed_rows
            .extend([RowKey::Counters, RowKey::Job(job.id)]);
        self.index_job(&job, Change::Add);
        self.rows.jobs.insert(job.id, job);
    }

    pub(super) fn remove(&mut self, id: JobId) -> Box<Job> {
        let job = self
            .rows
            .jobs
            .remove(&id)
            .expect("indexes name only existing jobs");
        self.changed_rows.insert(RowKey::Job(id));
        self.index_job(&job, Change::Remove);
        job
    }

    pub(super) fn update<T>(&mut self, id: JobId, change: impl FnOnce(&mut Job) -> T) -> T {
        let mut job = self.remove(id);
        let result = change(&mut job);
        self.insert(job);
        result
    }

    /// Like `update`, for a change of the log's offsets. The scheduler and watches do not notice it.
    pub(super) fn update_log(&mut self, id: JobId, change: impl FnOnce(&mut Job)) {
        let Some(job) = self.rows.jobs.get_mut(&id) else {
            return;
        };
        let tenant = self.tenants.entry(job.tenant.clone()).or_default();
        index_log(tenant, job, Change::Remove);
        change(job);
        index_log(tenant, job, Change::Add);
        self.changed_rows.insert(RowKey::Job(id));
    }

    /// Replaces or deletes a workflow's row. While it is finished, its jobs must not be added or removed.
    pub(super) fn set_workflow(&mut self, id: WorkflowId, workflow: Option<Workflow>) {
        self.changed_rows.insert(RowKey::Workflow(id));
        if let Some(old) = self.rows.workflows.remove(&id) {
            self.index_workflow(id, &old, Change::Remove);
        }
        if let Some(new) = workflow {
            self.index_workflow(id, &new, Change::Add);
            self.rows.workflows.insert(id, new);
        }
    }

    pub(super) fn rebuild_indexes(&mut self) {
        let old = std::mem::replace(&mut self.snapshot, Snapshot::new(self.policy.clone()));
        (
            self.tenants,
            self.graphs,
            self.timers,
            self.jobs_on_node,
            self.external_pods,
        ) = Default::default();
        for node in old
            .nodes()
            .iter()
            .filter(|node| node.backend == Backend::Kubernetes)
        {
            self.snapshot.set_node(node.clone());
        }
        self.index_workers();
        let rows = std::mem::take(&mut self.rows);
        for job in rows.jobs.values() {
            self.index_job(job, Change::Add);
        }
        for (id, workflow) in &rows.workflows {
            self.index_workflow(*id, workflow, Change::Add);
        }
        self.rows = rows;
    }

    fn index_workflow(&mut self, id: WorkflowId, workflow: &Workflow, change: Change) {
        let tenant = self.tenants.entry(workflow.tenant.clone()).or_default();
        if let Some((key, digest)) = workflow.idempotency.clone() {
            change.map(&mut tenant.idempotency, key, (id, digest));
        }
        if let Some(at) = workflow.finished_at {
            change.set(&mut tenant.history, (at, id));
            change.size(&mut tenant.history_size, self.graphs[&id].size);
        }
    }

    fn index_job(&mut self, job: &Job, change: Change) {
        let size = Size {
            jobs: 1,
            bytes: job.size,
        };
        let tenant = self.tenants.entry(job.tenant.clone()).or_default();
        change.map(&mut tenant.by_revision, job.revision, job.id);
        change.size(&mut tenant.size, size);
        index_log(tenant, job, change);
        if let Some((key, digest)) = job.idempotency.clone() {
            change.map(&mut tenant.idempotency, key, (job.id, digest));
        }
        if let Some(task) = &job.task {
            let graph = self.graphs.entry(task.workflow).or_default();
            change.size(&mut graph.size, size);
            index_task(graph, job, &task.depends_on, change);
        } else if let Some(at) = job.finished_at {
            change.set(&mut tenant.history, (at, job.id));
            change.size(&mut tenant.history_size, size);
        }
        if let Some(at) = job.next_timer() {
            change.set(&mut self.timers, (at, job.id));
        }
        for pod in job.pods.iter().filter(|_| !job.state.is_finished()) {
            change.map(&mut self.external_pods, pod.uid.clone(), job.id);
        }
        for (_, rank) in job.live_ranks() {
            let jobs = self.jobs_on_node.entry(rank.node.clone()).or_default();
            change.set(jobs, job.id);
            if jobs.is_empty() {
                self.jobs_on_node.remove(&rank.node);
            }
            self.changed_nodes.insert(rank.node.clone());
        }
        match change {
            Change::Add => self.add_to_snapshot(job),
            Change::Remove => self.snapshot.remove(job.id),
        }
        self.needs_round = true;
    }

    pub(super) fn class(&mut self, job: &Job) -> Arc<Class> {
        let accounts = self.snapshot.account_ids(&job.tenant, &job.spec.queue);
        Arc::new(
            Class::new(
                accounts,
                job.priority,
                job.spec.timeout_seconds.map(|seconds| seconds * 1000),
                job.requirements(),
            )
            .after_preemptions(job.preemptions),
        )
    }

    fn slots(&mut self, ranks: &[Rank]) -> Vec<Slot> {
        ranks
            .iter()
            .map(|rank| Slot {
                node: self.snapshot.node_index(&rank.node),
                gpus: rank.gpus,
            })
            .collect()
    }

    fn add_to_snapshot(&mut self, job: &Job) {
        if let Some(lease) = &job.lease {
            let running = Running {
                class: self.class(job),
                slots: self.slots(&lease.ranks),
                started_at: lease.started_at,
                preemptions: job.preemptions,
                is_stopping: lease.stop.is_some(),
            };
            self.snapshot.add_running(job.id, running);
        } else if job.is_schedulable() {
            let (class, nomination) = (self.class(job), self.slots(&job.nomination));
            self.snapshot.add_pending(job.id, class, nomination);
        }
    }
}

fn index_log(tenant: &mut TenantIndex, job: &Job, change: Change) {
    if !job.log.is_empty() {
        change.set(&mut tenant.jobs_with_logs, job.id);
        change.sum(
            &mut tenant.log_bytes,
            (job.log.end - job.log.start) as usize,
        );
    }
}

fn index_task(graph: &mut Graph, job: &Job, dependencies: &BTreeSet<String>, change: Change) {
    change.state(&mut graph.states, job.shown_state());
    let task = graph.tasks.entry(job.spec.name.clone()).or_default();
    let is_first = task.jobs.is_empty();
    change.set(&mut task.jobs, job.id);
    change.state(&mut task.states, job.shown_state());
    if !job.output.is_empty() {
        change.set(&mut task.jobs_with_output, job.id);
        change.sum(&mut task.output_bytes, job.output.len() + 1);
    }
    // Edges are never removed.
    for dependency in dependencies.iter().filter(|_| is_first) {
        graph
            .tasks
            .entry(dependency.clone())
            .or_default()
            .dependents
            .insert(job.spec.name.clone());
    }
}
