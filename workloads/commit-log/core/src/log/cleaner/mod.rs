//! Log compaction (the log cleaner): keeps the latest value of each key, and tombstones for `delete.retention.ms`.
//!
//! Closed segments are rewritten off the event loop without their superseded records, and then swapped in. Small adjacent
//! segments are merged. An empty batch covers the offsets of removed batches, so the log stays contiguous for consumers,
//! followers and recovery.
//!
//! A replica that was offline while a tombstone expired would keep the deleted key. The log therefore records a tombstone
//! horizon: the offset below which tombstones may have been removed. A follower behind it truncates fully (see
//! `partition::divergence`). Kafka's delete horizon is different: it is the time at which a batch's tombstones expire.

mod external_sort;
mod segment_writer;
mod superseded;
#[cfg(test)]
mod tests;
mod transactions;

use std::collections::VecDeque;
use std::io;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Arc;

use quorate_kafka::{AbortedFilter, Batch, Filtered};
use quorate_store::{Disk, LogError};

use super::roll::Seal;
use super::segment::{self, Segment};
use super::tail::{self, Summary};
use super::{Log, corrupt, io_error, recover};
use crate::tuning::Tuning;
use crate::{Millis, Offset};
use segment_writer::SegmentWriter;
use superseded::Superseded;
use transactions::CleanedTransactions;

/// The minimum dirty bytes that justify rolling the active segment, unless segments are smaller.
const MIN_DIRTY_BYTES: u64 = 1 << 20;
/// The largest decompressed batch whose records are inspected.
pub const MAX_DECOMPRESSED_BYTES: usize = 64 << 20;

/// The compaction policy of a topic.
#[derive(Clone, Copy, Debug)]
pub struct Compaction {
    /// `delete.retention.ms`: how long a tombstone stays readable.
    pub delete_retention: Millis,
    /// `min.compaction.lag.ms`: a segment with a younger record is left alone.
    pub min_lag: Millis,
    /// `max.compaction.lag.ms`: an older uncompacted record starts a compaction whatever the ratio.
    pub max_lag: Millis,
    /// `min.cleanable.dirty.ratio`: the share of uncompacted bytes that starts a compaction.
    pub min_dirty_ratio: f64,
}

impl Compaction {
    /// Kafka's defaults, with this tombstone retention.
    pub const fn new(delete_retention: Millis) -> Self {
        Self {
            delete_retention,
            min_lag: 0,
            max_lag: Millis::MAX,
            min_dirty_ratio: 0.5,
        }
    }
}

/// A segment to clean.
#[derive(Clone, Copy, Debug)]
struct SegmentRange {
    base: Offset,
    end: Offset,
    bytes: u64,
}

/// A compaction in progress. Each step rewrites one group of segments without holding the log.
pub struct CleanJob {
    /// The segments must be sealed before they are rewritten.
    seals: Vec<Seal>,
    generation: Arc<()>,
    disk: Disk,
    dir: PathBuf,
    /// Groups of segments to merge, oldest first.
    groups: VecDeque<Vec<SegmentRange>>,
    /// The first dirty offset, where the offset map starts.
    first_dirty: Offset,
    /// The aborted transactions from there on.
    dirty_aborted: AbortedFilter,
    /// Set from the first step until the last.
    superseded: Option<Superseded>,
    /// The job cleans below this offset. It is known after the first step.
    until: Offset,
    /// Why the keys could not be sorted on disk. The job then cleans as far as the offset map reaches.
    pub(crate) sort_error: Option<LogError>,
    now: Millis,
    /// The time at which tombstones expire that are seen for the first time.
    delete_horizon: Millis,
    /// Whether expired tombstones and markers wait for a later compaction.
    pub(crate) keeps_tombstones: bool,
    pub(crate) max_offset_map_bytes: usize,
    written: Option<CleanedSegment>,
    transactions: CleanedTransactions,
    /// The log's tombstone horizon when the job began.
    tombstone_horizon: Offset,
}

/// The cleaned segment that replaces a group.
struct CleanedSegment {
    segment: Segment,
    /// A snapshot of the index, leader epochs and producer state at the segment's end. It saves recovery a scan.
    summary: Option<Summary>,
    /// The offset after the last tombstone that was removed.
    tombstone_horizon: Offset,
}

