//! Filters the records of a Kafka record batch, for log compaction. Retained records keep their offsets and timestamps, and the
//! batch keeps its offset range, so the log stays contiguous.

use std::borrow::Cow;
use std::io::{BufRead, BufReader, Read};

use crate::batch::{
    Batch, BatchHeader, COMPRESSION, CONTROL, NO_PRODUCER, TRANSACTIONAL, write_header,
};
use crate::decompress::{decoder, decompress};
use crate::records::{Record, put_rebased, read_record, take_record};

/// Attribute flag: the base timestamp holds the delete horizon, after which tombstones may be removed (KIP-534).
const DELETE_HORIZON: i16 = 1 << 6;
/// The records of a batch that decompresses to more than this are visited as a stream.
const MAX_BUFFERED_BYTES: usize = 16 << 20;

/// The result of filtering a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Filtered {
    /// Keep the original: nothing was removed, the records are unreadable, or the result would not be smaller.
    Unchanged,
    /// The rewritten batch.
    Rewritten(Vec<u8>),
    /// No record is retained.
    Empty,
}

impl BatchHeader {
    /// The time after which the batch's tombstones may be removed, if it is set.
    #[must_use]
    pub fn delete_horizon(&self) -> Option<i64> {
        (self.attributes & DELETE_HORIZON != 0).then_some(self.base_timestamp)
    }

    /// This header extended to `last_offset`, without a producer.
    #[must_use]
    pub fn spanning_to(self, last_offset: i64) -> Self {
        Self {
            last_offset_delta: (last_offset - self.base_offset) as i32,
            producer_id: NO_PRODUCER,
            producer_epoch: -1,
            base_sequence: -1,
            ..self
        }
    }

    /// An empty batch with this header. It neither begins nor ends a transaction.
    #[must_use]
    pub fn empty_batch(&self) -> Vec<u8> {
        let attributes = self.attributes & !(TRANSACTIONAL | CONTROL);
        Self {
            attributes,
            ..*self
        }
        .finish_batch(vec![0; Self::BYTES], 0)
    }

    /// Completes a batch from `bytes`: space for the header, followed by `count` uncompressed records.
    fn finish_batch(&self, mut bytes: Vec<u8>, count: i32) -> Vec<u8> {
        let header = Self {
            length: bytes.len(),
            attributes: self.attributes & !COMPRESSION,
            count,
            ..*self
        };
        write_header(&mut bytes, &header);
        bytes
    }
}

