//! Filters the records of a batch, for log compaction. Retained records keep their offsets and timestamps, and the batch keeps
//! its offset range, so the log stays contiguous.

use std::borrow::Cow;

use crate::batch::{Batch, BatchHead, COMPRESSION, NO_PRODUCER, seal};
use crate::records::{Record, put_moved, take_record};
use crate::unpack::unpack;

/// Attribute flag: the base timestamp holds the delete horizon, after which tombstones may be removed (KIP-534).
const DELETE_HORIZON: i16 = 1 << 6;

/// The result of filtering a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Pruned {
    /// Keep the original: nothing was removed, the records are unreadable, or the result would not be smaller.
    Whole,
    /// The rewritten batch.
    Part(Vec<u8>),
    /// No record is retained.
    Nothing,
}

impl BatchHead {
    /// The time after which the batch's tombstones may be removed, if it is set.
    #[must_use]
    pub fn delete_horizon(&self) -> Option<i64> {
        (self.attributes & DELETE_HORIZON != 0).then_some(self.base_timestamp)
    }

    /// This header extended to `last_offset`, without a producer.
    #[must_use]
    pub fn up_to(self, last_offset: i64) -> Self {
        Self {
            last_delta: (last_offset - self.base_offset) as i32,
            producer: NO_PRODUCER,
            producer_epoch: -1,
            first_sequence: -1,
            ..self
        }
    }

    /// An empty batch with this header.
    #[must_use]
    pub fn hollow(&self) -> Vec<u8> {
        self.with(vec![0; Self::BYTES], 0)
    }

    /// Completes a batch from `bytes`: space for the header, followed by `count` uncompressed records.
    fn with(&self, mut bytes: Vec<u8>, count: i32) -> Vec<u8> {
        let head = Self {
            length: bytes.len(),
            attributes: self.attributes & !COMPRESSION,
            count,
            ..*self
        };
        seal(&mut bytes, &head);
        bytes
    }
}

