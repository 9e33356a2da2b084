//! What is old goes, a segment at a time.

use quorate_store::LogError;

use super::segment::Segment;
use super::{Log, failed, recover};
use crate::{Millis, Offset};

/// What of a log is kept.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    /// What is not older; none: all.
    pub age: Option<Millis>,
    /// So many bytes at least; none: all.
    pub bytes: Option<u64>,
}

impl Log {
    /// Closes the active segment if its first batch is older than `time`. Returns whether it did.
    ///
    /// # Errors
    /// The disk failed.
    pub fn roll_if_older(&mut self, time: Millis) -> Result<bool, LogError> {
        self.live()?;
        let is_old = self.starts_before(&self.tail.segment, time)?;
        if is_old {
            self.next_segment()?;
        }
        Ok(is_old)
    }

    /// Whether the first batch of a segment is older than `time`.
    pub(super) fn starts_before(&self, segment: &Segment, time: Millis) -> Result<bool, LogError> {
        Ok(time > 0 && segment.bytes > 0 && self.first_head(segment)?.newest_timestamp < time)
    }

    /// Removes the segments that need not be kept, as far as all their records are below `limit`.
    ///
    /// # Errors
    /// The disk refused.
    pub fn retain(&mut self, keep: Retention, limit: Offset, now: Millis) -> Result<(), LogError> {
        self.live()?;
        self.tail.producers.expire(now);
        let is_old = |segment: &Segment| {
            let newest = segment.index.newest;
            keep.age.is_some_and(|age| newest < now.saturating_sub(age))
        };
        // A segment that fills slowly, or not at all, must not keep its first records for ever.
        if let Some(age) = keep.age
            && self.tail.segment.bytes > 0
            && self.first_head(&self.tail.segment)?.newest_timestamp < now.saturating_sub(age)
        {
            self.next_segment()?;
        }
        let (mut bytes, mut start) = (self.bytes(), self.start);
        for (segment, next) in self.finished.iter().zip(self.segments().skip(1)) {
            let is_too_much = keep
                .bytes
                .is_some_and(|least| bytes - segment.bytes >= least);
            if next.base > limit || !(is_too_much || is_old(segment)) {
                break;
            }
            bytes -= segment.bytes;
            start = next.base;
        }
        self.start_at(start)
    }

    /// Lets the log begin at an offset; the segments before it go.
    ///
    /// # Errors
    /// The disk refused.
    pub fn start_at(&mut self, start: Offset) -> Result<(), LogError> {
        if start <= self.start {
            return Ok(());
        }
        // First said, then done: a crash in between leaves files that the next start removes.
        self.bounds(start, self.tail.segment.base)?;
        self.start = start;
        self.tail.epochs.cut(start);
        while self
            .segments()
            .nth(1)
            .is_some_and(|next| next.base <= start)
        {
            if let Some(old) = self.finished.pop_front() {
                let removed = recover::remove(&self.disk, &self.dir, old.base);
                removed.map_err(|source| failed(&self.dir, source))?;
            }
        }
        Ok(())
    }
}
