//! The audit log, and the deletion of old jobs, logs and records.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::State;
use super::describe::timestamp;
use super::jobs::MAX_TENANT_BYTES;
use crate::proto::Write;
use crate::scheduler::{JobId, Millis};
use crate::storage::{Journal, put, record_key};

/// A finished job is kept this long whatever the limits, so that its submitter can read the result.
const MIN_RETENTION: Millis = 10_000;
/// A workflow counts as one finished job, so that a large one does not evict itself and all
/// earlier history. This bounds the workflows' other jobs.
const MAX_FINISHED_TASKS: usize = 50_000;
/// Spreads the work after `maxRecords` was lowered.
const MAX_DELETED_RECORDS: u64 = 1000;
/// A step of retention or archiving ends after this many jobs, so that calls and leases do not wait
/// for a backlog. It never splits a workflow.
const MAX_JOBS_PER_STEP: usize = 1000;
/// With an archive, the limit on the specs of finished jobs grows by this for each job that is kept.
const ARCHIVED_SPEC_BYTES: usize = 4096;

impl State {
    pub(super) fn audit(&mut self, tenant: &str, actor: &str, action: &str, object: String) {
        let record = json!({ "time": timestamp(self.now), "actor": actor, "action": action, "object": object });
        self.append_record(Journal::Audit, tenant, record);
    }

    pub(super) fn append_record(&mut self, journal: Journal, tenant: &str, mut record: Value) {
        let max_records = self.policy.max_records;
        let row = self.tenant_row(tenant);
        let records = match journal {
            Journal::Usage => &mut row.usage_records,
            Journal::Audit => &mut row.audit_records,
        };
        let deleted_before = records.start;
        records.end += 1;
        records.start = records
            .end
            .saturating_sub(max_records)
            .clamp(deleted_before, deleted_before + MAX_DELETED_RECORDS);
        let (deleted, sequence) = (records.start, records.end);
        let key = |sequence| record_key(journal, tenant, sequence);
        (record["sequence"], record["tenant"]) = (sequence.into(), tenant.into());
        self.writes
            .push(put(key(sequence), record.to_string().into()));
        let expired = (deleted_before + 1..=deleted).map(key);
        self.writes.extend(expired.map(|key| Write {
            key,
            operation: None,
        }));
    }

    /// Takes the next step of retention and archiving, if one is due. Call it before a batch.
    pub fn advance_history(&mut self, is_disk_full: bool) {
        if self.is_history_due {
            // Archiving needs space for the indexes.
            self.is_history_due =
                self.prune_history() || !is_disk_full && self.archive_oldest(MAX_JOBS_PER_STEP);
        }
    }

    /// Takes one step. Returns whether there may be more to delete.
    pub(super) fn prune_history(&mut self) -> bool {
        let tenants = self.tenants.keys().chain(self.rows.archives.keys());
        let mut jobs = 0;
        for name in BTreeSet::from_iter(tenants.cloned()) {
            while jobs < MAX_JOBS_PER_STEP
                && self.exceeds_history_limits(&name)
                && let Some(deleted) = self.delete_oldest(&name)
            {
                jobs += deleted;
            }
            while jobs < MAX_JOBS_PER_STEP
                && self.log_bytes(&name) as u64 > self.policy.max_log_bytes
            {
                self.delete_oldest_log(&name);
                jobs += 1;
            }
        }
        jobs >= MAX_JOBS_PER_STEP
    }

    fn exceeds_history_limits(&self, name: &str) -> bool {
        let max_submissions = self.policy.max_finished_jobs;
        let max_tasks = MAX_FINISHED_TASKS.max(max_submissions);
        let mut max_bytes = MAX_TENANT_BYTES;
        let recent = self.tenants.get(name);
        let mut submissions = recent.map_or(0, |it| it.history.len());
        let mut size = recent.map(|it| it.history_size).unwrap_or_default();
        if let Some(archive) = self.rows.archives.get(name) {
            submissions += archive.submissions;
            size.jobs += archive.jobs;
            size.bytes += archive.spec_bytes;
            max_bytes = max_bytes.max(max_submissions.saturating_mul(ARCHIVED_SPEC_BYTES));
        }
        submissions > max_submissions
            || size.jobs - submissions > max_tasks
            || size.bytes > max_bytes
    }

    /// Deletes the submission that finished first, unless it is too recent. Returns its job count.
    fn delete_oldest(&mut self, tenant: &str) -> Option<usize> {
        let recent = self.tenants.get(tenant).and_then(|it| it.history.first());
        let archived = self.oldest_archived(tenant);
        let oldest = recent.copied().into_iter().chain(archived).min();
        let (at, id) = oldest.filter(|(at, _)| at + MIN_RETENTION <= self.now)?;
        if oldest == archived {
            return Some(self.delete_archived(tenant, (at, id)));
        }
        if !self.graphs.contains_key(&id) {
            self.delete_job(id);
            return Some(1);
        }
        self.set_workflow(id, None);
        let jobs = self.workflow_jobs(id);
        jobs.iter().for_each(|job| self.delete_job(*job));
        self.graphs.remove(&id);
        Some(jobs.len())
    }

    fn log_bytes(&self, tenant: &str) -> usize {
        self.tenants.get(tenant).map_or(0, |it| it.log_bytes)
            + self.rows.archives.get(tenant).map_or(0, |it| it.log_bytes)
    }

    /// The logs of running jobs go last.
    fn delete_oldest_log(&mut self, tenant: &str) {
        let in_memory = self.tenants.get(tenant).into_iter();
        let mut in_memory = in_memory.flat_map(|it| &it.jobs_with_logs).copied();
        let first = in_memory.clone().next();
        let idle = in_memory.find(|id| self.job(*id).lease.is_none());
        let archived = self.first_archived_log(tenant);
        match idle.into_iter().chain(archived).min().or(first) {
            Some(id) if archived == Some(id) => self.delete_first_archived_log(id),
            Some(id) => self.trim_log(id, 0),
            // A read of the archive has failed.
            None => {}
        }
    }

    pub(super) fn delete_job(&mut self, id: JobId) {
        self.trim_log(id, 0);
        self.remove(id);
    }
}