impl Batch<'_> {
    /// Visits each record and its encoded bytes, decompressing if needed. Returns false if the records are malformed or
    /// decompress to more than the limit.
    pub fn each(&self, most: usize, mut visit: impl FnMut(&Record<'_>, &[u8])) -> bool {
        let records = &self.bytes[BatchHead::BYTES..];
        let unpacked = match self.head.attributes & COMPRESSION {
            0 => Some(Cow::Borrowed(records)),
            codec => unpack(codec, records, most).map(Cow::Owned),
        };
        let Some(records) = unpacked else {
            return false;
        };
        let (mut rest, origin) = (&records[..], self.head.origin());
        while !rest.is_empty() {
            let before = rest;
            let Ok(record) = take_record(&mut rest, origin) else {
                return false;
            };
            visit(&record, &before[..before.len() - rest.len()]);
        }
        true
    }

    /// Removes the records that the predicate rejects. If a tombstone remains and the batch has no delete horizon, it gets
    /// `horizon`.
    pub fn prune(
        &self,
        most: usize,
        horizon: i64,
        mut wants: impl FnMut(&Record<'_>) -> bool,
    ) -> Pruned {
        let head = &self.head;
        let (mut kept, mut count, mut deletes) = (vec![0; BatchHead::BYTES], 0, false);
        let is_read = self.each(most, |record, own| {
            if wants(record) {
                kept.extend_from_slice(own);
                count += 1;
                deletes |= record.value.is_none();
            }
        });
        if !is_read {
            return Pruned::Whole;
        }
        if count == 0 {
            return Pruned::Nothing;
        }
        if deletes && head.delete_horizon().is_none() {
            let head = BatchHead {
                attributes: head.attributes | DELETE_HORIZON,
                base_timestamp: horizon,
                ..*head
            };
            let shift = self.head.base_timestamp.wrapping_sub(horizon);
            let mut moved = vec![0; BatchHead::BYTES];
            return match put_moved(&mut moved, &kept[BatchHead::BYTES..], shift) {
                Ok(()) => Pruned::Part(head.with(moved, count)),
                Err(_) => Pruned::Whole,
            };
        }
        match count == head.count || kept.len() >= self.bytes.len() {
            true => Pruned::Whole,
            false => Pruned::Part(head.with(kept, count)),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use flate2::Compression;
    use flate2::write::GzEncoder;

    use super::*;
    use crate::compose::{NewRecord, Stamp, batch_of};

    const MOST: usize = 1 << 20;

    /// Ten records from offset 50, keyed by their index.
    fn batch(is_compressed: bool) -> Vec<u8> {
        let keys: Vec<_> = (0..10u8).map(|key| [key]).collect();
        let records = keys.iter().map(|key| NewRecord {
            timestamp: i64::from(key[0]) * 100,
            key: Some(key),
            value: Some(&[b'v'; 40]),
        });
        let stamp = Stamp {
            producer: 7,
            epoch: 1,
            sequence: 20,
        };
        let bytes = batch_of(&records.collect::<Vec<_>>(), stamp);
        let head = BatchHead::read(&bytes).unwrap().at(50, 3);
        let mut packed = vec![0; BatchHead::BYTES];
        let mut attributes = 0;
        if is_compressed {
            let mut gzip = GzEncoder::new(&mut packed, Compression::fast());
            gzip.write_all(&bytes[BatchHead::BYTES..]).unwrap();
            gzip.finish().unwrap();
            attributes = 1;
        } else {
            packed = bytes;
        }
        let length = packed.len();
        let head = BatchHead {
            length,
            attributes,
            ..head
        };
        seal(&mut packed, &head);
        packed
    }

    #[test]
    fn what_is_left_is_where_it_was() {
        let bytes = batch(false);
        let whole = Batch::first(&bytes).unwrap();
        assert_eq!(whole.prune(MOST, 0, |_| true), Pruned::Whole);
        assert_eq!(whole.prune(MOST, 0, |_| false), Pruned::Nothing);
        let Pruned::Part(part) = whole.prune(MOST, 0, |record| record.offset % 4 == 1) else {
            panic!("expected a rewritten batch")
        };
        let part = Batch::first(&part).unwrap();
        let records: Vec<_> = part.records().map(Result::unwrap).collect();
        let found = records.iter().map(|one| (one.offset, one.timestamp));
        assert_eq!(found.collect::<Vec<_>>(), [(53, 300), (57, 700)]);
        let (new, old) = (&part.head, &whole.head);
        assert_eq!((new.base_offset, new.last_offset()), (50, 59));
        assert_eq!(new.last_sequence(), old.last_sequence());
        let hollow = whole.head.hollow();
        let hollow = Batch::first(&hollow).unwrap();
        assert_eq!((hollow.head.last_offset(), hollow.head.producer), (59, 7));
        assert_eq!((hollow.head.count, hollow.records().count()), (0, 0));
        assert_eq!(whole.head.up_to(90).last_offset(), 90);
    }

    #[test]
    fn compressed_records_are_pruned_where_that_makes_them_less() {
        let bytes = batch(true);
        let whole = Batch::first(&bytes).unwrap();
        assert_eq!(whole.prune(MOST, 0, |_| false), Pruned::Nothing);
        assert_eq!(whole.prune(MOST, 0, |one| one.offset > 50), Pruned::Whole);
        assert_eq!(whole.prune(100, 0, |_| false), Pruned::Whole, "too large");
        let Pruned::Part(part) = whole.prune(MOST, 0, |one| one.offset == 54) else {
            panic!("one record is smaller than ten compressed ones")
        };
        let part = Batch::first(&part).unwrap();
        let records: Vec<_> = part.records().map(Result::unwrap).collect();
        assert_eq!((records.len(), records[0].key), (1, Some(&[4][..])));
    }

    #[test]
    fn deletions_say_from_when_on_they_can_go() {
        let keys = [NewRecord {
            timestamp: 500,
            key: Some(b"k"),
            value: None,
        }; 2];
        let bytes = batch_of(&keys, Stamp::NONE);
        let whole = Batch::first(&bytes).unwrap();
        assert_eq!(whole.head.delete_horizon(), None);
        let Pruned::Part(part) = whole.prune(MOST, 9000, |_| true) else {
            panic!("the batch must get a delete horizon")
        };
        let part = Batch::first(&part).unwrap();
        assert_eq!(part.head.delete_horizon(), Some(9000));
        let times = part.records().map(|record| record.unwrap().timestamp);
        assert_eq!(times.collect::<Vec<_>>(), [500, 500]);
        assert_eq!(part.prune(MOST, 9900, |_| true), Pruned::Whole);
    }
}
