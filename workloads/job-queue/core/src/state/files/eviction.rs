//! Garbage collection of blobs by mark and sweep, and eviction when space runs out.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::blobs::split_key;
use crate::files::{ArchivedReferences, UploadClass};
use crate::scheduler::Millis;
use crate::state::State;

const COLLECTION_INTERVAL: Millis = 60_000;
/// How long a scan's result refuses best-effort uploads, so that each does not cost a scan.
const SCAN_TTL: Millis = 1000;
/// A collection begins early after this many, because their rows may be garbage in memory.
const MAX_RELEASED_REFERENCES: usize = 10_000;
/// The archived blobs of each class that an eviction considers beyond those that it needs.
const MAX_SPARE_CANDIDATES: usize = if cfg!(test) { 3 } else { 1000 };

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
    key: Cow<'a, str>,
    /// It stands for the newer archived blobs of its tenant and class, which were not read.
    is_remainder: bool,
    retention: Retention,
    /// The latest revision of a job that refers to it.
    revision: u64,
    bytes: u64,
}

/// The strongest and latest reference in memory to each blob, by tenant and digest.
type Marks<'a> = BTreeMap<(&'a str, &'a str), (Retention, u64)>;

fn archived_mark(references: &ArchivedReferences) -> Option<(Retention, u64)> {
    let retention = match (references.results, references.logs) {
        (0, 0) => return None,
        (0, _) => Retention::Log,
        _ => Retention::Result,
    };
    Some((retention, references.revision))
}

impl State {
    /// Deletes the rows of unreferenced blobs, and archives those that archived work refers to.
    pub(in crate::state) fn maintain_files(&mut self) {
        let is_due = self.now.abs_diff(self.files.collected_at) >= COLLECTION_INTERVAL
            || self.files.released_references >= MAX_RELEASED_REFERENCES;
        if self.rows.blobs.is_empty() || !is_due {
            return;
        }
        self.files.collected_at = self.now;
        self.files.released_references = 0;
        let garbage = self
            .unpinned_blobs(None, &self.mark_blobs())
            .into_iter()
            .filter(|it| it.retention == Retention::Unreferenced);
        for key in Vec::from_iter(garbage.map(|it| it.key.into_owned())) {
            self.set_blob(key, None);
        }
        let rows = self.rows.blobs.iter();
        let unpinned = rows.filter(|(_, row)| row.may_be_archived(self.now));
        for key in Vec::from_iter(unpinned.map(|(key, _)| key.clone())) {
            self.archive_blob(&key);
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
        let mut candidates = self.eviction_order(tenant, bytes, stored / 4);
        let mut left: u64 = candidates.iter().map(|it| it.bytes).sum();
        if is_best_effort && size > stored / 4 {
            // One runaway log must not displace results.
            candidates.retain(|it| it.retention != Retention::Result);
        }
        let (mut victims, mut freed) = (Vec::new(), 0);
        for candidate in candidates {
            // Freeing a little more spreads the scan's cost over many uploads.
            let is_too_much =
                candidate.is_remainder || freed + candidate.bytes > bytes + stored / 32;
            if freed >= bytes && is_too_much {
                break;
            }
            if candidate.is_remainder {
                continue;
            }
            freed += candidate.bytes;
            victims.push(candidate.key.into_owned());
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
    fn eviction_order(
        &self,
        tenant: Option<&str>,
        bytes: u64,
        recent_log_bytes: u64,
    ) -> Vec<Candidate<'_>> {
        let marks = self.mark_blobs();
        let mut candidates = self.unpinned_blobs(tenant, &marks);
        let archives = self.rows.archives.iter();
        for (name, row) in archives.filter(|(name, _)| tenant.is_none_or(|it| it == *name)) {
            for (class, total) in [
                (Retention::Log, row.log_file_bytes),
                (Retention::Result, row.result_file_bytes),
            ] {
                if total > 0 {
                    candidates.extend(self.oldest_archived_blobs(
                        name,
                        class,
                        total as u64,
                        bytes,
                        &marks,
                    ));
                }
            }
        }
        candidates.sort_by_cached_key(|it| {
            (Reverse(self.files.bytes[split_key(&it.key).0]), it.revision)
        });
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

    /// Enough of a tenant's archived blobs of one class, which has `total` bytes, to free `bytes`.
    fn oldest_archived_blobs(
        &self,
        tenant: &str,
        class: Retention,
        total: u64,
        bytes: u64,
        marks: &Marks<'_>,
    ) -> Vec<Candidate<'static>> {
        let mut candidates = Vec::new();
        let mut unread = total;
        let mut needed = bytes;
        let mut spare = 0;
        self.scan_eviction_index(tenant, class == Retention::Result, |entry| {
            let is_remainder = spare == MAX_SPARE_CANDIDATES;
            let own = (class, entry.revision);
            // A job in memory may refer to it too.
            let mark = marks.get(&split_key(&entry.key)).copied();
            let mark = mark.filter(|_| !is_remainder);
            let (retention, revision) = mark.map_or(own, |mark| own.max(mark));
            spare += usize::from(needed == 0);
            if mark.is_none() {
                needed = needed.saturating_sub(entry.bytes);
            }
            if retention != Retention::Pinned {
                candidates.push(Candidate {
                    key: entry.key.into(),
                    is_remainder,
                    retention,
                    revision,
                    bytes: if is_remainder { unread } else { entry.bytes },
                });
            }
            unread -= entry.bytes;
            !is_remainder
        });
        candidates
    }

    /// Of the rows in memory.
    fn unpinned_blobs(&self, tenant: Option<&str>, marks: &Marks<'_>) -> Vec<Candidate<'_>> {
        let rows = self.rows.blobs.iter().filter(|(key, row)| {
            row.pinned_until <= self.now && tenant.is_none_or(|it| it == split_key(key).0)
        });
        rows.filter_map(|(key, row)| {
            let mark = marks.get(&split_key(key)).filter(|_| row.size.is_some());
            let (retention, revision) = mark
                .copied()
                .max(archived_mark(&row.archived))
                .unwrap_or((Retention::Unreferenced, 0));
            (retention != Retention::Pinned).then(|| Candidate {
                key: key.into(),
                is_remainder: false,
                retention,
                revision,
                bytes: row.charge(),
            })
        })
        .collect()
    }

    fn mark_blobs<'a>(&'a self) -> Marks<'a> {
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
            for (sha256, is_result) in job.blob_references() {
                let retention = if is_result {
                    retention(is_finished)
                } else {
                    Retention::Log
                };
                mark(&job.tenant, sha256, (retention, job.revision));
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
