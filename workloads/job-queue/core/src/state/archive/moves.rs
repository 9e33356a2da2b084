//! Moves submissions into the archive and out of it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::records::{ArchivedJob, ArchivedWorkflow, document_key, job_key};
use super::store::to_json;
use crate::error::{Error, Result};
use crate::scheduler::{JobId, Millis};
use crate::state::State;
use crate::state::graph::{Change, Size};
use crate::state::rows::RowKey;

/// The memory of a job with its index entries, besides the text of its spec.
const JOB_OVERHEAD_BYTES: usize = 2048;

/// How far the leader has come with a backlog of finished jobs, such as that of an older release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ArchiveProgress {
    /// The jobs that it has archived.
    pub done: u64,
    /// Those, and an estimate of the remaining ones.
    pub total: u64,
}

fn memory_bytes(size: Size) -> usize {
    size.jobs * JOB_OVERHEAD_BYTES + size.bytes
}

impl State {
    /// The memory of the finished jobs beyond its limit.
    fn excess_recent_bytes(&self) -> usize {
        let tenants = self.tenants.values();
        let used: usize = tenants.map(|it| memory_bytes(it.history_size)).sum();
        self.max_recent_bytes
            .map_or(0, |limit| used.saturating_sub(limit))
    }

    /// Archives the oldest submissions that exceed the memory limit, until `max_jobs` have moved.
    /// Returns whether it has stopped for that reason.
    pub(in crate::state) fn archive_oldest(&mut self, max_jobs: usize) -> bool {
        let mut excess = self.excess_recent_bytes();
        // Each tenant's oldest submission that has not been tried.
        let tenants = self.tenants.iter().filter(|_| excess > 0);
        let mut oldest: BTreeMap<(Millis, u64), String> = tenants
            .filter_map(|(name, it)| Some((*it.history.first()?, name.clone())))
            .collect();
        let mut moved = 0;
        while excess > 0
            && moved < max_jobs
            && let Some(((at, id), tenant)) = oldest.pop_first()
        {
            if self.may_archive(id) {
                let size = self.archive_submission(&tenant, id);
                excess = excess.saturating_sub(memory_bytes(size));
                moved += size.jobs;
            }
            if let Some(next) = self.tenants[&tenant].history.range((at, id + 1)..).next() {
                oldest.insert(*next, tenant);
            }
        }
        self.archived_jobs += moved as u64;
        let has_more = excess > 0 && moved >= max_jobs;
        self.archive_progress = has_more.then(|| {
            let done = self.archive_progress.map_or(0, |it| it.done) + moved as u64;
            let total = done + excess.div_ceil(JOB_OVERHEAD_BYTES) as u64;
            ArchiveProgress { done, total }
        });
        has_more
    }

    fn may_archive(&self, id: u64) -> bool {
        let (after, jobs) = match self.rows.workflows.get(&id) {
            Some(workflow) => (&workflow.after[..], self.workflow_jobs(id)),
            None => (self.job(id).predecessors(), vec![id]),
        };
        let is_in_memory =
            |id| self.rows.jobs.contains_key(&id) || self.rows.workflows.contains_key(&id);
        // What has just finished may still have to release its successors.
        let is_changed = |id| self.changed_rows.contains(&RowKey::Job(id));
        !after.iter().any(|it| is_in_memory(it.id)) && !jobs.into_iter().any(is_changed)
    }

    fn archive_submission(&mut self, tenant: &str, id: u64) -> Size {
        let Some(workflow) = self.rows.workflows.get(&id).cloned() else {
            let size = Size::of(self.job(id));
            self.archive_job(id);
            return size;
        };
        let jobs = BTreeSet::from_iter(self.workflow_jobs(id));
        let input = workflow.input_archive().map(|sha256| (sha256, true));
        let record = ArchivedWorkflow {
            partition: self.archive_row(tenant).partition,
            state: self.workflow_state(id),
            summary: self.workflow_summary(id),
            jobs: to_ranges(&jobs),
            blobs: self.stored_references(tenant, input.into_iter()),
            workflow,
        };
        let document = to_json(&self.workflow_document(id));
        self.archive.write(document_key(id), Some(document));
        self.update_archived_workflow(id, &record, Change::Add);
        let size = self.graphs[&id].size;
        self.set_workflow(id, None);
        jobs.into_iter().for_each(|job| self.archive_job(job));
        self.graphs.remove(&id);
        size
    }

