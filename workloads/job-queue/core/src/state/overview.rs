//! Summaries of tenants, queues and usage, for the API and for metrics.

use std::collections::BTreeMap;

use quorate_wire::job_queue::{WorkerRollout, WorkerStatus};
use serde_json::{Value, json};

use super::describe::resource_seconds;
use super::{ArchiveProgress, State};
use crate::api::Caller;
use crate::job::Outcome;
use crate::resources::Resources;
use crate::scheduler::{AccountId, Millis};

/// The figures of one queue.
#[derive(Clone, Debug)]
pub struct QueueReport {
    /// The names of the tenant and the queue.
    pub names: [String; 2],
    /// The queue depth.
    pub pending_jobs: usize,
    /// Jobs that hold resources.
    pub running_jobs: usize,
    /// What the pending jobs request.
    pub demand: Resources,
    /// The largest fraction of any resource that it holds.
    pub dominant_share: f64,
    /// How long the same job has been its oldest.
    pub head_wait: Millis,
}

/// The leader's figures for metrics and the operator.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// The leader's epoch.
    pub epoch: u64,
    /// All queues.
    pub queues: Vec<QueueReport>,
    /// What all nodes offer.
    pub capacity: Resources,
    /// What all jobs hold.
    pub allocated: Resources,
    /// Registered workers by pool.
    pub workers: BTreeMap<String, u32>,
    /// The size that each pool should have.
    pub needed_workers: BTreeMap<String, u32>,
    /// The rollout that the leader applies.
    pub rollout: WorkerRollout,
    /// The workers that are busy, unhealthy or cordoned.
    pub worker_statuses: BTreeMap<String, WorkerStatus>,
    /// The attempts that ended since the last report.
    pub outcomes: BTreeMap<Outcome, u64>,
    /// The jobs that were archived since the last report.
    pub archived_jobs: u64,
    /// Present while archiving has a backlog.
    pub archive_progress: Option<ArchiveProgress>,
}

impl State {
    /// Builds a report, and resets its counts.
    pub fn report(&mut self, epoch: u64) -> Report {
        let snapshot = &self.snapshot;
        let mut report = Report {
            epoch,
            capacity: snapshot.total().clone(),
            needed_workers: self.needed_workers(),
            rollout: self.rollout.clone(),
            worker_statuses: self.worker_statuses(),
            ..Report::default()
        };
        for (accounts, queue) in snapshot.queues() {
            report.allocated.add(snapshot.usage(accounts[1]));
            report.queues.push(QueueReport {
                names: accounts.map(|id| self.account_name(id).to_owned()),
                pending_jobs: queue.pending_jobs(),
                running_jobs: queue.running_jobs(),
                demand: queue.demand(),
                dominant_share: snapshot.usage(accounts[1]).dominant_share(snapshot.total()),
                head_wait: queue
                    .oldest
                    .map_or(0, |(_, since)| self.now.saturating_sub(since)),
            });
        }
        for worker in self.rows.workers.values() {
            *report.workers.entry(worker.pool.clone()).or_default() += 1;
        }
        Report {
            outcomes: std::mem::take(&mut self.outcomes),
            archived_jobs: std::mem::take(&mut self.archived_jobs),
            archive_progress: self.archive_progress,
            ..report
        }
    }

    fn account_name(&self, id: AccountId) -> &str {
        &self.snapshot.accounts()[id].share.name
    }

    fn account_document(&self, id: AccountId) -> Value {
        let snapshot = &self.snapshot;
        let (mut pending, mut running, mut demand) = (0, 0, Resources::default());
        for (_, queue) in snapshot
            .queues()
            .filter(|(accounts, _)| accounts.contains(&id))
        {
            pending += queue.pending_jobs();
            running += queue.running_jobs();
            demand.add(&queue.demand());
        }
        let account = &snapshot.accounts()[id];
        json!({
            "name": account.share.name,
            "tenant": self.account_name(account.parent.unwrap_or(id)),
            "weight": account.share.weight,
            "quota": account.share.quota,
            "limit": account.limit,
            "used": snapshot.usage(id),
            "dominantShare": snapshot.usage(id).dominant_share(snapshot.total()),
            "pendingDemand": demand,
            "pendingJobs": pending,
            "runningJobs": running,
        })
    }

    pub(super) fn tenant_documents(&self, caller: &Caller) -> Value {
        let accounts = self.snapshot.accounts().iter().enumerate();
        let tenants = accounts
            .filter(|(_, account)| account.parent.is_none() && caller.sees(&account.share.name));
        tenants.map(|(id, _)| self.account_document(id)).collect()
    }

    pub(super) fn queue_documents(&self, caller: &Caller) -> Value {
        let queues = self
            .snapshot
            .queues()
            .filter(|([tenant, _], _)| caller.sees(self.account_name(*tenant)));
        queues
            .map(|([_, queue], _)| self.account_document(queue))
            .collect()
    }

    pub(super) fn usage_documents(&self, caller: &Caller) -> Value {
        let tenants = self
            .rows
            .tenants
            .iter()
            .filter(|(tenant, _)| caller.sees(tenant));
        let queues =
            tenants.flat_map(|(tenant, row)| row.queues.iter().map(move |queue| (tenant, queue)));
        let documents = queues.map(|(tenant, (queue, usage))| {
            json!({
                "tenant": tenant,
                "queue": queue,
                "attempts": usage.attempts,
                "resourceSeconds": resource_seconds(&usage.resource_time),
            })
        });
        documents.collect()
    }
}
