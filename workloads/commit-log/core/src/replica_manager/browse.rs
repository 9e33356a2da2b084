//! Read-only access to a broker's records, for the HTTP API. Any replica serves the records that it knows to be committed.

use std::ops::Range;

use bytes::Bytes;
use quorate_kafka::apis::FetchedPartition;
use quorate_kafka::{AbortedFilter, Batch, ErrorCode, Record};

use super::ReplicaManager;
use crate::Offset;
use crate::partition::Partition;

/// A page of batches from a partition.
#[derive(Debug)]
pub struct RecordPage {
    /// The partition's offsets up to the last stable offset.
    pub committed: Range<Offset>,
    from: Offset,
    batches: Vec<Bytes>,
    aborted: AbortedFilter,
}

/// The result of iterating over a page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PageEnd {
    /// The offset to continue from.
    pub next: Offset,
    /// The number of records skipped because they cannot be decompressed.
    pub unreadable: usize,
}

impl RecordPage {
    /// A batch that decompresses to more than this is not shown.
    pub const MAX_DECOMPRESSED_BYTES: usize = 16 << 20;

    /// Its batches as they are stored.
    pub fn batches(&self) -> &[Bytes] {
        &self.batches
    }

    /// The response to a `read_committed` fetch from this offset.
    pub fn fetched(from: Offset, fetched: FetchedPartition) -> Self {
        Self {
            committed: fetched.log_start..fetched.last_stable,
            from,
            batches: Vec::from_iter(fetched.records),
            aborted: AbortedFilter::new(fetched.aborted.unwrap_or_default()),
        }
    }

    /// Visits the records, except aborted ones, until `takes` returns false.
    pub fn records(&self, mut takes: impl FnMut(&Record<'_>) -> bool) -> PageEnd {
        self.encoded_records(|record, _| takes(record))
    }

    /// Like [`Self::records`], with each record's encoding, which holds its headers.
    pub fn encoded_records(&self, mut takes: impl FnMut(&Record<'_>, &[u8]) -> bool) -> PageEnd {
        let mut page_end = PageEnd {
            next: self.from,
            unreadable: 0,
        };
        let mut aborted = self.aborted.clone();
        for batch in self.batches.iter().flat_map(|batches| Batch::all(batches)) {
            if batch.header.base_offset >= self.committed.end {
                break;
            }
            let mut left = None;
            let is_read = !aborted.is_visible(&batch)
                || batch.for_each_record(Self::MAX_DECOMPRESSED_BYTES, |record, encoded| {
                    let is_wanted = left.is_none() && record.offset >= self.from;
                    if is_wanted && !takes(record, encoded) {
                        left = Some(record.offset);
                    }
                });
            if let Some(left) = left {
                page_end.next = left;
                return page_end;
            }
            if !is_read {
                page_end.unreadable += batch.header.count as usize;
            }
            page_end.next = batch.header.last_offset() + 1;
        }
        page_end
    }
}

impl ReplicaManager {
    /// The committed offset range of a local replica.
    pub fn committed_range(&self, topic: &str, index: i32) -> Option<Range<Offset>> {
        self.replica(topic, index)?.committed_range().ok()
    }

    /// Reads batches that cover `offsets` offsets, up to about `bytes`. Starts at `from`, or else reads the last records.
    pub fn browse(
        &mut self,
        topic: &str,
        index: i32,
        from: Option<Offset>,
        offsets: Offset,
        bytes: usize,
    ) -> Result<RecordPage, ErrorCode> {
        let (_, partition) = self.partition(topic, index)?;
        let there = partition.committed_range()?;
        let there = there.start..partition.log()?.last_stable(there.end);
        let from = from.unwrap_or(there.end.saturating_sub(offsets));
        let from = from.clamp(there.start, there.end);
        let end = from.saturating_add(offsets).min(there.end);
        let (batches, end) = read(partition, from..end, bytes)?;
        Ok(RecordPage {
            aborted: AbortedFilter::new(partition.log()?.aborted(from, end)),
            committed: there,
            from,
            batches,
        })
    }
}

/// Reads batches that cover these offsets, and possibly more. Also returns the offset after them.
fn read(
    partition: &mut Partition,
    mut offsets: Range<Offset>,
    mut bytes: usize,
) -> Result<(Vec<Bytes>, Offset), ErrorCode> {
    let mut batches = Vec::new();
    while !offsets.is_empty() && bytes > 0 {
        let read = partition.read_committed(offsets.start, bytes)?;
        let Some(last) = Batch::all(&read).last() else {
            break;
        };
        offsets.start = last.header.last_offset() + 1;
        bytes = bytes.saturating_sub(read.len());
        batches.push(read);
    }
    Ok((batches, offsets.start))
}