impl Log {
    /// The tombstone horizon: tombstones below this offset may have been removed.
    pub fn tombstone_horizon(&self) -> Offset {
        self.tombstone_horizon
    }

    /// Raises the tombstone horizon durably, after a compaction or to that of the leader being copied.
    ///
    /// # Errors
    /// An I/O error.
    pub fn raise_tombstone_horizon(&mut self, below: Offset) -> Result<(), LogError> {
        if below > self.tombstone_horizon {
            self.tombstone_horizon = below;
            self.write_bounds(self.start, self.tail.segment.base)?;
        }
        Ok(())
    }

    /// Starts a compaction of the segments below `limit`, if `policy` says that one is due.
    ///
    /// # Errors
    /// An I/O error.
    pub fn begin_clean(
        &mut self,
        limit: Offset,
        policy: Compaction,
        now: Millis,
    ) -> Result<Option<CleanJob>, LogError> {
        self.ensure_usable()?;
        let is_young = |segment: &&Segment| {
            policy.min_lag > 0 && segment.index.max_timestamp > now.saturating_sub(policy.min_lag)
        };
        let young = self.segments().find(is_young).map(|segment| segment.base);
        let (mut clean, mut closed) = (0, 0);
        for part in self.closed_ranges() {
            if part.end <= self.cleaned {
                clean += part.bytes;
            } else if young.is_none_or(|young| part.end <= young) {
                closed += part.bytes;
            }
        }
        let active = young.map_or(self.tail.segment.bytes, |_| 0);
        let is_dirty = |bytes: u64| {
            bytes > 0 && bytes as f64 >= policy.min_dirty_ratio * (clean + bytes) as f64
        };
        let is_large =
            closed + active >= MIN_DIRTY_BYTES.min(self.segment_bytes) && is_dirty(closed + active);
        let is_overdue =
            |segment: &Segment| self.starts_before(segment, now.saturating_sub(policy.max_lag));
        // The active segment is closed even while it is young, or steady traffic would keep its oldest record in it.
        if is_large && active > closed || is_overdue(&self.tail.segment)? {
            self.roll()?;
        } else if !is_large && !is_dirty(closed) {
            let mut parts = self.closed.iter().zip(self.closed_ranges());
            let first_dirty = parts.find(|(_, part)| part.end > self.cleaned);
            if !first_dirty.map_or(Ok(false), |(segment, _)| is_overdue(segment))? {
                return Ok(None);
            }
        }
        let limit = young.map_or(limit, |young| young.min(limit));
        let mut groups: VecDeque<Vec<SegmentRange>> = VecDeque::new();
        for part in self.closed_ranges().take_while(|part| part.end <= limit) {
            let fits = |group: &&mut Vec<SegmentRange>| {
                let bytes: u64 = group.iter().map(|part| part.bytes).sum();
                bytes + part.bytes <= self.segment_bytes
            };
            match groups.back_mut().filter(fits) {
                Some(group) => group.push(part),
                None => groups.push_back(vec![part]),
            }
        }
        let last = groups.back().and_then(|group| group.last());
        if last.is_none_or(|last| last.end <= self.cleaned) {
            return Ok(None);
        }
        Ok(Some(CleanJob {
            seals: self.seals.0.clone(),
            generation: Arc::clone(&self.generation),
            disk: Disk::clone(&self.disk),
            dir: self.dir.clone(),
            groups,
            first_dirty: self.cleaned,
            dirty_aborted: AbortedFilter::new(self.aborted(self.cleaned, limit)),
            superseded: None,
            until: self.cleaned,
            sort_error: None,
            now,
            delete_horizon: now.saturating_add(policy.delete_retention),
            keeps_tombstones: false,
            max_offset_map_bytes: Tuning::default().max_offset_map_bytes,
            written: None,
            transactions: CleanedTransactions::new(self, limit),
            tombstone_horizon: self.tombstone_horizon,
        }))
    }

