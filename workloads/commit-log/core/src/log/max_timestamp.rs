//! Finds the largest timestamp among a partition's readable records, for ListOffsets (KIP-734).
//!
//! The index gives only upper bounds: it also covers records that were deleted, compacted away or are not committed yet.

use std::ops::ControlFlow;

use quorate_kafka::Batch;
use quorate_store::{File, LogError};

use super::{Log, MAX_DECOMPRESSED_BYTES, corrupt, segment};
use crate::{Millis, Offset};

impl Log {
    /// The largest timestamp from the log start offset to below `limit`, or `None` if no such record has one.
    ///
    /// # Errors
    /// The disk failed, or the data is corrupt.
    pub fn max_timestamp(&self, limit: Offset) -> Result<Option<Millis>, LogError> {
        let mut max = -1;
        let mut segments: Vec<_> = self.segments().collect();
        segments.sort_by_key(|segment| std::cmp::Reverse(segment.index.max_timestamp));
        for segment in segments {
            // Index blocks from last to first, until nothing before `end` can be larger.
            let (mut end, mut bound) = (segment.bytes, segment.index.max_timestamp);
            for mark in segment.index.entries.iter().rev() {
                if bound <= max {
                    break;
                }
                let block = mark.position as u64..end;
                (end, bound) = (block.start, mark.max_timestamp_before);
                if mark.offset >= limit {
                    continue;
                }
                let scan = |file: &dyn File| {
                    segment::scan(file, block, &mut |_, batch| {
                        max = self.max_in(batch, limit, max);
                        ControlFlow::Continue(())
                    })
                };
                if let (at, Some(reason)) = self.reader().with_file(segment, scan)? {
                    return Err(corrupt(&segment::path(&self.dir, segment.base), at, reason));
                }
                if mark.offset <= self.start {
                    break;
                }
            }
        }
        Ok((max >= 0).then_some(max))
    }

    /// Raises `max` to the largest timestamp of the readable records in a batch.
    fn max_in(&self, batch: &Batch<'_>, limit: Offset, mut max: Millis) -> Millis {
        let header = &batch.header;
        if header.max_timestamp <= max
            || header.last_offset() < self.start
            || header.base_offset >= limit
        {
            return max;
        }
        let is_read = batch.for_each_record(MAX_DECOMPRESSED_BYTES, |record, _| {
            if (self.start..limit).contains(&record.offset) {
                max = max.max(record.timestamp.min(header.max_timestamp));
            }
        });
        if is_read { max } else { header.max_timestamp }
    }
}
