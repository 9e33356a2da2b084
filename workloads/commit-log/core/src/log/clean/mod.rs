//! Log compaction (the log cleaner): keeps the latest value of each key, and tombstones for `delete.retention.ms`.
//!
//! Closed segments are rewritten off the event loop without their superseded records, and then swapped in. Small adjacent
//! segments are merged. An empty batch covers the offsets of removed batches, so the log stays contiguous for consumers,
//! followers and recovery.
//!
//! A replica that was offline while a tombstone expired would keep the deleted key. The log therefore records a tombstone
//! horizon, and a follower behind it truncates fully (see `partition::divergence`).

mod draft;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_kafka::{Batch, Pruned};
use quorate_store::{Disk, LogError};

use super::segment::{self, Segment};
use super::tail::{self, Summary};
use super::{Log, corrupt, failed, recover};
use crate::planted::planted;
use crate::{Millis, Offset};
use draft::Draft;

/// The temporary file of the segment being rewritten.
const FILE: &str = "clean";
/// Memory limit of the offset map. Later records wait for the next compaction.
const MOST_KEYS: usize = 64 << 20;
/// Estimated memory per offset map entry, excluding the key.
const PER_KEY: usize = 64;
/// The minimum dirty bytes that justify rolling the active segment, unless segments are smaller.
const LEAST: u64 = 1 << 20;
/// The largest decompressed batch whose records are inspected.
pub const MOST_UNPACKED: usize = 64 << 20;

/// The latest offset of each key.
type Latest = BTreeMap<Box<[u8]>, Offset>;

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
struct Part {
    base: Offset,
    end: Offset,
    bytes: u64,
}

/// A compaction in progress. Each step rewrites one group of segments without holding the log.
pub struct Clean {
    life: Arc<()>,
    disk: Disk,
    dir: PathBuf,
    /// Groups of segments to merge, oldest first.
    groups: VecDeque<Vec<Part>>,
    /// The first dirty offset, where the offset map starts.
    dirty: Offset,
    /// The offset map, and the offset where it ends.
    latest: Option<(Latest, Offset)>,
    now: Millis,
    /// The delete horizon for tombstones that are seen for the first time.
    horizon: Millis,
    written: Option<Written>,
}

/// The cleaned segment that replaces a group.
struct Written {
    segment: Segment,
    /// Its summary, which speeds up recovery.
    summary: Option<Summary>,
    /// The offset after the last tombstone that was removed.
    forgotten: Offset,
}

impl Log {
    /// The tombstone horizon: tombstones below this offset may have been removed.
    pub fn forgotten(&self) -> Offset {
        self.forgotten
    }

