//! Reads of a partition log for consumers. Unlike [`LogReader::read`], which replication uses, they cross segments and merge empty
//! batches.
//!
//! Compaction leaves empty batches in place of removed records. kafkajs, sarama and kafka-go advance only by the records they
//! receive, so a response must reach the next record. kafka-go also panics on consecutive empty batches, so each run is sent as
//! one batch. The response stays one contiguous range of offsets.

use bytes::Bytes;
use quorate_kafka::{Batch, BatchHeader};
use quorate_store::LogError;

use super::LogReader;
use super::index::INDEX_INTERVAL_BYTES;
use crate::Offset;

/// A fetch that has found records opens at most this many segments.
const MAX_SEGMENTS: usize = 16;

/// The result of [`LogReader::fetch`].
#[derive(Debug, Default)]
pub struct Fetched {
    /// Whole batches.
    pub batches: Bytes,
    /// Whether any of them has a record at or after the fetch offset.
    pub has_records: bool,
    /// Whether more could have been read: waiting would not make the response larger.
    pub is_truncated: bool,
    /// The offset after the last batch.
    pub end: Offset,
}

/// A response under construction.
struct Response {
    max_bytes: usize,
    at_least_one: bool,
    /// The first offset that is not covered yet.
    next: Offset,
    parts: Vec<Bytes>,
    bytes: usize,
    /// The pending run of batches without records.
    gap: Option<BatchHeader>,
    has_records: bool,
}

impl LogReader<'_> {
    /// Batches from offset `from` to below `limit`, up to `max_bytes`. With `at_least_one`, the first batch that has records is
    /// returned whatever its size.
    ///
    /// # Errors
    /// The disk failed, or the data is corrupt.
    pub fn fetch(
        &self,
        from: Offset,
        limit: Offset,
        max_bytes: usize,
        at_least_one: bool,
    ) -> Result<Fetched, LogError> {
        let mut response = Response {
            max_bytes,
            at_least_one,
            next: from,
            parts: Vec::new(),
            bytes: 0,
            gap: None,
            has_records: false,
        };
        for reads in 1.. {
            let mut size = max_bytes.saturating_sub(response.bytes);
            // A long run of empty batches must not be read in tiny steps.
            if response.gap.is_some() && !response.has_records {
                size = size.max(INDEX_INTERVAL_BYTES as usize);
            }
            let chunk = self.read(response.next, limit, size, response.needs_record())?;
            if chunk.is_empty() || !response.extend(&chunk) || response.next >= limit {
                break;
            }
            let at_segment_end = || self.segments().any(|one| one.base == response.next);
            if response.has_records && (reads >= MAX_SEGMENTS || !at_segment_end()) {
                break;
            }
        }
        response.close_gap();
        Ok(Fetched {
            end: response.next,
            has_records: response.has_records,
            is_truncated: response.next < limit,
            batches: match &response.parts[..] {
                [only] => only.clone(),
                parts => parts.concat().into(),
            },
        })
    }
}

impl Response {
    fn needs_record(&self) -> bool {
        self.at_least_one && !self.has_records
    }

    /// Adds verified batches. Returns false if one did not fit.
    fn extend(&mut self, chunk: &Bytes) -> bool {
        // Batches in `start..end` are passed on unchanged, without a copy.
        let (mut start, mut end) = (0, 0);
        while let Ok(header) = BatchHeader::read(&chunk[end..]) {
            let bytes = &chunk[end..end + header.length];
            if has_record_from(&Batch { header, bytes }, self.next) {
                if self.bytes + header.length > self.max_bytes && !self.needs_record() {
                    break;
                }
                self.close_gap();
                self.bytes += header.length;
                self.has_records = true;
            } else {
                self.push(chunk.slice(start..end));
                self.widen_gap(header);
                start = end + header.length;
            }
            end += header.length;
            self.next = header.last_offset() + 1;
        }
        self.push(chunk.slice(start..end));
        end == chunk.len()
    }

    fn widen_gap(&mut self, header: BatchHeader) {
        let last = header.last_offset();
        // The offset delta of a batch has 32 bits.
        let joins = |gap: &BatchHeader| last - gap.base_offset <= i32::MAX.into();
        let base = match self.gap.filter(joins) {
            Some(gap) => gap.base_offset,
            None => {
                self.close_gap();
                self.bytes += BatchHeader::BYTES;
                header.base_offset.max(self.next)
            }
        };
        self.gap = Some(header.at(base, header.leader_epoch).spanning_to(last));
    }

    fn close_gap(&mut self) {
        if let Some(gap) = self.gap.take() {
            self.push(gap.empty_batch().into());
        }
    }

    fn push(&mut self, part: Bytes) {
        if !part.is_empty() {
            self.parts.push(part);
        }
    }
}

/// Compaction keeps the offset range of a batch, so its last offsets may have no records. It never compresses what it rewrites.
fn has_record_from(batch: &Batch<'_>, from: Offset) -> bool {
    let header = &batch.header;
    if header.count == 0 {
        return false;
    }
    let is_complete = header.count > header.last_offset_delta || header.is_compressed();
    is_complete
        || from <= header.base_offset
        || batch.records().flatten().any(|one| one.offset >= from)
}

#[cfg(test)]
mod tests {
    use quorate_kafka::{NewRecord, ProducerStamp, build_batch};

    use super::*;

    #[test]
    fn empty_batches_merge_while_their_offsets_fit_into_one() {
        let batch = build_batch(&[NewRecord::default()], ProducerStamp::NONE);
        let header = BatchHeader::read(&batch).unwrap();
        let most = Offset::from(i32::MAX);
        for (last, batches) in [(most, 1), (most + 1, 2)] {
            let mut response = Response {
                max_bytes: usize::MAX,
                at_least_one: true,
                next: 0,
                parts: Vec::new(),
                bytes: 0,
                gap: None,
                has_records: false,
            };
            response.widen_gap(header.at(0, 0));
            response.widen_gap(header.at(1, 0).spanning_to(last));
            response.close_gap();
            let end = BatchHeader::read(response.parts.last().unwrap()).unwrap();
            assert_eq!((response.parts.len(), end.last_offset()), (batches, last));
        }
    }
}
