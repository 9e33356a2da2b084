//! Scrubbing: verifies the checksums of a partition log in chunks, off the event loop, to find corruption while other replicas
//! still have the data.
//!
//! Retention and compaction may replace segments during a scrub, so a failure is only a suspicion. The log confirms it with an
//! ordinary read.

use std::ops::{ControlFlow, Range};
use std::path::PathBuf;

use quorate_kafka::Batch;
use quorate_store::{Disk, LogError};

use super::epochs::LeaderEpochCache;
use super::{Log, segment};
use crate::planted::planted;
use crate::{Millis, Offset};

/// Bytes per scrub step, rounded up to a whole batch.
const CHUNK_BYTES: u64 = 8 << 20;

/// A job that verifies a range of batches.
pub struct Scrub {
    disk: Disk,
    path: PathBuf,
    range: Range<u64>,
    epochs: LeaderEpochCache,
    /// The requested offset. The range starts at the index entry before it.
    from: Offset,
    /// Batches before this offset are verified.
    next: Offset,
    bytes: u64,
    is_suspicious: bool,
}

impl Scrub {
    /// Reads and verifies the range. Blocks.
    pub fn run(&mut self) {
        let (begin, max) = (self.range.start, self.range.start + CHUNK_BYTES);
        let mut is_enough = false;
        let scanned = self.disk.open(&self.path).and_then(|file| {
            segment::scan(&*file, self.range.clone(), &mut |at, batch| {
                let header = &batch.header;
                let epoch = self.epochs.at(self.next).unwrap_or(header.leader_epoch);
                is_enough = at >= max;
                if is_enough || (header.base_offset, header.leader_epoch) != (self.next, epoch) {
                    return ControlFlow::Break(String::new());
                }
                self.next = header.last_offset() + 1;
                ControlFlow::Continue(())
            })
        });
        let (at, stopped) = scanned.unwrap_or_else(|error| (begin, Some(error.to_string())));
        self.bytes = at - begin;
        self.is_suspicious = stopped.is_some() && !is_enough;
    }

    /// The bytes verified.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }
}

impl Log {
    /// Starts a scrub step at an offset. Returns `None` at the log end.
    pub fn begin_scrub(&self, from: Offset) -> Option<Scrub> {
        let from = from.max(self.start);
        let before = self.segments().filter(|segment| segment.base <= from);
        let segment = before.last().filter(|_| from < self.tail.end)?;
        let mark = segment.index.before(from)?;
        Some(Scrub {
            disk: Disk::clone(&self.disk),
            path: segment::path(&self.dir, segment.base),
            range: mark.position as u64..segment.bytes,
            epochs: self.tail.epochs.clone(),
            from,
            next: mark.offset,
            bytes: 0,
            is_suspicious: false,
        })
    }

    /// Applies the result of a scrub step and returns the next offset to verify.
    ///
    /// # Errors
    /// An I/O error, or corrupt data.
    pub fn end_scrub(&mut self, scrub: &Scrub, now: Millis) -> Result<Offset, LogError> {
        if !scrub.is_suspicious {
            return Ok(scrub.next);
        }
        // Damage in a deleted batch stops every scan from its index entry. The reads must still advance.
        let next = scrub.next.max(scrub.from).max(self.start);
        let read = self.reader().read(next, self.tail.end, 0, true);
        if planted!(CorruptionIsTruncated) && read.is_err() {
            self.truncate_to(next, now)?;
            return Ok(self.tail.end);
        }
        let read = read?;
        let batch = Batch::parse(&read);
        Ok(batch.map_or(self.tail.end, |batch| batch.header.last_offset() + 1))
    }
}