impl Batch<'_> {
    /// The encoded records. `None` if they cannot be decompressed within the limit.
    #[must_use]
    pub fn decompressed(&self, max_bytes: usize) -> Option<Cow<'_, [u8]>> {
        let records = &self.bytes[BatchHeader::BYTES..];
        match self.header.attributes & COMPRESSION {
            0 => Some(Cow::Borrowed(records)),
            codec => decompress(codec, records, max_bytes).map(Cow::Owned),
        }
    }

    /// Visits each record and its encoded bytes, decompressing if needed. Returns false if the records are malformed or
    /// decompress to more than the limit.
    pub fn for_each_record(
        &self,
        max_bytes: usize,
        mut visit: impl FnMut(&Record<'_>, &[u8]),
    ) -> bool {
        let Some(records) = self.decompressed(max_bytes.min(MAX_BUFFERED_BYTES)) else {
            return max_bytes > MAX_BUFFERED_BYTES
                && self.stream_records(max_bytes, visit).is_some();
        };
        let (mut rest, origin) = (&records[..], self.header.origin());
        while !rest.is_empty() {
            let before = rest;
            let Ok(record) = take_record(&mut rest, origin) else {
                return false;
            };
            visit(&record, &before[..before.len() - rest.len()]);
        }
        true
    }

    /// Visits the records of a compressed batch, with one in memory at a time.
    fn stream_records(
        &self,
        max_bytes: usize,
        mut visit: impl FnMut(&Record<'_>, &[u8]),
    ) -> Option<()> {
        let codec = self.header.attributes & COMPRESSION;
        let stream = decoder(codec, &self.bytes[BatchHeader::BYTES..], max_bytes)?;
        let mut stream = BufReader::new(stream.take((max_bytes as u64).saturating_add(1)));
        let mut encoded = Vec::new();
        while !stream.fill_buf().ok()?.is_empty() {
            read_record(&mut stream, &mut encoded)?;
            let record = take_record(&mut &encoded[..], self.header.origin()).ok()?;
            visit(&record, &encoded);
        }
        (stream.get_ref().limit() > 0).then_some(())
    }

    /// Removes the records that the predicate rejects. If a tombstone or a transaction marker remains and the batch has no delete
    /// horizon, it gets `horizon`.
    pub fn filter_records(
        &self,
        max_bytes: usize,
        horizon: i64,
        mut wants: impl FnMut(&Record<'_>) -> bool,
    ) -> Filtered {
        // The first pass only decides: a compressed batch mostly stays, and needs no copy.
        let mut is_kept = Vec::new();
        let (mut length, mut count, mut deletes) = (BatchHeader::BYTES, 0, false);
        let is_read = self.for_each_record(max_bytes, |record, own| {
            let is_wanted = wants(record);
            is_kept.push(is_wanted);
            if is_wanted {
                length += own.len();
                count += 1;
                deletes |= record.value.is_none() || self.header.is_control();
            }
        });
        if !is_read {
            return Filtered::Unchanged;
        }
        if count == 0 {
            return Filtered::Empty;
        }
        let mut header = self.header;
        let sets_horizon = deletes && header.delete_horizon().is_none();
        if sets_horizon {
            header.attributes |= DELETE_HORIZON;
            header.base_timestamp = horizon;
        } else if count == header.count || length >= self.bytes.len() {
            return Filtered::Unchanged;
        }
        let shift = self.header.base_timestamp.wrapping_sub(horizon);
        let mut kept = Vec::with_capacity(length);
        kept.resize(BatchHeader::BYTES, 0);
        let mut is_kept = is_kept.into_iter();
        self.for_each_record(max_bytes, |_, own| {
            if is_kept.next() != Some(true) {
                return;
            }
            if sets_horizon {
                put_rebased(&mut kept, own, shift).expect("the record was just decoded");
            } else {
                kept.extend_from_slice(own);
            }
        });
        Filtered::Rewritten(header.finish_batch(kept, count))
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use flate2::Compression;
    use flate2::write::GzEncoder;

    use super::*;
    use crate::builder::{NewRecord, ProducerStamp, build_batch};

    const MAX_BYTES: usize = 1 << 20;

    /// Ten records from offset 50, keyed by their index.
    fn batch(is_compressed: bool) -> Vec<u8> {
        let keys: Vec<_> = (0..10u8).map(|key| [key]).collect();
        let records = keys.iter().map(|key| NewRecord {
            timestamp: i64::from(key[0]) * 100,
            key: Some(key),
            value: Some(&[b'v'; 40]),
        });
        let stamp = ProducerStamp {
            producer: 7,
            epoch: 1,
            sequence: 20,
        };
        let bytes = build_batch(&records.collect::<Vec<_>>(), stamp);
        let header = BatchHeader::read(&bytes).unwrap().at(50, 3);
        let mut packed = vec![0; BatchHeader::BYTES];
        let mut attributes = 0;
        if is_compressed {
            let mut gzip = GzEncoder::new(&mut packed, Compression::fast());
            gzip.write_all(&bytes[BatchHeader::BYTES..]).unwrap();
            gzip.finish().unwrap();
            attributes = 1;
        } else {
            packed = bytes;
        }
        let length = packed.len();
        let header = BatchHeader {
            length,
            attributes,
            ..header
        };
        write_header(&mut packed, &header);
        packed
    }

    #[test]
    fn retained_records_keep_offsets_and_timestamps() {
        let bytes = batch(false);
        let whole = Batch::parse(&bytes).unwrap();
        assert_eq!(
            whole.filter_records(MAX_BYTES, 0, |_| true),
            Filtered::Unchanged
        );
        assert_eq!(
            whole.filter_records(MAX_BYTES, 0, |_| false),
            Filtered::Empty
        );
        let Filtered::Rewritten(part) =
            whole.filter_records(MAX_BYTES, 0, |record| record.offset % 4 == 1)
        else {
            panic!("expected a rewritten batch")
        };
        let part = Batch::parse(&part).unwrap();
        let records: Vec<_> = part.records().map(Result::unwrap).collect();
        let found = records.iter().map(|one| (one.offset, one.timestamp));
        assert_eq!(found.collect::<Vec<_>>(), [(53, 300), (57, 700)]);
        let (new, old) = (&part.header, &whole.header);
        assert_eq!((new.base_offset, new.last_offset()), (50, 59));
        assert_eq!(new.last_sequence(), old.last_sequence());
        let empty = whole.header.empty_batch();
        let empty = Batch::parse(&empty).unwrap();
        assert_eq!(
            (empty.header.last_offset(), empty.header.producer_id),
            (59, 7)
        );
        assert_eq!((empty.header.count, empty.records().count()), (0, 0));
        assert_eq!(whole.header.spanning_to(90).last_offset(), 90);
    }

    #[test]
    fn a_compressed_batch_is_rewritten_only_if_it_shrinks() {
        let bytes = batch(true);
        let whole = Batch::parse(&bytes).unwrap();
        assert_eq!(
            whole.filter_records(MAX_BYTES, 0, |_| false),
            Filtered::Empty
        );
        assert_eq!(
            whole.filter_records(MAX_BYTES, 0, |one| one.offset > 50),
            Filtered::Unchanged
        );
        assert_eq!(
            whole.filter_records(100, 0, |_| false),
            Filtered::Unchanged,
            "too large"
        );
        let Filtered::Rewritten(part) = whole.filter_records(MAX_BYTES, 0, |one| one.offset == 54)
        else {
            panic!("one record is smaller than ten compressed ones")
        };
        let part = Batch::parse(&part).unwrap();
        let records: Vec<_> = part.records().map(Result::unwrap).collect();
        assert_eq!((records.len(), records[0].key), (1, Some(&[4][..])));
    }

    #[test]
    fn tombstones_get_a_delete_horizon() {
        let keys = [NewRecord {
            timestamp: 500,
            key: Some(b"k"),
            value: None,
        }; 2];
        let bytes = build_batch(&keys, ProducerStamp::NONE);
        let whole = Batch::parse(&bytes).unwrap();
        assert_eq!(whole.header.delete_horizon(), None);
        let Filtered::Rewritten(part) = whole.filter_records(MAX_BYTES, 9000, |_| true) else {
            panic!("the batch must get a delete horizon")
        };
        let part = Batch::parse(&part).unwrap();
        assert_eq!(part.header.delete_horizon(), Some(9000));
        let times = part.records().map(|record| record.unwrap().timestamp);
        assert_eq!(times.collect::<Vec<_>>(), [500, 500]);
        assert_eq!(
            part.filter_records(MAX_BYTES, 9900, |_| true),
            Filtered::Unchanged
        );
    }

    #[test]
    fn a_stream_has_the_same_records_and_the_same_limit() {
        let bytes = batch(true);
        let batch = Batch::parse(&bytes).unwrap();
        let whole = batch.decompressed(MAX_BYTES).unwrap();
        let mut streamed = Vec::new();
        let read = batch.stream_records(whole.len(), |_, own| streamed.push(own.to_vec()));
        assert_eq!((read, streamed.len()), (Some(()), 10));
        assert_eq!(streamed.concat(), *whole);
        for limit in [whole.len() - 1, whole.len() - 2, streamed[0].len()] {
            assert_eq!(batch.stream_records(limit, |_, _| {}), None, "{limit}");
        }
    }
}
