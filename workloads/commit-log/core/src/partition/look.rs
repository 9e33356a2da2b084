//! Reads from any replica, leader or follower, for the HTTP record browser.

use std::ops::Range;

use bytes::Bytes;
use quorate_kafka::ErrorCode;

use super::Partition;
use crate::Offset;

impl Partition {
    /// The range of local offsets known to be committed. A follower learns the high watermark later than its leader.
    ///
    /// # Errors
    /// The log is offline.
    pub fn seen(&self) -> Result<Range<Offset>, ErrorCode> {
        let log = self.log()?;
        let end = self.high_watermark().unwrap_or(self.settled);
        Ok(log.start()..end.min(log.end()).max(log.start()))
    }

    /// [`Log::read`](crate::log::Log::read) within the [committed range](Self::committed_range). Returns at least one batch.
    ///
    /// # Errors
    /// The data cannot be read.
    pub fn look(&mut self, from: Offset, most: usize) -> Result<Bytes, ErrorCode> {
        let end = self.seen()?.end;
        let read = self.log()?.read(from, end, most, true);
        self.judged(read)
    }
}
