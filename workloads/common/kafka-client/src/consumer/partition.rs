//! A consumer's position in one partition, and the records that it has fetched ahead.

use std::borrow::Cow;
use std::collections::VecDeque;

use bytes::{Buf, Bytes};
use quorate_kafka::{BatchHeader, Record};

use crate::fetch::{Fetched, FetchedBatch};

const MAX_DECOMPRESSED_BYTES: usize = 128 << 20;

/// The offsets that remain to be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// The next offset.
    pub next: i64,
    /// The offset before which reading ends, or `i64::MAX`.
    pub stop: i64,
}

/// What a consumer finds at its position.
pub enum Consumed<'a> {
    /// A record, and its encoding, from which the headers can be read.
    Record(Record<'a>, &'a [u8]),
    /// Offsets that cannot be read.
    Unreadable {
        /// The first of them.
        offset: i64,
        /// The cause, and where they end.
        reason: &'a str,
    },
}

enum Buffered {
    Batch(FetchedBatch),
    /// The next records of a decompressed batch, and the part of it that they do not include.
    Records(BatchHeader, Bytes, Option<Remainder>),
    Unreadable {
        next: i64,
        reason: String,
    },
}

/// The records of a compressed batch that start at this byte of its decompressed form.
struct Remainder {
    batch: Bytes,
    start: usize,
}

impl Buffered {
    fn malformed(header: &BatchHeader) -> Self {
        let last = header.last_offset();
        let reason = format!("the batch that ends at offset {last} is malformed or too large");
        Self::Unreadable {
            next: last + 1,
            reason,
        }
    }

    /// Keeps about `max_bytes` of the decompressed records from the byte `start` on. A merge reads
    /// from every partition at once, so whole batches would multiply the memory by their number.
    fn decompressed(fetched: &FetchedBatch, start: usize, max_bytes: usize) -> Self {
        let header = fetched.header;
        let records = match fetched.batch().decompressed(MAX_DECOMPRESSED_BYTES) {
            None => return Self::malformed(&header),
            Some(Cow::Borrowed(records)) => {
                return Self::Records(header, fetched.bytes.slice_ref(records), None);
            }
            Some(Cow::Owned(records)) if records.len() <= max_bytes && start == 0 => {
                return Self::Records(header, records.into(), None);
            }
            Some(Cow::Owned(records)) => records,
        };
        let mut end = start;
        let mut rest = &records[start..];
        while end - start < max_bytes && header.take_record(&mut rest).is_ok() {
            end = records.len() - rest.len();
        }
        if end == start {
            return Self::malformed(&header);
        }
        let remainder = (end < records.len()).then(|| Remainder {
            batch: fetched.bytes.clone(),
            start: end,
        });
        let part = Bytes::copy_from_slice(&records[start..end]);
        Self::Records(header, part, remainder)
    }
}

/// One assigned partition.
pub struct PartitionReader {
    position: Position,
    pub(super) fetch_offset: i64,
    buffer: VecDeque<Buffered>,
    buffered_bytes: usize,
    /// This partition's share of the memory for decompressed records.
    pub(super) max_decompressed_bytes: usize,
    /// The end of the log in the last response.
    end: Option<i64>,
    /// When that response was requested.
    requested_at: i64,
    /// The period in which fetches have shown that there is nothing to read.
    pub(super) quiet: Option<(i64, i64)>,
}

impl PartitionReader {
    pub(super) fn new(position: Position) -> Self {
        Self {
            position,
            fetch_offset: position.next,
            buffer: VecDeque::new(),
            buffered_bytes: 0,
            max_decompressed_bytes: MAX_DECOMPRESSED_BYTES,
            end: None,
            requested_at: i64::MIN,
            quiet: None,
        }
    }

    /// The position after what has been consumed.
    pub fn position(&self) -> Position {
        self.position
    }

    /// Whether the position has reached its stop.
    pub fn is_finished(&self) -> bool {
        self.position.next >= self.position.stop
    }

    /// Whether [`Self::consume`] can advance.
    pub fn is_readable(&self) -> bool {
        !self.buffer.is_empty() && !self.is_finished()
    }

    /// The number of offsets known to remain.
    pub fn lag(&self) -> u64 {
        self.end.map_or(0, |end| {
            end.min(self.position.stop)
                .saturating_sub(self.position.next)
                .max(0) as u64
        })
    }

    /// How long the leader has confirmed that there is nothing to read. Time with a backlog, an
    /// open transaction or an unreachable leader does not count.
    pub fn quiet_ms(&self) -> Option<i64> {
        self.quiet.map(|(since, until)| until - since)
    }

    /// Whether everything has been consumed that the log held at the time `since`.
    pub fn is_caught_up(&self, since: i64) -> bool {
        self.is_finished()
            || self.buffer.is_empty() && self.has_fetched_all() && self.requested_at >= since
    }

    pub(super) fn has_room(&self, max_bytes: usize) -> bool {
        self.buffered_bytes < max_bytes && self.fetch_offset < self.position.stop
    }