    /// Swaps in the result of a compaction step. Returns the job if more steps remain.
    ///
    /// # Errors
    /// An I/O error, or corrupt data.
    pub fn end_clean(
        &mut self,
        mut clean: CleanJob,
        result: Result<(), LogError>,
    ) -> Result<Option<CleanJob>, LogError> {
        if !Arc::ptr_eq(&clean.generation, &self.generation) {
            return Ok(None);
        }
        self.ensure_usable()?;
        let written = clean.written.take();
        if let Some(group) = clean.groups.pop_front() {
            let segment_index = self.closed.iter().position(|one| one.base == group[0].base);
            // Retention may have deleted the segment in the meantime.
            if let Some(segment_index) = segment_index {
                result?;
                if let Some(written) = written {
                    self.replace_segments(segment_index, &group, written)?;
                }
            }
        }
        if clean.groups.is_empty() {
            self.cleaned = clean.until;
            // If this write fails, the range is only compacted again.
            let _ = self.write_bounds(self.start, self.tail.segment.base);
            return Ok(None);
        }
        Ok(Some(clean))
    }

    fn closed_ranges(&self) -> impl Iterator<Item = SegmentRange> {
        let ends = self.segments().skip(1).map(|next| next.base);
        let parts = self.closed.iter().zip(ends);
        parts.map(|(segment, end)| SegmentRange {
            base: segment.base,
            end,
            bytes: segment.bytes,
        })
    }

    /// Installs the cleaned segment durably, then deletes the merged ones. Recovery recognizes leftovers by their offsets.
    fn replace_segments(
        &mut self,
        segment_index: usize,
        group: &[SegmentRange],
        written: CleanedSegment,
    ) -> Result<(), LogError> {
        self.raise_tombstone_horizon(written.tombstone_horizon)?;
        self.layout = Arc::default();
        let base = group[0].base;
        // The old segment's summary file must not be applied to the new file.
        let summary_removed = tail::remove_summary(&*self.disk, &self.dir, base);
        let path = segment::path(&self.dir, base);
        let renamed = summary_removed.and_then(|()| {
            self.disk
                .rename(&self.dir.join(segment::CLEANED_FILE), &path)
        });
        let renamed = renamed.and_then(|()| self.disk.sync_dir(&self.dir));
        self.poison_on_error(renamed)?;
        if let Some(summary) = written.summary {
            // A missing summary file only slows down recovery.
            let _ = summary.write(&*self.disk, &self.dir, base);
        }
        let mut others = group[1..].iter();
        let removed = others.try_for_each(|part| recover::remove(&self.disk, &self.dir, part.base));
        self.poison_on_error(removed)?;
        self.closed
            .drain(segment_index..segment_index + group.len());
        self.closed.insert(segment_index, Arc::new(written.segment));
        Ok(())
    }
}

impl CleanJob {
    /// Rewrites the next group of segments.
    ///
    /// # Errors
    /// An I/O error, or corrupt data.
    pub fn run(&mut self) -> Result<(), LogError> {
        self.seals.iter().try_for_each(Seal::run)?;
        let (mut superseded, until) = match self.superseded.take() {
            Some(known) => (known, self.until),
            None => self.find_superseded()?,
        };
        self.until = until;
        // Segments beyond the offset map cannot be cleaned yet.
        self.groups.retain(|group| group[0].base < until);
        let mut transactions = std::mem::take(&mut self.transactions);
        let written = self
            .groups
            .front()
            .map(|group| self.rewrite(group, &mut superseded, until, &mut transactions));
        self.transactions = transactions;
        // Freeing a large map takes too long for the event loop, which drops the job.
        self.superseded = (self.groups.len() > 1).then_some(superseded);
        self.written = written.transpose()?.flatten();
        Ok(())
    }

