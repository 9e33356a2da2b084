//! Checks what the limits on stored logs and records delete.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use quorate_job_queue_core::job::Job;
use quorate_job_queue_core::log_buffer::MAX_LOG_BYTES;
use quorate_job_queue_core::proto::Write;
use quorate_job_queue_core::proto::write::Operation;
use quorate_wire::job_queue::Policy;

use super::committed::Jobs;
use crate::counters::Counters;

pub(super) struct Retention {
    /// How much of each job's log is kept.
    pub max_job_log_bytes: u64,
    /// The stored offsets of each job's log.
    logs: BTreeMap<u64, Range<u64>>,
    /// By journal and tenant: how many records were deleted, and how many were written.
    journals: BTreeMap<String, Range<u64>>,
    /// The jobs whose logs the current batch has changed.
    changed_logs: BTreeSet<u64>,
    /// The logs that it has deleted, each with its tenant's bytes of logs at that moment.
    deleted_logs: Vec<(u64, u64)>,
}

impl Default for Retention {
    fn default() -> Self {
        Self {
            max_job_log_bytes: MAX_LOG_BYTES as u64,
            logs: BTreeMap::new(),
            journals: BTreeMap::new(),
            changed_logs: BTreeSet::new(),
            deleted_logs: Vec::new(),
        }
    }
}

impl Retention {
    /// Follows a write. `jobs` is from before the batch, because its rows come last.
    pub fn on_write(&mut self, write: &Write, jobs: &Jobs, counters: &mut Counters) {
        match write.key.split('/').next() {
            Some("usage" | "audit") => self.on_record(write, counters),
            Some("log") if !write.key.ends_with("/index") => self.on_log(write, jobs, counters),
            _ => {}
        }
    }

    fn on_record(&mut self, write: &Write, counters: &mut Counters) {
        let (journal, sequence) = split_number(&write.key);
        let stored = self.journals.entry(journal.into()).or_default();
        let count = if write.operation.is_some() {
            &mut stored.end
        } else {
            counters.add("records deleted beyond their limit");
            &mut stored.start
        };
        *count += 1;
        assert_eq!(*count, sequence, "retention: {} is out of order", write.key);
    }

    fn on_log(&mut self, write: &Write, jobs: &Jobs, counters: &mut Counters) {
        let (prefix, offset) = split_number(&write.key);
        let (_, id) = split_number(prefix);
        let mut stored = self.logs.get(&id).cloned().unwrap_or_default();
        match &write.operation {
            Some(Operation::Put(chunk)) => {
                stored.end += chunk.len() as u64;
                assert_eq!(offset, stored.end, "retention: {} leaves a gap", write.key);
            }
            // A chunk's key is the offset of its end.
            Some(Operation::DeleteUntil(until)) => {
                let (until_prefix, until_offset) = split_number(until);
                assert!(
                    until_prefix == prefix && offset == stored.start + 1,
                    "retention: {} to {until} is not the start of {stored:?}",
                    write.key
                );
                stored.start = until_offset - 1;
                if stored.start == stored.end {
                    let bytes = self.tenant_bytes(&jobs[&id].tenant, jobs);
                    self.deleted_logs.push((id, bytes));
                } else {
                    assert_eq!(
                        stored.start + self.max_job_log_bytes,
                        stored.end,
                        "retention: the log of job {id} is not cut to its limit"
                    );
                    counters.add("logs cut to their end");
                }
            }
            None => panic!("retention: {} is deleted alone", write.key),
        }
        self.logs.insert(id, stored);
        self.changed_logs.insert(id);
    }

    fn tenant_bytes(&self, tenant: &str, jobs: &Jobs) -> u64 {
        let logs = self
            .logs
            .iter()
            .filter(|(id, _)| jobs[*id].tenant == tenant);
        logs.map(|(_, log)| log.end - log.start).sum()
    }

    /// Checks the end of a batch. `earlier` has the previous state of each job whose row it wrote,
    /// and `removed` the jobs whose rows or archived records it deleted.
    pub fn check_batch(
        &mut self,
        jobs: &Jobs,
        earlier: &BTreeMap<u64, &Job>,
        removed: &BTreeSet<u64>,
        policy: &Policy,
        counters: &mut Counters,
    ) {
        for (journal, stored) in &self.journals {
            assert_eq!(
                stored.start,
                stored.end.saturating_sub(policy.max_records),
                "retention: the deleted records of {journal}"
            );
        }
        let changed = std::mem::take(&mut self.changed_logs);
        for id in changed.iter().chain(earlier.keys()).chain(removed) {
            let stored = self.logs.get(id).cloned().unwrap_or_default();
            if let Some(job) = jobs.get(id) {
                assert!(
                    job.log == stored && stored.end - stored.start <= self.max_job_log_bytes,
                    "retention: job {id} names the log {:?}, and {stored:?} is stored",
                    job.log
                );
            } else {
                assert!(
                    stored.is_empty(),
                    "retention: the log of job {id} outlives it"
                );
                self.logs.remove(id);
            }
        }
        for (id, tenant_bytes) in std::mem::take(&mut self.deleted_logs) {
            let Some(job) = jobs.get(&id) else { continue };
            assert!(
                tenant_bytes > policy.max_log_bytes,
                "retention: the log of job {id} is deleted at {tenant_bytes} bytes"
            );
            let was_running = |old: &&Job| old.lease.is_some() && old.attempt == job.attempt;
            let is_running = job.lease.is_some() && earlier.get(&id).is_some_and(was_running);
            // A job that this batch has changed may have been running at the deletion.
            let preferred = jobs.values().find(|it| {
                it.tenant == job.tenant
                    && !it.log.is_empty()
                    && it.lease.is_none()
                    && !earlier.contains_key(&it.id)
                    && (it.id < id || is_running)
            });
            assert_eq!(
                preferred.map(|it| it.id),
                None,
                "retention: the log of job {id} is deleted first"
            );
            counters.add(if is_running {
                "logs of running jobs deleted"
            } else if earlier.contains_key(&id) {
                "logs of recent jobs deleted"
            } else {
                "logs of archived jobs deleted"
            });
        }
    }

    /// Describes a tenant whose logs exceed their limit.
    pub fn excess(&self, jobs: &Jobs, policy: &Policy) -> Option<String> {
        let tenants = BTreeSet::from_iter(self.logs.keys().map(|id| &jobs[id].tenant));
        let mut tenants = tenants.into_iter();
        let tenant = tenants.find(|it| self.tenant_bytes(it, jobs) > policy.max_log_bytes)?;
        Some(format!("the logs of {tenant} exceed their limit"))
    }
}

/// Splits off the hexadecimal number that ends a key.
fn split_number(key: &str) -> (&str, u64) {
    let (prefix, number) = key.rsplit_once('/').expect("the key has several parts");
    let number = u64::from_str_radix(number, 16).expect("the key ends in a number");
    (prefix, number)
}
