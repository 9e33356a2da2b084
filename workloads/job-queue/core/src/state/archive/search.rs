//! Lists jobs and workflows. The leader finds the matches in its memory, and the host completes the
//! page from a snapshot of the archive, on another thread.

use std::cmp::Reverse;

use serde_json::{Value, json};

use super::block_index::{BlockIndex, JOBS_BY_ID, JOBS_BY_REVISION, WORKFLOWS_BY_ID};
use super::records::{ArchivedJob, ArchivedWorkflow, Partition, job_key, workflow_key};
use super::store::{ArchiveStore, Order};
use crate::api::{Caller, Filter};
use crate::job::Job;
use crate::state::State;
use crate::state::describe::job_summary;
use crate::storage::ReadError;

#[derive(Clone, Copy, Debug)]
enum Subject {
    /// With the state's revision.
    Jobs(u64),
    Workflows,
}

#[derive(Debug)]
enum Match {
    Summary(Value),
    /// A tenant and an ID.
    Archived(String, u64),
}

/// A listing, as of the moment at which it began.
#[derive(Debug)]
pub struct Search {
    subject: Subject,
    filter: Filter,
    /// Each with its position: its revision if the filter has `since`, and otherwise its ID.
    matches: Vec<(u64, Match)>,
    /// The archives that may have further matches, by tenant.
    partitions: Vec<(String, Partition)>,
    archive: ArchiveStore,
}

impl State {
    pub(in crate::state) fn search_jobs(&self, caller: &Caller, filter: Filter) -> Search {
        let matches = |job: &&Job| {
            let workflow = job.task.as_ref().map(|task| task.workflow);
            let (name, queue) = (&job.spec.name, &job.spec.queue);
            caller.sees(&job.tenant)
                && filter.matches(job.id, job.shown_state(), name, queue, workflow)
        };
        let mut jobs: Vec<(u64, &Job)> = Vec::new();
        if let Some(since) = filter.since {
            for (_, tenant) in self.tenants.iter().filter(|(name, _)| caller.sees(name)) {
                let changed = tenant.by_revision.range(since.saturating_add(1)..);
                let found = changed.map(|(_, id)| self.job(*id)).filter(matches);
                jobs.extend(found.take(filter.limit + 1).map(|job| (job.revision, job)));
            }
            jobs.sort_by_key(|(revision, _)| *revision);
            jobs.truncate(filter.limit + 1);
        } else {
            let older = self.rows.jobs.range(..filter.before.unwrap_or(u64::MAX));
            let found = older.rev().map(|(_, job)| &**job).filter(matches);
            jobs.extend(found.take(filter.limit + 1).map(|job| (job.id, job)));
        }
        let summaries = jobs.into_iter().map(|(at, job)| (at, job_summary(job)));
        let subject = Subject::Jobs(self.rows.counters.revision);
        self.begin_search(caller, subject, filter, summaries.collect())
    }

    pub(in crate::state) fn search_workflows(&self, caller: &Caller, filter: Filter) -> Search {
        let filter = Filter {
            queue: None,
            workflow: None,
            since: None,
            ..filter
        };
        let end = filter.before.unwrap_or(u64::MAX);
        let older = self.rows.workflows.range(..end).rev();
        let found = older.filter(|(id, workflow)| {
            caller.sees(&workflow.tenant)
                && filter.matches(**id, self.workflow_state(**id), &workflow.name, "", None)
        });
        let summaries = found
            .take(filter.limit + 1)
            .map(|(id, _)| (*id, self.workflow_summary(*id)))
            .collect();
        self.begin_search(caller, Subject::Workflows, filter, summaries)
    }

    fn begin_search(
        &self,
        caller: &Caller,
        subject: Subject,
        filter: Filter,
        summaries: Vec<(u64, Value)>,
    ) -> Search {
        let may_be_archived = filter.state.is_none_or(|state| state.is_finished());
        let partitions: Vec<_> = (self.rows.archives.iter())
            .filter(|(tenant, row)| may_be_archived && row.jobs > 0 && caller.sees(tenant))
            .map(|(tenant, row)| (tenant.clone(), row.partition))
            .collect();
        let summaries = summaries.into_iter();
        Search {
            subject,
            filter,
            matches: summaries.map(|(at, it)| (at, Match::Summary(it))).collect(),
            archive: if partitions.is_empty() {
                ArchiveStore::default()
            } else {
                self.archive.snapshot()
            },
            partitions,
        }
    }
}

impl Search {
    /// Whether [`Self::run`] reads the disk.
    pub fn reads_archive(&self) -> bool {
        !self.partitions.is_empty()
    }

    /// Returns the API's document, and the number of index keys that were read.
    pub fn run(mut self) -> Result<(Value, u64), ReadError> {
        let mut keys_read = 0;
        for (tenant, partition) in std::mem::take(&mut self.partitions) {
            keys_read += self.search_partition(&tenant, partition);
        }
        let has_more = self.matches.len() > self.filter.limit;
        let mut matches = std::mem::take(&mut self.matches);
        matches.truncate(self.filter.limit);
        let last = matches.last().map(|(position, _)| *position);
        let items = matches.into_iter().filter_map(|(_, it)| self.summary(it));
        let mut page = json!({ "items": Value::from_iter(items), "more": has_more });
        if let Subject::Jobs(revision) = self.subject {
            let resume_at = last.filter(|_| has_more && self.filter.since.is_some());
            page["revision"] = resume_at.unwrap_or(revision).into();
        }
        self.archive.take_error().map_or(Ok((page, keys_read)), Err)
    }

    fn search_partition(&mut self, tenant: &str, partition: Partition) -> u64 {
        let filter = &self.filter;
        // A full page ends the range in which a match could still displace another.
        let cutoff = self.matches.get(filter.limit).map(|(at, _)| *at);
        let (order, positions) = match filter.since {
            Some(since) => (
                Order::Ascending,
                since.saturating_add(1)..cutoff.unwrap_or(u64::MAX),
            ),
            None => (
                Order::Descending,
                cutoff.unwrap_or(0)..filter.before.unwrap_or(u64::MAX),
            ),
        };
        let result = (self.index()).search(&self.archive, partition, &positions, order, filter);
        let found = result.found.into_iter();
        self.matches
            .extend(found.map(|(at, id)| (at, Match::Archived(tenant.into(), id))));
        match order {
            Order::Ascending => self.matches.sort_by_key(|(at, _)| *at),
            Order::Descending => self.matches.sort_by_key(|(at, _)| Reverse(*at)),
        }
        self.matches.truncate(filter.limit + 1);
        result.keys_read
    }

    fn index(&self) -> BlockIndex {
        match self.subject {
            Subject::Jobs(_) if self.filter.since.is_some() => JOBS_BY_REVISION,
            Subject::Jobs(_) => JOBS_BY_ID,
            Subject::Workflows => WORKFLOWS_BY_ID,
        }
    }

    fn summary(&self, found: Match) -> Option<Value> {
        let (tenant, id) = match found {
            Match::Summary(summary) => return Some(summary),
            Match::Archived(tenant, id) => (tenant, id),
        };
        let mut summary = match self.subject {
            Subject::Jobs(_) => {
                let record: ArchivedJob = self.archive.require_json(&job_key(id))?;
                job_summary(&record.job)
            }
            Subject::Workflows => {
                let record: ArchivedWorkflow = self.archive.require_json(&workflow_key(id))?;
                record.summary
            }
        };
        summary["tenant"] = tenant.into();
        Some(summary)
    }
}