    pub(super) fn has_fetched_all(&self) -> bool {
        self.end.is_some_and(|end| self.fetch_offset >= end)
    }

    pub(super) fn append(&mut self, fetched: Fetched, requested_at: i64, now: i64) {
        self.end = Some(fetched.end);
        self.requested_at = requested_at;
        for batch in fetched.batches {
            self.fetch_offset = self.fetch_offset.max(batch.next_offset());
            self.buffered_bytes += batch.bytes.len();
            self.buffer.push_back(Buffered::Batch(batch));
        }
        let is_quiet = self.buffer.is_empty() && self.fetch_offset >= fetched.high_watermark;
        // The response may have waited in a queue, so it proves nothing about the present.
        self.quiet = is_quiet.then(|| (self.quiet.map_or(now, |(since, _)| since), requested_at));
    }

    pub(super) fn append_gap(&mut self, next: i64) {
        let reason = format!("the records before offset {next} were deleted before they were read");
        self.buffer.push_back(Buffered::Unreadable { next, reason });
        (self.fetch_offset, self.quiet) = (next, None);
    }

    /// Visits what has been fetched until `accept` returns false. That item is visited again.
    pub fn consume(&mut self, mut accept: impl FnMut(Consumed<'_>) -> bool) {
        let position = &mut self.position;
        while position.next < position.stop
            && let Some(front) = self.buffer.front_mut()
        {
            let next = match front {
                Buffered::Batch(batch) => {
                    self.buffered_bytes -= batch.bytes.len();
                    *front = Buffered::decompressed(batch, 0, self.max_decompressed_bytes);
                    continue;
                }
                Buffered::Records(header, records, Some(remainder)) if records.is_empty() => {
                    let batch = FetchedBatch {
                        header: *header,
                        bytes: remainder.batch.clone(),
                    };
                    *front = Buffered::decompressed(
                        &batch,
                        remainder.start,
                        self.max_decompressed_bytes,
                    );
                    continue;
                }
                Buffered::Records(header, records, None) if records.is_empty() => {
                    header.last_offset() + 1
                }
                Buffered::Records(header, records, _) => {
                    let mut rest = &records[..];
                    let record = header.take_record(&mut rest).ok();
                    let Some(record) = record.filter(|it| it.offset <= header.last_offset()) else {
                        *front = Buffered::malformed(header);
                        continue;
                    };
                    let length = records.len() - rest.len();
                    if (position.next..position.stop).contains(&record.offset)
                        && !accept(Consumed::Record(record, &records[..length]))
                    {
                        return;
                    }
                    position.next = position.next.max(record.offset + 1).min(position.stop);
                    records.advance(length);
                    continue;
                }
                Buffered::Unreadable { next, reason } => {
                    if !accept(Consumed::Unreadable {
                        offset: position.next,
                        reason,
                    }) {
                        return;
                    }
                    *next
                }
            };
            position.next = position.next.max(next).min(position.stop);
            self.buffer.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_kafka::{NewRecord, ProducerStamp, build_batch};

    use super::*;

    const SNAPPY: i16 = 2;

    /// A batch whose records are one raw Snappy block with one literal.
    fn compressed(count: usize) -> FetchedBatch {
        let record = NewRecord {
            value: Some(&[7; 100]),
            ..NewRecord::default()
        };
        let plain = build_batch(&vec![record; count], ProducerStamp::NONE);
        let (head, records) = plain.split_at(BatchHeader::BYTES);
        let length = u16::try_from(records.len()).unwrap();
        assert!((1 << 7..1 << 14).contains(&length));
        let varint = [length as u8 | 0x80, (length >> 7) as u8];
        let literal = (length - 1).to_le_bytes();
        let mut header = BatchHeader::read(head).unwrap();
        header.attributes |= SNAPPY;
        let bytes = [head, &varint, &[61 << 2], &literal, records].concat();
        FetchedBatch {
            header,
            bytes: bytes.into(),
        }
    }

    #[test]
    fn a_large_compressed_batch_is_held_in_parts_and_read_whole() {
        let mut reader = PartitionReader::new(Position {
            next: 15,
            stop: i64::MAX,
        });
        reader.max_decompressed_bytes = 1000;
        let fetched = Fetched {
            batches: vec![compressed(100)],
            end: 100,
            high_watermark: 100,
        };
        reader.append(fetched, 0, 0);
        let mut offsets = Vec::new();
        while reader.is_readable() {
            let wanted = offsets.len() + 3;
            reader.consume(|consumed| {
                let Consumed::Record(record, _) = consumed else {
                    panic!("the batch is readable")
                };
                let has_room = offsets.len() < wanted;
                offsets.extend(has_room.then_some(record.offset));
                has_room
            });
            if let Some(Buffered::Records(_, held, _)) = reader.buffer.front() {
                assert!(held.len() < 1200, "{} bytes are held", held.len());
            }
        }
        assert_eq!(offsets, Vec::from_iter(15..100));
    }
}
