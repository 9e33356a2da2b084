//! Garbage collection of blobs by mark and sweep, and eviction when space runs out.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::blobs::split_key;
use crate::files::UploadClass;
use crate::job::JobState;
use crate::scheduler::Millis;
use crate::state::State;

const COLLECTION_INTERVAL: Millis = 60_000;
/// How long a scan's result refuses best-effort uploads, so that each does not cost a scan.
const SCAN_TTL: Millis = 1000;

/// Why a blob is kept, in the order of eviction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Retention {
    Unreferenced,
    /// Logs, undeclared files, and the outputs of failed attempts.
    Log,
    /// The inputs and declared outputs of finished work.
    Result,
    /// The newest logs, up to a quarter of the stored bytes. Otherwise old results would leave no
    /// space for logs.
    RecentLog,
    /// Unfinished work or a cron job needs it.
    Pinned,
}

struct Candidate<'a> {
    key: &'a str,
    retention: Retention,
    /// The latest revision of a job that refers to it.
    revision: u64,
    bytes: u64,
}

impl State {
    /// Deletes the rows of unreferenced blobs.
    pub(in crate::state) fn maintain_files(&mut self) {
        if self.rows.blobs.is_empty()
            || self.now.abs_diff(self.files.collected_at) < COLLECTION_INTERVAL
        {
            return;
        }
        self.files.collected_at = self.now;
        let garbage = self
            .unpinned_blobs(None)
            .into_iter()
            .filter(|it| it.retention == Retention::Unreferenced);
        for key in Vec::from_iter(garbage.map(|it| it.key.to_owned())) {
            self.set_blob(key, None);
        }
    }

    /// Frees `bytes` of one tenant or of all, for an upload of `size` bytes. Returns false, and
    /// evicts nothing, if it cannot free enough.
    pub(super) fn evict_blobs(
        &mut self,
        tenant: Option<&str>,
        bytes: u64,
        size: u64,
        class: UploadClass,
    ) -> bool {
        let (scope, is_best_effort) = (tenant.map(str::to_owned), class == UploadClass::BestEffort);
        let last = self.files.last_eviction.get(&scope);
        if is_best_effort
            && last.is_some_and(|(at, left)| self.now.abs_diff(*at) < SCAN_TTL && *left < bytes)
        {
            return false;
        }
        let usage = self
            .files
            .bytes
            .iter()
            .filter(|(name, _)| tenant.is_none_or(|it| it == *name));
        let stored: u64 = usage.map(|(_, bytes)| bytes).sum();
        let mut candidates = self.eviction_order(tenant, stored / 4);
        let mut left: u64 = candidates.iter().map(|it| it.bytes).sum();
        if is_best_effort && size > stored / 4 {
            // One runaway log must not displace results.
            candidates.retain(|it| it.retention != Retention::Result);
        }
        let (mut victims, mut freed) = (Vec::new(), 0);
        for candidate in candidates {
            // Freeing a little more spreads the scan's cost over many uploads.
            if freed >= bytes && freed + candidate.bytes > bytes + stored / 32 {
                break;
            }
            freed += candidate.bytes;
            victims.push(candidate.key.to_owned());
        }
        if freed >= bytes {
            left -= freed;
            victims.into_iter().for_each(|key| self.set_blob(key, None));
            // The upload itself can make way for the next one.
            left = left.saturating_add(size);
        }
        self.files.last_eviction.insert(scope, (self.now, left));
        freed >= bytes
    }

    /// Sorted by retention. Within one, the largest tenant's oldest blobs come first.
    fn eviction_order(&self, tenant: Option<&str>, recent_log_bytes: u64) -> Vec<Candidate<'_>> {
        let mut candidates = self.unpinned_blobs(tenant);
        candidates
            .sort_by_cached_key(|it| (Reverse(self.files.bytes[split_key(it.key).0]), it.revision));
        let mut log_bytes = 0;
        for log in candidates
            .iter_mut()
            .rev()
            .filter(|it| it.retention == Retention::Log)
        {
            log_bytes += log.bytes;
            if log_bytes <= recent_log_bytes {
                log.retention = Retention::RecentLog;
            }
        }
        candidates.sort_by_key(|it| it.retention);
        candidates
    }

    fn unpinned_blobs(&self, tenant: Option<&str>) -> Vec<Candidate<'_>> {
        let marks = self.mark_blobs();
        let rows = self.rows.blobs.iter().filter(|(key, row)| {
            row.pinned_until <= self.now && tenant.is_none_or(|it| it == split_key(key).0)
        });
        rows.filter_map(|(key, row)| {
            let mark = marks.get(&split_key(key)).filter(|_| row.size.is_some());
            let (retention, revision) = mark.copied().unwrap_or((Retention::Unreferenced, 0));
            (retention != Retention::Pinned).then(|| Candidate {
                key,
                retention,
                revision,
                bytes: row.charge(),
            })
        })
        .collect()
    }

    /// The strongest and latest reference to each blob, by tenant and digest.
    fn mark_blobs<'a>(&'a self) -> BTreeMap<(&'a str, &'a str), (Retention, u64)> {
        let mut marks = BTreeMap::new();
        let mut mark = |tenant: &'a str, sha256: &'a str, mark: (Retention, u64)| {
            let strongest = marks.entry((tenant, sha256)).or_insert(mark);
            *strongest = mark.max(*strongest);
        };
        let retention = |is_finished| {
            if is_finished {
                Retention::Result
            } else {
                Retention::Pinned
            }
        };
        for job in self.rows.jobs.values() {
            let workflow = job
                .task
                .as_ref()
                .map(|task| &self.rows.workflows[&task.workflow]);
            let is_finished =
                workflow.map_or(job.state.is_finished(), |it| it.finished_at.is_some());
            let results = job
                .declared_archives()
                .filter(|_| matches!(job.state, JobState::Running | JobState::Succeeded));
            for sha256 in results
                .map(|blob| &blob.sha256)
                .chain(&job.spec.input_archive)
            {
                mark(&job.tenant, sha256, (retention(is_finished), job.revision));
            }
            for blob in job.blobs() {
                mark(&job.tenant, &blob.sha256, (Retention::Log, job.revision));
            }
        }
        for workflow in self.rows.workflows.values() {
            if let Some(sha256) = workflow.input_archive() {
                mark(
                    &workflow.tenant,
                    sha256,
                    (retention(workflow.finished_at.is_some()), 0),
                );
            }
        }
        for cron in self.rows.crons.values() {
            for sha256 in cron.spec.input_archives() {
                mark(&cron.tenant, sha256, (Retention::Pinned, 0));
            }
        }
        marks
    }
}
