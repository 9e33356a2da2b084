//! The archive's records, and the keys and totals that each of them has.

use std::fmt;
use std::ops::Range;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::block_index::{Entry, JOBS_BY_ID, JOBS_BY_REVISION, WORKFLOWS_BY_ID};
use super::store::to_json;
use crate::files::BlobReference;
use crate::job::{Idempotency, Job, JobState, WorkflowId};
use crate::scheduler::{JobId, Millis};
use crate::spec::is_default;
use crate::state::State;
use crate::state::graph::{Change, Size};
use crate::state::rows::RowKey;
use crate::state::workflow_rows::Workflow;

/// One tenant's part of the archive. It displays as the prefix of its keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::state) struct Partition(usize);

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "archive/{:016x}", self.0)
    }
}

impl Partition {
    pub(super) fn finished_key(self, (at, id): (Millis, u64)) -> String {
        format!("{self}/finished/{at:016x}/{id:016x}")
    }

    pub(super) fn log_key(self, id: JobId) -> String {
        format!("{self}/log/{id:016x}")
    }

    pub(super) fn idempotency_key(self, key: &str) -> String {
        format!("{self}/key/{key}")
    }
}

pub(super) fn job_key(id: JobId) -> String {
    format!("archive/job/{id:016x}")
}

pub(super) fn workflow_key(id: WorkflowId) -> String {
    format!("archive/workflow/{id:016x}")
}

pub(super) fn document_key(id: WorkflowId) -> String {
    format!("archive/document/{id:016x}")
}

/// The totals of a tenant's archive.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(in crate::state) struct ArchiveRow {
    pub partition: Partition,
    /// Workflows, and jobs outside workflows.
    pub submissions: usize,
    pub jobs: usize,
    pub spec_bytes: usize,
    pub log_bytes: usize,
    // The charges of the archived blobs.
    pub log_file_bytes: usize,
    pub result_file_bytes: usize,
    // Retention starts its scans at these lower bounds, after the tombstones that it has left.
    pub min_finished: (Millis, u64),
    pub min_log: JobId,
}

impl ArchiveRow {
    pub fn file_bytes(&self) -> u64 {
        (self.log_file_bytes + self.result_file_bytes) as u64
    }
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ArchivedJob {
    pub partition: Partition,
    pub job: Job,
    /// The references that the blob rows count.
    #[serde(default, skip_serializing_if = "is_default")]
    pub blobs: Vec<BlobReference>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::state) struct ArchivedWorkflow {
    pub partition: Partition,
    pub workflow: Workflow,
    pub state: JobState,
    /// The workflow as lists show it.
    pub summary: Value,
    /// The IDs of its jobs.
    pub jobs: Vec<Range<JobId>>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub blobs: Vec<BlobReference>,
}

impl State {
    /// Creates the row if the tenant has none.
    pub(super) fn archive_row(&mut self, tenant: &str) -> &mut ArchiveRow {
        self.changed_rows.insert(RowKey::Archive(tenant.into()));
        let partition = Partition(self.rows.archives.len());
        let row = self.rows.archives.entry(tenant.into());
        row.or_insert_with(|| ArchiveRow {
            partition,
            ..ArchiveRow::default()
        })
    }

    /// Writes or deletes a job's record, with all that is derived from it.
    pub(super) fn update_archived_job(&mut self, record: &ArchivedJob, change: Change) {
        let (partition, job) = (record.partition, &record.job);
        let row = self.archive_row(&job.tenant);
        change.sum(&mut row.jobs, 1);
        change.sum(&mut row.spec_bytes, Size::of(job).bytes);
        if !job.log.is_empty() {
            change.sum(&mut row.log_bytes, (job.log.end - job.log.start) as usize);
            row.min_log = row.min_log.min(job.id);
            self.archive
                .write(partition.log_key(job.id), change.value(Bytes::new));
        }
        self.archive
            .write(job_key(job.id), change.value(|| to_json(record)));
        let entry = Entry::of(job);
        JOBS_BY_ID.update(&mut self.archive, partition, job.id, &entry, change);
        JOBS_BY_REVISION.update(&mut self.archive, partition, job.revision, &entry, change);
        self.count_archived_references(&job.tenant, &record.blobs, job.revision, change);
        if job.task.is_none() {
            let key = job.idempotency.as_ref();
            self.update_archived_submission(&job.tenant, job.id, job.finished_at, key, change);
        }
    }

    /// Like [`Self::update_archived_job`]. It covers neither the jobs nor the document.
    pub(super) fn update_archived_workflow(
        &mut self,
        id: WorkflowId,
        record: &ArchivedWorkflow,
        change: Change,
    ) {
        let Workflow {
            tenant,
            name,
            finished_at,
            idempotency,
            ..
        } = &record.workflow;
        self.archive
            .write(workflow_key(id), change.value(|| to_json(record)));
        let entry = Entry {
            id,
            state: record.state,
            name: name.clone(),
            queue: String::new(),
            workflow: None,
        };
        WORKFLOWS_BY_ID.update(&mut self.archive, record.partition, id, &entry, change);
        self.count_archived_references(tenant, &record.blobs, 0, change);
        self.update_archived_submission(tenant, id, *finished_at, idempotency.as_ref(), change);
    }

    fn update_archived_submission(
        &mut self,
        tenant: &str,
        id: u64,
        finished_at: Option<Millis>,
        idempotency: Option<&Idempotency>,
        change: Change,
    ) {
        let finished = (finished_at.expect("only finished work is archived"), id);
        let row = self.archive_row(tenant);
        change.sum(&mut row.submissions, 1);
        row.min_finished = row.min_finished.min(finished);
        let partition = row.partition;
        self.archive
            .write(partition.finished_key(finished), change.value(Bytes::new));
        if let Some((key, digest)) = idempotency {
            let value = change.value(|| to_json(&(id, digest)));
            self.archive.write(partition.idempotency_key(key), value);
        }
    }
}
