//! The audit log, and the deletion of old jobs, logs and records.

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
/// earlier history. This bounds the memory of the workflows' other jobs.
const MAX_FINISHED_TASKS: usize = 50_000;
/// Spreads the work after `maxRecords` was lowered.
const MAX_DELETED_RECORDS: u64 = 1000;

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

    pub(super) fn prune_history(&mut self) {
        let max_tasks = MAX_FINISHED_TASKS.max(self.policy.max_finished_jobs);
        for name in self.tenants.keys().cloned().collect::<Vec<_>>() {
            while let tenant = &self.tenants[&name]
                && (tenant.history.len() > self.policy.max_finished_jobs
                    || tenant.history_size.jobs - tenant.history.len() > max_tasks
                    || tenant.history_size.bytes > MAX_TENANT_BYTES)
                && let Some(&(_, id)) = tenant
                    .history
                    .first()
                    .filter(|(at, _)| at + MIN_RETENTION <= self.now)
            {
                if self.graphs.contains_key(&id) {
                    self.set_workflow(id, None);
                    self.workflow_jobs(id)
                        .into_iter()
                        .for_each(|job| self.delete_job(job));
                    self.graphs.remove(&id);
                } else {
                    self.delete_job(id);
                }
            }
            while let tenant = &self.tenants[&name]
                && tenant.log_bytes as u64 > self.policy.max_log_bytes
                && let Some(&id) = tenant
                    .jobs_with_logs
                    .iter()
                    .find(|id| self.job(**id).lease.is_none())
                    .or(tenant.jobs_with_logs.first())
            {
                self.trim_log(id, 0);
            }
        }
    }

    pub(super) fn delete_job(&mut self, id: JobId) {
        self.trim_log(id, 0);
        self.remove(id);
    }
}
