//! The indexes over jobs and workflows, and the only functions that change those rows.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::State;
use super::attempts::failed_nodes;
use super::graph::{Change, Size};
use super::rows::RowKey;
use super::workflow_rows::Workflow;
use crate::job::{Job, Rank, WorkflowId};
use crate::scheduler::{Backend, Class, JobId, Millis, Running, Slot, Snapshot};

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct TenantIndex {
    pub by_revision: BTreeMap<u64, JobId>,
    /// The ID of the job or workflow, and the digest of its request.
    pub idempotency: BTreeMap<String, (u64, String)>,
    /// Finished workflows, and finished jobs outside workflows, that are not archived.
    pub history: BTreeSet<(Millis, u64)>,
    pub history_size: Size,
    pub size: Size,
    pub jobs_with_logs: BTreeSet<JobId>,
    pub log_bytes: usize,
    /// Pairs of a predecessor and a job or workflow that names it in `after` and has not started.
    pub successors: BTreeSet<(u64, u64)>,
}

impl TenantIndex {
    pub fn successors_of(&self, id: u64) -> impl Iterator<Item = u64> {
        let pairs = self.successors.range((id, 0)..=(id, u64::MAX));
        pairs.map(|(_, successor)| *successor)
    }
}

impl State {
    pub(super) fn insert(&mut self, mut job: Box<Job>) {
        self.rows.counters.revision += 1;
        job.revision = self.rows.counters.revision;
        self.changed_rows.insert(RowKey::Counters);
        self.insert_unchanged(job);
    }

    /// Adds a job with the revision that it has.
    pub(super) fn insert_unchanged(&mut self, job: Box<Job>) {
        self.changed_rows.insert(RowKey::Job(job.id));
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
        self.absent_nodes = self.snapshot.nodes().len() - self.snapshot.node_usage().count();
    }

    fn index_workflow(&mut self, id: WorkflowId, workflow: &Workflow, change: Change) {
        let tenant = self.tenants.entry(workflow.tenant.clone()).or_default();
        if let Some((key, digest)) = workflow.idempotency.clone() {
            change.map(&mut tenant.idempotency, key, (id, digest));
        }
        for predecessor in &workflow.after {
            change.set(&mut tenant.successors, (predecessor.id, id));
        }
        if let Some(at) = workflow.finished_at {
            self.woken.extend(tenant.successors_of(id));
            change.set(&mut tenant.history, (at, id));
            change.size(&mut tenant.history_size, self.graphs[&id].size);
        }
    }

    fn index_job(&mut self, job: &Job, change: Change) {
        let size = Size::of(job);
        let tenant = self.tenants.entry(job.tenant.clone()).or_default();
        change.map(&mut tenant.by_revision, job.revision, job.id);
        change.size(&mut tenant.size, size);
        index_log(tenant, job, change);
        if let Some((key, digest)) = job.idempotency.clone() {
            change.map(&mut tenant.idempotency, key, (job.id, digest));
        }
        for predecessor in job.predecessors() {
            change.set(&mut tenant.successors, (predecessor.id, job.id));
        }
        if let Some(task) = &job.task {
            let graph = self.graphs.entry(task.workflow).or_default();
            graph.index(job, task, size, change);
        } else if let Some(at) = job.finished_at {
            self.woken.extend(tenant.successors_of(job.id));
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
        let timeout = job.spec.timeout_seconds.map(|seconds| seconds * 1000);
        let mut ranks = job.requirements();
        if job.runs_apart(&self.policy) {
            // The groups of jobs' own specs start with their tenant and a slash.
            ranks[0].0.anti_affinity = Some("lost".into());
        }
        let mut class =
            Class::new(accounts, job.priority, timeout, ranks).after_preemptions(job.preemptions);
        if job.lease.is_none() {
            let nodes = failed_nodes(job).into_iter();
            class.avoided_nodes = nodes.map(|node| self.snapshot.node_index(node)).collect();
            class.needs_upgraded_node = self.was_interrupted_by_rollout(job);
        }
        Arc::new(class)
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
