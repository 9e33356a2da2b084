//! Partition log reads and timestamp lookups. A read returns whole, contiguous batches from one segment. Continuing with the next
//! segment when a batch does not fit would skip records, a bug that other log stores have had.

use std::ops::ControlFlow;

use bytes::Bytes;
use quorate_kafka::{Batch, BatchError, BatchHeader};
use quorate_store::{File, LogError};

use super::index::INDEX_INTERVAL_BYTES;
use super::segment::{self, Segment};
use super::{Log, LogReader, MAX_DECOMPRESSED_BYTES, corrupt};
use crate::planted::planted;
use crate::{Millis, Offset};

/// A smaller read would lose too much of its size by ending at an index entry.
const MIN_ALIGNED_BYTES: u64 = 4 * INDEX_INTERVAL_BYTES;

/// The result of a timestamp lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimestampAndOffset {
    pub offset: Offset,
    pub timestamp: Millis,
}

impl LogReader<'_> {
    /// Reads whole batches below `limit`, starting with the one that contains `from`, up to the size limit. With `at_least_one`
    /// the first batch may exceed it.
    ///
    /// # Errors
    /// An I/O error, or corrupt data.
    pub fn read(
        &self,
        from: Offset,
        limit: Offset,
        max_bytes: usize,
        at_least_one: bool,
    ) -> Result<Bytes, LogError> {
        if max_bytes < BatchHeader::BYTES && !at_least_one {
            return Ok(Bytes::new());
        }
        let segment = self.segments().rfind(|segment| segment.base <= from);
        let Some((segment, mark)) = segment
            .filter(|_| from < limit)
            .and_then(|segment| Some((segment, segment.index.before(from)?)))
        else {
            return Ok(Bytes::new());
        };
        let path = segment::path(self.dir, segment.base);
        let (mut position, mut expected) = (mark.position as u64, mark.offset);
        let room = read_length(segment, position, max_bytes);
        let mut bytes = self.bytes_at(segment, position, room)?;
        let mut begin = 0;
        // Walk the headers to the batch that contains the offset. Consecutive offsets validate them.
        loop {
            let at = position + begin as u64;
            let rest = bytes.get(begin..).unwrap_or_default();
            let header =
                BatchHeader::read(rest).map_err(|bad| corrupt(&path, at, bad.to_string()))?;
            self.validate_header(&header, expected)
                .map_err(|reason| corrupt(&path, at, reason))?;
            if header.last_offset() >= from {
                if at_least_one && header.length > rest.len() {
                    bytes = self.bytes_at(segment, at, header.length)?;
                    (position, begin) = (at, 0);
                }
                break;
            }
            expected = header.last_offset() + 1;
            begin += header.length;
        }
        let mut end = begin;
        loop {
            let at = position + end as u64;
            let batch = match Batch::parse(&bytes[end..]) {
                Ok(batch) => batch,
                // The batch extends past the buffer. If it extended past the segment, it would be corrupt.
                Err(BatchError::Truncated { needs })
                    if at == segment.bytes || at + needs as u64 <= segment.bytes =>
                {
                    break;
                }
                Err(bad) => return Err(corrupt(&path, at, bad.to_string())),
            };
            self.validate_header(&batch.header, expected)
                .map_err(|reason| corrupt(&path, at, reason))?;
            let fits = end + batch.bytes.len() - begin <= max_bytes || at_least_one && end == begin;
            if batch.header.last_offset() >= limit || !fits {
                break;
            }
            expected = batch.header.last_offset() + 1;
            end += batch.bytes.len();
        }
        if planted!(SkipsAtSegmentEnd)
            && let Some(next) = self.segments().find(|next| next.base > expected)
        {
            let more = self.read(next.base, limit, 0, true)?;
            return Ok([&bytes[begin..end], &more[..]].concat().into());
        }
        // A slice keeps the whole buffer alive until it is sent, so a small result is copied.
        Ok(match 2 * (end - begin) < bytes.len() {
            true => Bytes::copy_from_slice(&bytes[begin..end]),
            false => Bytes::from(bytes).slice(begin..end),
        })
    }

    /// Validates the offset and leader epoch, which the checksum does not cover.
    fn validate_header(&self, header: &BatchHeader, expected: Offset) -> Result<(), String> {
        if header.base_offset != expected {
            return Err(format!(
                "found offset {}, expected {expected}",
                header.base_offset
            ));
        }
        match self.epochs.at(expected) {
            Some(epoch) if epoch != header.leader_epoch => Err(format!(
                "found leader epoch {}, expected {epoch}",
                header.leader_epoch
            )),
            _ => Ok(()),
        }
    }

    fn bytes_at(&self, segment: &Segment, at: u64, max_bytes: usize) -> Result<Vec<u8>, LogError> {
        let length = (segment.bytes - at).min(max_bytes as u64);
        let bytes = self.with_file(segment, |file| file.read_vec(at, length as usize))?;
        let read = bytes.len() as u64;
        if read < length {
            let path = segment::path(self.dir, segment.base);
            return Err(corrupt(&path, at + read, "unexpected end of file"));
        }
        Ok(bytes)
    }
}