    /// Raises the tombstone horizon durably, after a compaction or to that of the leader being copied.
    ///
    /// # Errors
    /// An I/O error.
    pub fn forget(&mut self, below: Offset) -> Result<(), LogError> {
        if below > self.forgotten {
            self.forgotten = below;
            self.bounds(self.start, self.tail.segment.base)?;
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
    ) -> Result<Option<Clean>, LogError> {
        self.live()?;
        let is_young = |segment: &&Segment| {
            policy.min_lag > 0 && segment.index.newest > now.saturating_sub(policy.min_lag)
        };
        let young = self.segments().find(is_young).map(|segment| segment.base);
        let (mut clean, mut closed) = (0, 0);
        for part in self.parts() {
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
            closed + active >= LEAST.min(self.segment_bytes) && is_dirty(closed + active);
        let is_overdue =
            |segment: &Segment| self.starts_before(segment, now.saturating_sub(policy.max_lag));
        // The active segment is closed even while it is young, or steady traffic would keep its oldest record in it.
        if is_large && active > closed || is_overdue(&self.tail.segment)? {
            self.next_segment()?;
        } else if !is_large && !is_dirty(closed) {
            let mut parts = self.finished.iter().zip(self.parts());
            let first_dirty = parts.find(|(_, part)| part.end > self.cleaned);
            if !first_dirty.map_or(Ok(false), |(segment, _)| is_overdue(segment))? {
                return Ok(None);
            }
        }
        let limit = young.map_or(limit, |young| young.min(limit));
        let mut groups: VecDeque<Vec<Part>> = VecDeque::new();
        for part in self.parts().take_while(|part| part.end <= limit) {
            let fits = |group: &&mut Vec<Part>| {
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
        Ok(Some(Clean {
            life: Arc::clone(&self.life),
            disk: Disk::clone(&self.disk),
            dir: self.dir.clone(),
            groups,
            dirty: self.cleaned,
            latest: None,
            now,
            horizon: now.saturating_add(policy.delete_retention),
            written: None,
        }))
    }

    /// Swaps in the result of a compaction step. Returns the job if more steps remain.
    ///
    /// # Errors
    /// An I/O error, or corrupt data.
    pub fn end_clean(
        &mut self,
        mut clean: Clean,
        became: Result<(), LogError>,
    ) -> Result<Option<Clean>, LogError> {
        if !Arc::ptr_eq(&clean.life, &self.life) {
            return Ok(None);
        }
        self.live()?;
        let written = clean.written.take();
        if let Some(group) = clean.groups.pop_front() {
            let place = self
                .finished
                .iter()
                .position(|one| one.base == group[0].base);
            // Retention may have deleted the segment in the meantime.
            if let Some(place) = place {
                became?;
                if let Some(written) = written {
                    self.replace_parts(place, &group, written)?;
                }
            }
        }
        if clean.groups.is_empty() {
            self.cleaned = clean.latest.map_or(self.cleaned, |(_, until)| until);
            // If this write fails, the range is only compacted again.
            let _ = self.bounds(self.start, self.tail.segment.base);
            return Ok(None);
        }
        Ok(Some(clean))
    }

    fn parts(&self) -> impl Iterator<Item = Part> {
        let ends = self.segments().skip(1).map(|next| next.base);
        let parts = self.finished.iter().zip(ends);
        parts.map(|(segment, end)| Part {
            base: segment.base,
            end,
            bytes: segment.bytes,
        })
    }

    /// Installs the cleaned segment durably, then deletes the merged ones. Recovery recognizes leftovers by their offsets.
    fn replace_parts(
        &mut self,
        place: usize,
        group: &[Part],
        written: Written,
    ) -> Result<(), LogError> {
        self.forget(written.forgotten)?;
        let base = group[0].base;
        // The old segment's summary must not be applied to the new file.
        let forgotten = tail::forget(&*self.disk, &self.dir, base);
        let path = segment::path(&self.dir, base);
        let renamed = forgotten.and_then(|()| self.disk.rename(&self.dir.join(FILE), &path));
        let renamed = renamed.and_then(|()| self.disk.sync_dir(&self.dir));
        self.check(renamed)?;
        if let Some(summary) = written.summary {
            // A missing summary only slows down recovery.
            let _ = summary.write(&*self.disk, &self.dir, base);
        }
        let mut others = group[1..].iter();
        let removed = others.try_for_each(|part| recover::remove(&self.disk, &self.dir, part.base));
        self.check(removed)?;
        self.finished.drain(place..place + group.len());
        self.finished.insert(place, written.segment);
        Ok(())
    }
}

impl Clean {
    /// Rewrites the next group of segments.
    ///
    /// # Errors
    /// An I/O error, or corrupt data.
    pub fn run(&mut self) -> Result<(), LogError> {
        let (latest, until) = match self.latest.take() {
            Some(known) => known,
            None => self.learn()?,
        };
        // Segments beyond the offset map cannot be cleaned yet.
        self.groups.retain(|group| group[0].base < until);
        let written = self
            .groups
            .front()
            .map(|group| self.rewrite(group, &latest, until));
        self.latest = Some((latest, until));
        self.written = written.transpose()?.flatten();
        Ok(())
    }

    /// Builds the offset map. Returns it with the offset where it ends.
    fn learn(&self) -> Result<(Latest, Offset), LogError> {
        let (mut latest, mut until, mut bytes) = (Latest::new(), self.dirty, 0);
        for part in self.groups.iter().flatten() {
            if part.end <= self.dirty {
                continue;
            }
            let stopped = self.scan(part, &mut |batch| {
                if batch.head.last_offset() < self.dirty {
                    return ControlFlow::Continue(());
                }
                batch.each(MOST_UNPACKED, |record, _| {
                    let Some(key) = record.key else {
                        return;
                    };
                    if latest.insert(key.into(), record.offset).is_none() {
                        bytes += key.len() + PER_KEY;
                    }
                });
                until = batch.head.last_offset() + 1;
                match bytes < MOST_KEYS {
                    true => ControlFlow::Continue(()),
                    false => ControlFlow::Break(Ok(())),
                }
            })?;
            if stopped {
                break;
            }
        }
        Ok((latest, until))
    }

    /// Rewrites a group without its superseded records. Returns `None` for a single segment that would not change.
    fn rewrite(
        &self,
        group: &[Part],
        latest: &Latest,
        until: Offset,
    ) -> Result<Option<Written>, LogError> {
        let path = self.dir.join(FILE);
        let io = |source| failed(&path, source);
        self.disk.remove(&path).map_err(io)?;
        let mut draft = Draft::new(self.disk.create(&path).map_err(io)?);
        let last = group[group.len() - 1];
        let summary = Summary::read(&*self.disk, &self.dir, last.base, last.bytes);
        let remembered = summary.as_ref().map(Summary::remembered);
        let (mut forgotten, mut is_changed) = (0, group.len() > 1);
        for part in group {
            self.scan(part, &mut |batch| {
                let head = &batch.head;
                if head.last_offset() >= until {
                    return proceed(draft.put(head, batch.bytes));
                }
                let may_forget = head.delete_horizon().is_some_and(|due| due <= self.now);
                let pruned = batch.prune(MOST_UNPACKED, self.horizon, |record| {
                    let Some(key) = record.key else {
                        return true;
                    };
                    let newest = latest.get(key).copied().unwrap_or(0);
                    let is_latest = match planted!(CompactionDropsLatest) {
                        true => newest < record.offset || newest == 0,
                        false => newest <= record.offset,
                    };
                    let goes = record.value.is_none() && may_forget;
                    if is_latest && goes {
                        forgotten = record.offset + 1;
                    }
                    is_latest && !goes
                });
                is_changed |= matches!(pruned, Pruned::Part(_));
                proceed(match pruned {
                    Pruned::Whole => draft.put(head, batch.bytes),
                    Pruned::Part(bytes) => draft.put(head, &bytes),
                    Pruned::Nothing => draft.skip(head, remembered.as_ref()),
                })
            })?;
        }
        let (bytes, index) = draft.end().map_err(io)?;
        let before: u64 = group.iter().map(|part| part.bytes).sum();
        if !is_changed && bytes == before {
            return Ok(None);
        }
        let segment = Segment {
            base: group[0].base,
            bytes,
            index,
        };
        Ok(Some(Written {
            summary: summary.map(|summary| summary.of(&segment)),
            segment,
            forgotten,
        }))
    }

    /// Visits the batches of a segment. Returns whether `visit` stopped early.
    fn scan(
        &self,
        part: &Part,
        visit: &mut dyn FnMut(&Batch<'_>) -> ControlFlow<io::Result<()>>,
    ) -> Result<bool, LogError> {
        let path = segment::path(&self.dir, part.base);
        let io = |source| failed(&path, source);
        let file = self.disk.open(&path).map_err(io)?;
        let mut stopped = None;
        let scanned = segment::scan(&*file, 0..part.bytes, &mut |_, batch| match visit(batch) {
            ControlFlow::Continue(()) => ControlFlow::Continue(()),
            ControlFlow::Break(why) => {
                stopped = Some(why);
                ControlFlow::Break(String::new())
            }
        });
        match (scanned.map_err(io)?, stopped) {
            (_, Some(why)) => why.map(|()| true).map_err(io),
            ((at, Some(why)), None) => Err(corrupt(&path, at, why)),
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

/// Removes the temporary file of an interrupted compaction.
pub fn remove_unfinished(disk: &Disk, dir: &Path) -> io::Result<()> {
    disk.remove(&dir.join(FILE))
}