    fn archive_job(&mut self, id: JobId) {
        let job = *self.remove(id);
        let record = ArchivedJob {
            partition: self.archive_row(&job.tenant).partition,
            blobs: self.stored_references(&job.tenant, job.blob_references()),
            job,
        };
        self.update_archived_job(&record, Change::Add);
    }

    /// Moves a submission back into memory, unless it is there. It fails only with a failed read.
    pub(in crate::state) fn recall(&mut self, id: u64) -> Result<()> {
        if self.rows.jobs.contains_key(&id) || self.rows.workflows.contains_key(&id) {
            return Ok(());
        }
        let (workflow, jobs) = self.take_archived_workflow(id);
        let jobs = jobs.into_iter().map(|id| self.take_archived_job(id));
        let jobs = jobs.map(|record| record.map(|it| Box::new(it.job)));
        for job in jobs.collect::<Option<Vec<_>>>().ok_or(Error::NotLeader)? {
            self.insert_unchanged(job);
        }
        if let Some(record) = workflow {
            self.set_workflow(id, Some(record.workflow));
        }
        Ok(())
    }

    /// Deletes an archived submission with its logs, and returns the number of its jobs.
    pub(in crate::state) fn delete_archived(
        &mut self,
        tenant: &str,
        finished: (Millis, u64),
    ) -> usize {
        let (_, jobs) = self.take_archived_workflow(finished.1);
        for id in &jobs {
            if let Some(record) = self.take_archived_job(*id) {
                self.delete_log_chunks(*id, record.job.log);
            }
        }
        self.archive_row(tenant).min_finished = finished;
        jobs.len()
    }

    /// Deletes the log of the archived job with the lowest ID that has one.
    pub(in crate::state) fn delete_first_archived_log(&mut self, id: JobId) {
        let Some(mut record) = self.take_archived_job(id) else {
            return;
        };
        self.delete_log_chunks(id, record.job.log.clone());
        record.job.log.start = record.job.log.end;
        self.update_archived_job(&record, Change::Add);
        self.archive_row(&record.job.tenant).min_log = id;
    }

    /// Removes the record of a submission if it is a workflow, and returns the submission's jobs.
    fn take_archived_workflow(&mut self, id: u64) -> (Option<ArchivedWorkflow>, Vec<JobId>) {
        let Some(record) = self.archived_workflow(id) else {
            return (None, vec![id]);
        };
        self.update_archived_workflow(id, &record, Change::Remove);
        self.archive.write(document_key(id), None);
        let jobs = Vec::from_iter(record.jobs.iter().cloned().flatten());
        (Some(record), jobs)
    }

    fn take_archived_job(&mut self, id: JobId) -> Option<ArchivedJob> {
        let Some(record) = self.archived_job(id) else {
            self.archive.report_damage(&job_key(id));
            return None;
        };
        self.update_archived_job(&record, Change::Remove);
        Some(record)
    }

    /// When the tenant's oldest archived submission finished, and its ID.
    pub(in crate::state) fn oldest_archived(&self, tenant: &str) -> Option<(Millis, u64)> {
        let row = self.rows.archives.get(tenant)?;
        let [start, end] = [row.min_finished, (Millis::MAX, 0)];
        let keys = row.partition.finished_key(start)..row.partition.finished_key(end);
        let key = self.archive.first_key(keys)?;
        let (without_id, _) = key.rsplit_once('/')?;
        let [at, id] = [without_id, &key].map(|it| self.archive.last_number(it));
        at.zip(id)
    }

    /// The lowest ID of the tenant's archived jobs that have a log.
    pub(in crate::state) fn first_archived_log(&self, tenant: &str) -> Option<JobId> {
        let row = self.rows.archives.get(tenant)?;
        let keys = row.partition.log_key(row.min_log)..row.partition.log_key(JobId::MAX);
        self.archive.last_number(&self.archive.first_key(keys)?)
    }
}

fn to_ranges(ids: &BTreeSet<JobId>) -> Vec<Range<JobId>> {
    let mut ranges: Vec<Range<JobId>> = Vec::new();
    for &id in ids {
        match ranges.last_mut() {
            Some(last) if last.end == id => last.end += 1,
            _ => ranges.push(id..id + 1),
        }
    }
    ranges
}