    /// Rewrites a group without its superseded records. Returns `None` for a single segment that would not change.
    fn rewrite(
        &self,
        group: &[SegmentRange],
        superseded: &mut Superseded,
        until: Offset,
        transactions: &mut CleanedTransactions,
    ) -> Result<Option<CleanedSegment>, LogError> {
        let path = self.dir.join(segment::CLEANED_FILE);
        let io = |source| io_error(&path, source);
        self.disk.remove(&path).map_err(io)?;
        let mut writer = SegmentWriter::new(self.disk.create(&path).map_err(io)?);
        let last = group[group.len() - 1];
        let summary = Summary::read(&*self.disk, &self.dir, last.base, last.bytes);
        let producer_batch_offsets = summary.as_ref().map(Summary::producer_batch_offsets);
        let (mut tombstone_horizon, mut is_changed) = (0, group.len() > 1);
        for part in group {
            self.scan(part, &mut |batch| {
                let header = &batch.header;
                if header.last_offset() >= until {
                    return proceed(writer.put(header, batch.bytes));
                }
                // The error is not the log's, and must not take it offline.
                proceed(
                    superseded
                        .seek(header.last_offset())
                        .map_err(io::Error::other),
                )?;
                let is_past_horizon = !self.keeps_tombstones
                    && header.delete_horizon().is_some_and(|due| due <= self.now);
                let is_visible = transactions.aborted.is_visible(batch);
                let pruned = if header.is_control() {
                    transactions.filter_marker(batch, is_past_horizon, self.delete_horizon)
                } else if !is_visible {
                    Filtered::Empty
                } else {
                    batch.filter_records(MAX_DECOMPRESSED_BYTES, self.delete_horizon, |record| {
                        let Some(key) = record.key else {
                            return true;
                        };
                        let is_latest = !superseded.contains(key, record.offset);
                        let is_expired_tombstone = record.value.is_none() && is_past_horizon;
                        if is_latest && is_expired_tombstone {
                            tombstone_horizon = tombstone_horizon.max(record.offset + 1);
                        }
                        is_latest && !is_expired_tombstone
                    })
                };
                if header.is_control() && pruned == Filtered::Empty {
                    // A follower that missed the marker would keep the transaction open, even if it knows the old horizon.
                    let raised = (header.base_offset.max(self.tombstone_horizon) + 1).min(until);
                    tombstone_horizon = tombstone_horizon.max(raised);
                } else if is_visible && header.is_transactional() && pruned != Filtered::Empty {
                    transactions.retained.insert(header.producer_id);
                }
                is_changed |= matches!(pruned, Filtered::Rewritten(_));
                proceed(match pruned {
                    Filtered::Unchanged => writer.put(header, batch.bytes),
                    Filtered::Rewritten(bytes) => writer.put(header, &bytes),
                    Filtered::Empty => writer.skip(header, producer_batch_offsets.as_ref()),
                })
            })?;
        }
        // Recovery may continue from this summary, and must then find the markers of its open transactions.
        transactions
            .retained
            .extend(summary.iter().flat_map(|one| one.transactions.open.keys()));
        let aborted = transactions.take_index(last.end);
        let (bytes, index) = writer.finish().map_err(io)?;
        let before: u64 = group.iter().map(|part| part.bytes).sum();
        if !is_changed && bytes == before {
            return Ok(None);
        }
        let segment = Segment {
            bytes,
            index,
            aborted,
            ..Segment::new(group[0].base)
        };
        Ok(Some(CleanedSegment {
            summary: summary.map(|summary| summary.for_segment(&segment)),
            segment,
            tombstone_horizon,
        }))
    }

    /// Visits the batches of a segment. Returns whether `visit` stopped early.
    fn scan(
        &self,
        part: &SegmentRange,
        visit: &mut dyn FnMut(&Batch<'_>) -> ControlFlow<io::Result<()>>,
    ) -> Result<bool, LogError> {
        let path = segment::path(&self.dir, part.base);
        let io = |source| io_error(&path, source);
        let file = self.disk.open(&path).map_err(io)?;
        let mut stopped = None;
        let scanned = segment::scan(&*file, 0..part.bytes, &mut |_, batch| match visit(batch) {
            ControlFlow::Continue(()) => ControlFlow::Continue(()),
            ControlFlow::Break(reason) => {
                stopped = Some(reason);
                ControlFlow::Break(String::new())
            }
        });
        match (scanned.map_err(io)?, stopped) {
            (_, Some(reason)) => reason.map(|()| true).map_err(io),
            ((at, Some(reason)), None) => Err(corrupt(&path, at, reason)),
            ((_, None), None) => Ok(false),
        }
    }
}

fn proceed(written: io::Result<()>) -> ControlFlow<io::Result<()>> {
    match written {
        Ok(()) => ControlFlow::Continue(()),
        refused => ControlFlow::Break(refused),
    }
}
