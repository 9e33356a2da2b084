//! Finds the records that a later record with the same key supersedes.
//!
//! The keys of the dirty range usually fit in an offset map. If they do not, one pass per full map
//! would rewrite the whole log each time, at a quadratic cost. The keys of the whole log are then
//! sorted on disk instead, and one pass removes every superseded record.

use std::collections::BTreeMap;
use std::io;
use std::ops::ControlFlow;

use quorate_kafka::AbortedFilter;
use quorate_store::LogError;

use super::external_sort::{Sorted, Sorter};
use super::{CleanJob, MAX_DECOMPRESSED_BYTES, proceed};
use crate::Offset;
use crate::log::{io_error, segment};
use crate::planted::planted;

/// Estimated memory per offset map entry, excluding the key.
const BYTES_PER_KEY: usize = 80;

/// The superseded records of a compaction.
pub enum Superseded {
    /// The latest offset of each key in the dirty range.
    OffsetMap(BTreeMap<Box<[u8]>, Offset>),
    /// The offsets of the superseded records, and those of them that are in the current batch.
    Offsets { later: Sorted, batch: Vec<Offset> },
}

impl Superseded {
    /// Moves on to the batch that ends with this offset.
    pub fn seek(&mut self, last: Offset) -> io::Result<()> {
        if let Self::Offsets { later, batch } = self {
            batch.clear();
            while let Some(offset) = later.peek_offset().filter(|offset| *offset <= last) {
                batch.push(offset);
                later.pop()?;
            }
        }
        Ok(())
    }

    /// Whether a record of the current batch is superseded.
    pub fn contains(&self, key: &[u8], offset: Offset) -> bool {
        match self {
            Self::OffsetMap(latest) => {
                let newest = latest.get(key).copied().unwrap_or(0);
                newest > offset || planted!(CompactionDropsLatest) && newest == offset && newest > 0
            }
            Self::Offsets { batch, .. } => batch.binary_search(&offset).is_ok(),
        }
    }
}

impl CleanJob {
    /// Returns the superseded records, and the offset below which the log can be cleaned.
    pub(super) fn find_superseded(&mut self) -> Result<(Superseded, Offset), LogError> {
        let last = self.groups.iter().flatten().next_back();
        let end = last.map_or(self.first_dirty, |part| part.end);
        let (map, until) = self.build_offset_map()?;
        if until >= end {
            return Ok((map, until));
        }
        drop(map);
        match self.sort_superseded() {
            Ok(later) => {
                let batch = Vec::new();
                Ok((Superseded::Offsets { later, batch }, end))
            }
            // A nearly full volume needs the compaction most, and a partial one needs no extra space.
            Err(error) => {
                self.sort_error = Some(error);
                self.build_offset_map()
            }
        }
    }

    /// Builds the offset map. Returns it with the offset where it ends.
    fn build_offset_map(&self) -> Result<(Superseded, Offset), LogError> {
        let mut latest = BTreeMap::new();
        let mut bytes = 0;
        let until = self.scan_keys(self.first_dirty, &self.dirty_aborted, |key, offset| {
            if latest.insert(key.into(), offset).is_none() {
                bytes += key.len() + BYTES_PER_KEY;
            }
            match bytes < self.max_offset_map_bytes {
                true => ControlFlow::Continue(()),
                false => ControlFlow::Break(Ok(())),
            }
        })?;
        Ok((Superseded::OffsetMap(latest), until))
    }

    /// Sorts all records by key, and then all but the last of each key by offset.
    fn sort_superseded(&self) -> Result<Sorted, LogError> {
        let path = self.dir.join(segment::SORT_FILE);
        let io = |source| io_error(&path, source);
        // The merge of the first sort fills the second.
        let sorter = || Sorter::new(&self.disk, &path, self.max_offset_map_bytes / 2);
        let mut by_key = sorter().map_err(io)?;
        let from = if planted!(SortSkipsCleanedRange) {
            self.first_dirty
        } else {
            0
        };
        self.scan_keys(from, &self.transactions.aborted, |key, offset| {
            proceed(by_key.push(key, offset))
        })?;
        let mut by_key = by_key.finish().map_err(io)?;
        let mut by_offset = sorter().map_err(io)?;
        let mut previous = None;
        while let Some(entry) = by_key.pop().map_err(io)? {
            if let Some((key, offset)) = previous
                && key == entry.0
            {
                by_offset.push(&[], offset).map_err(io)?;
            }
            previous = Some(entry);
        }
        by_offset.finish().map_err(io)
    }

    /// Visits the keys of committed records, from the batch that contains `from`. It stops after the
    /// batch in which `visit` breaks, and returns the offset after the last batch.
    fn scan_keys(
        &self,
        from: Offset,
        aborted: &AbortedFilter,
        mut visit: impl FnMut(&[u8], Offset) -> ControlFlow<io::Result<()>>,
    ) -> Result<Offset, LogError> {
        let mut aborted = aborted.clone();
        let mut until = from;
        for part in self.groups.iter().flatten().filter(|part| part.end > from) {
            let stopped = self.scan(part, &mut |batch| {
                let mut flow = ControlFlow::Continue(());
                if batch.header.last_offset() < from {
                    return flow;
                }
                if aborted.is_visible(batch) {
                    batch.for_each_record(MAX_DECOMPRESSED_BYTES, |record, _| {
                        if let Some(key) = record.key
                            && !matches!(flow, ControlFlow::Break(Err(_)))
                        {
                            flow = visit(key, record.offset);
                        }
                    });
                }
                until = batch.header.last_offset() + 1;
                flow
            })?;
            if stopped {
                break;
            }
        }
        Ok(until)
    }
}
