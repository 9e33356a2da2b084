//! Usage metering, the audit log, and the deletion of old jobs, logs and records.

use serde_json::{Value, json};

use super::State;
use super::describe::{resource_seconds, timestamp};
use super::jobs::MAX_TENANT_BYTES;
use crate::job::{Outcome, PastAttempt};
use crate::resources::Resources;
use crate::scheduler::{JobId, Millis};
use crate::storage::{Journal, delete_range, put, record_key};

/// A finished job is kept this long whatever the limits, so that its submitter can read the result.
const MIN_RETENTION: Millis = 10_000;
/// Spreads the work after `maxRecords` was lowered.
const MAX_DELETED_RECORDS: u64 = 1000;

impl State {
    pub(super) fn record_usage(&mut self, id: JobId, attempt: &PastAttempt) {
        let (job, duration) = (self.job(id), attempt.finished_at - attempt.started_at);
        let mut total = Resources::default();
        for (rank, count) in job.requirements() {
            total.add_times(&rank.resources, count.into());
        }
        let used = total
            .iter()
            .map(|(name, amount)| (name.to_owned(), u128::from(amount) * u128::from(duration)))
            .collect();
        let (tenant, queue) = (job.tenant.clone(), job.spec.queue.clone());
        let record = json!({
            "queue": queue,
            "job": id,
            "name": job.spec.name,
            "attempt": attempt.attempt,
            "outcome": attempt.outcome,
            "startedAt": timestamp(attempt.started_at),
            "finishedAt": timestamp(attempt.finished_at),
            "seconds": duration as f64 / 1000.0,
            "resourceSeconds": resource_seconds(&used),
        });
        self.append_record(Journal::Usage, &tenant, record);
        let usage = self.tenant_row(&tenant).queues.entry(queue).or_default();
        usage.attempts += 1;
        for (name, amount) in used {
            *usage.resource_time.entry(name).or_default() += amount;
        }
        if attempt.outcome == Outcome::Succeeded {
            usage.run_time = Some(
                usage
                    .run_time
                    .map_or(duration, |mean| (7 * mean + duration) / 8),
            );
        }
    }

    pub(super) fn audit(&mut self, tenant: &str, actor: &str, action: &str, object: String) {
        let record = json!({ "time": timestamp(self.now), "actor": actor, "action": action, "object": object });
        self.append_record(Journal::Audit, tenant, record);
    }

    fn append_record(&mut self, journal: Journal, tenant: &str, mut record: Value) {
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
        if deleted > deleted_before {
            self.writes
                .push(delete_range(key(deleted_before + 1), key(deleted + 1)));
        }
    }

    pub(super) fn prune_history(&mut self) {
        for name in self.tenants.keys().cloned().collect::<Vec<_>>() {
            while let tenant = &self.tenants[&name]
                && (tenant.history_size.jobs > self.policy.max_finished_jobs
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
