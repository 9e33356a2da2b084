//! Reads committed records from any partition replica, leader or follower, for the HTTP record browser.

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
    pub fn committed_range(&self) -> Result<Range<Offset>, ErrorCode> {
        let log = self.log()?;
        let end = self.high_watermark().unwrap_or(self.committed_end);
        Ok(log.start_offset()..end.min(log.end_offset()).max(log.start_offset()))
    }

    /// Reads batches within the [committed range](Self::committed_range). Returns at least one batch.
    ///
    /// # Errors
    /// The data cannot be read.
    pub fn read_committed(&mut self, from: Offset, max_bytes: usize) -> Result<Bytes, ErrorCode> {
        let end = self.committed_range()?.end;
        let read = self.log()?.reader().read(from, end, max_bytes, true);
        self.check_storage(read)
    }
}
