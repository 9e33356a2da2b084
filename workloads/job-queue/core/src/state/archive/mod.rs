//! The archive: finished jobs and workflows that are only on disk.
//!
//! The leader keeps the most recently finished work in memory, and moves older work from `row/` to
//! `archive/`, which a new leader does not load. The same steps migrate the history of an older
//! release. Numbers in keys are 16 hexadecimal digits.
//!
//! | Key | Value |
//! |---|---|
//! | `row/archive/TENANT` | the tenant's partition and totals |
//! | `archive/job/ID`, `archive/workflow/ID` | the record, as JSON |
//! | `archive/document/ID` | a workflow's API document, so that a read does not load its jobs |
//! | `archive/PARTITION/finished/TIME/ID` | empty; the order of retention |
//! | `archive/PARTITION/log/ID` | empty; the job has a stored log |
//! | `archive/PARTITION/key/KEY` | the ID and the request's digest for an idempotency key |
//! | `archive/PARTITION/INDEX/...` | see [`block_index`] |
//! | `archive/blob/...`, `archive/eviction/...` | see [`blobs`] |
//!
//! # Invariants
//! - A submission, which is a single job or a workflow with all its jobs, is either wholly in
//!   memory or wholly archived. It moves in one batch, and a move changes no revision.
//! - An archived submission is finished. A rerun first recalls it.
//! - A submission is archived only after the predecessors in its `after`, so no wait for unfinished
//!   work leads through the archive.
//! - Records name a partition, and take their tenant from it. Renaming a tenant changes one row.

mod blobs;
mod block_index;
mod moves;
mod records;
mod search;
mod store;

use std::borrow::Cow;

use serde_json::Value;

use super::State;
use crate::job::{Job, WorkflowId};
use crate::scheduler::JobId;
pub(super) use blobs::BLOB_PREFIX;
pub use moves::ArchiveProgress;
pub(super) use records::ArchiveRow;
use records::{ArchivedJob, ArchivedWorkflow, document_key, job_key, workflow_key};
pub use search::Search;
pub(super) use store::ArchiveStore;

use crate::storage::{ReadError, Store};

impl State {
    /// Gives the leader of this epoch access to the archive. It then keeps about `max_recent_bytes`
    /// of finished jobs in memory.
    pub fn open_archive(&mut self, store: Store, epoch: u64, max_recent_bytes: usize) {
        self.archive = ArchiveStore::new(store, epoch);
        self.max_recent_bytes = Some(max_recent_bytes);
    }

    /// The first failed read of the archive. It appeared as a missing record, so the state must be
    /// discarded before its next batch is proposed.
    pub(crate) fn take_read_error(&mut self) -> Option<ReadError> {
        self.archive.take_error()
    }

    /// A job from memory or from the archive.
    pub(super) fn find_job(&self, id: JobId) -> Option<Cow<'_, Job>> {
        match self.rows.jobs.get(&id) {
            Some(job) => Some(Cow::Borrowed(&**job)),
            None => self.archived_job(id).map(|it| Cow::Owned(it.job)),
        }
    }

    fn archived_job(&self, id: JobId) -> Option<ArchivedJob> {
        if self.rows.archives.is_empty() {
            return None;
        }
        let mut record: ArchivedJob = self.archive.get_json(&job_key(id))?;
        record.job.tenant = self.partition_owner(record.partition).into();
        Some(record)
    }

    pub(super) fn archived_workflow(&self, id: WorkflowId) -> Option<ArchivedWorkflow> {
        if self.rows.archives.is_empty() || self.rows.workflows.contains_key(&id) {
            return None;
        }
        let mut record: ArchivedWorkflow = self.archive.get_json(&workflow_key(id))?;
        record.workflow.tenant = self.partition_owner(record.partition).into();
        Some(record)
    }

    pub(super) fn archived_workflow_document(&self, id: WorkflowId) -> Option<Value> {
        let tenant = self.archived_workflow(id)?.workflow.tenant;
        let mut document: Value = self.archive.require_json(&document_key(id))?;
        document["tenant"] = tenant.into();
        Some(document)
    }

    /// The ID of the archived submission with this idempotency key, and the digest of its request.
    pub(super) fn archived_idempotency(&self, tenant: &str, key: &str) -> Option<(u64, String)> {
        let partition = self.rows.archives.get(tenant)?.partition;
        self.archive.get_json(&partition.idempotency_key(key))
    }

    fn partition_owner(&self, partition: records::Partition) -> &str {
        let mut rows = self.rows.archives.iter();
        let owner = rows.find(|(_, row)| row.partition == partition);
        owner.expect("a partition's row is never deleted").0
    }
}