impl Log {
    /// The header of the first batch of a non-empty segment.
    pub(super) fn first_header(&self, segment: &Segment) -> Result<BatchHeader, LogError> {
        let header = BatchHeader::read(&self.reader().bytes_at(segment, 0, BatchHeader::BYTES)?);
        header.map_err(|bad| corrupt(&segment::path(&self.dir, segment.base), 0, bad.to_string()))
    }

    /// The largest timestamp in the segment indexes.
    pub fn max_indexed_timestamp(&self) -> Millis {
        let newest = self.segments().map(|segment| segment.index.max_timestamp);
        newest.max().unwrap_or(Millis::MIN)
    }

    /// The first record that is not older than `time`.
    ///
    /// # Errors
    /// An I/O error, or corrupt data.
    pub fn find_by_timestamp(&self, time: Millis) -> Result<Option<TimestampAndOffset>, LogError> {
        for segment in self
            .segments()
            .filter(|segment| segment.index.max_timestamp >= time)
        {
            let path = segment::path(&self.dir, segment.base);
            let position = segment
                .index
                .before_time(time)
                .map_or(0, |mark| mark.position);
            let mut found = None;
            let range = position as u64..segment.bytes;
            let scan = |file: &dyn File| {
                segment::scan(file, range, &mut |_, batch| {
                    found = first_since(batch, time, self.start);
                    match found {
                        Some(_) => ControlFlow::Break(String::new()),
                        None => ControlFlow::Continue(()),
                    }
                })
            };
            let (at, stopped) = self.reader().with_file(segment, scan)?;
            match (found, stopped) {
                (None, Some(reason)) => return Err(corrupt(&path, at, reason)),
                (None, None) => {}
                (found, _) => return Ok(found),
            }
        }
        Ok(None)
    }
}

/// How many bytes to read from the index entry at `position`. A large read ends at another entry.
/// It then holds no partial batch, and the next read has no batches to skip.
fn read_length(segment: &Segment, position: u64, max_bytes: usize) -> usize {
    let unaligned = segment.index_reach as usize + max_bytes.max(BatchHeader::BYTES);
    if segment.bytes - position <= unaligned as u64 {
        return unaligned;
    }
    let last_entry_within = |bytes: usize| {
        let last = segment.index.before_position(position + bytes as u64);
        last.expect("the read starts at an entry").position as u64 - position
    };
    let aligned = last_entry_within(max_bytes);
    if aligned >= MIN_ALIGNED_BYTES {
        return aligned as usize;
    }
    // A batch that starts after this would have an entry, so the rest is a batch that does not fit.
    let last_start = last_entry_within(unaligned) + segment.index_reach;
    unaligned.min(last_start as usize + BatchHeader::BYTES)
}

/// The first record of a batch that is not older than `time`, nor before `start`.
fn first_since(batch: &Batch<'_>, time: Millis, start: Offset) -> Option<TimestampAndOffset> {
    let header = &batch.header;
    if header.max_timestamp < time || header.last_offset() < start {
        return None;
    }
    let mut found = None;
    let is_read = batch.for_each_record(MAX_DECOMPRESSED_BYTES, |record, _| {
        let (offset, timestamp) = (record.offset, record.timestamp);
        if found.is_none() && timestamp >= time && offset >= start {
            found = Some(TimestampAndOffset { offset, timestamp });
        }
    });
    // If the records are unreadable, return the start of the batch: a consumer that starts too early misses nothing.
    found.or((!is_read).then_some(TimestampAndOffset {
        offset: header.base_offset.max(start),
        timestamp: header.base_timestamp,
    }))
}
