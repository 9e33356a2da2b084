//! Record batches (magic 2). Producers, logs and consumers use the same bytes.
//!
//! ```text
//! 0   base offset (8)
//! 8   length of what follows (4)
//! 12  leader epoch (4)
//! 16  magic, 2 (1)
//! 17  CRC-32C of what follows (4)
//! 21  attributes (2): compression (bits 0 to 2), timestamp type (3), transactional (4), control (5)
//! 23  offset of the last record, from the base (4)
//! 27  base timestamp (8), max timestamp (8)
//! 43  producer's id (8), epoch (2), first sequence number (4)
//! 57  number of records (4)
//! 61  records
//! ```
//! The checksum excludes the base offset and leader epoch, which the broker sets. They are validated against adjacent batches.

use bytes::{Buf, BufMut};

use crate::reader::Malformed;
use crate::records::{Origin, Record, records};

/// The producer id of a non-idempotent producer.
pub const NO_PRODUCER: i64 = -1;

const MAGIC: i8 = 2;
/// The bytes that the length field excludes: the base offset and the length itself.
const UNCOUNTED: usize = 12;
const CHECKED: usize = 21;
pub(crate) const COMPRESSION: i16 = 0b111;
/// The highest codec id: zstd.
const LAST_CODEC: i16 = 4;
const APPEND_TIME: i16 = 1 << 3;
const TRANSACTIONAL: i16 = 1 << 4;
const CONTROL: i16 = 1 << 5;

/// Why a record batch cannot be parsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadBatch {
    /// The input ends before the batch does.
    #[error("the batch is truncated")]
    Short {
        /// The bytes needed, as far as the header shows.
        needs: usize,
    },
    /// The magic byte is not 2.
    #[error("the batch has magic {0}; only 2 is supported")]
    Magic(i8),
    /// A header field is out of range.
    #[error("the batch header is invalid")]
    Head,
    /// The CRC does not match.
    #[error("the batch checksum does not match")]
    Checksum,
}

/// The header of a record batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchHead {
    /// The offset of the first record.
    pub base_offset: i64,
    /// The size of the whole batch in bytes.
    pub length: usize,
    /// The epoch of the leader that appended it.
    pub leader_epoch: i32,
    /// Flags: compression, timestamp type, transactional, control.
    pub attributes: i16,
    /// The offset of the last record, from the base.
    pub last_delta: i32,
    /// The base of the records' timestamp deltas.
    pub base_timestamp: i64,
    /// The largest record timestamp.
    pub newest_timestamp: i64,
    /// The producer id, or [`NO_PRODUCER`].
    pub producer: i64,
    /// The producer's epoch.
    pub producer_epoch: i16,
    /// The sequence number of the first record.
    pub first_sequence: i32,
    /// How many records there are.
    pub count: i32,
    pub(crate) checksum: u32,
}

impl BatchHead {
    /// The size of the header.
    pub const BYTES: usize = 61;

    /// Parses the header at the start of `bytes`. Does not check the records or the checksum.
    ///
    /// # Errors
    /// The header is truncated or invalid.
    pub fn read(bytes: &[u8]) -> Result<Self, BadBatch> {
        let Some(mut rest) = bytes.get(..Self::BYTES) else {
            return Err(BadBatch::Short { needs: Self::BYTES });
        };
        let (base_offset, length, leader_epoch) = (rest.get_i64(), rest.get_i32(), rest.get_i32());
        let magic = rest.get_i8();
        if magic != MAGIC {
            return Err(BadBatch::Magic(magic));
        }
        let head = Self {
            base_offset,
            length: usize::try_from(length).map_err(|_| BadBatch::Head)? + UNCOUNTED,
            leader_epoch,
            checksum: rest.get_u32(),
            attributes: rest.get_i16(),
            last_delta: rest.get_i32(),
            base_timestamp: rest.get_i64(),
            newest_timestamp: rest.get_i64(),
            producer: rest.get_i64(),
            producer_epoch: rest.get_i16(),
            first_sequence: rest.get_i32(),
            count: rest.get_i32(),
        };
        let is_one = head.length >= Self::BYTES
            && head.last_delta >= 0
            && head.count >= 0
            && (0..i64::MAX - i64::from(i32::MAX)).contains(&base_offset);
        is_one.then_some(head).ok_or(BadBatch::Head)
    }

    /// This header with an assigned base offset and leader epoch.
    #[must_use]
    pub fn at(self, base_offset: i64, leader_epoch: i32) -> Self {
        Self {
            base_offset,
            leader_epoch,
            ..self
        }
    }

    /// The offset of the last record.
    #[must_use]
    pub fn last_offset(&self) -> i64 {
        self.base_offset + i64::from(self.last_delta)
    }

    /// The sequence number of the last record. Sequences wrap from `i32::MAX` to 0.
    #[must_use]
    pub fn last_sequence(&self) -> i32 {
        let last = i64::from(self.first_sequence) + i64::from(self.last_delta);
        (last & i64::from(i32::MAX)) as i32
    }

    /// Whether the records are compressed.
    #[must_use]
    pub fn is_compressed(&self) -> bool {
        self.attributes & COMPRESSION != 0
    }

    /// The timestamp of all its records, if the timestamp type is `LogAppendTime`.
    #[must_use]
    pub fn append_time(&self) -> Option<i64> {
        (self.attributes & APPEND_TIME != 0).then_some(self.newest_timestamp)
    }

    pub(crate) fn origin(&self) -> Origin {
        Origin {
            offset: self.base_offset,
            timestamp: self.base_timestamp,
            append_time: self.append_time(),
        }
    }

    /// Whether it is part of a transaction.
    #[must_use]
    pub fn is_transactional(&self) -> bool {
        self.attributes & TRANSACTIONAL != 0
    }

    /// Whether it is a control batch.
    #[must_use]
    pub fn is_control(&self) -> bool {
        self.attributes & CONTROL != 0
    }

    /// The encoded base offset, length and leader epoch: the prefix that a broker rewrites.
    #[must_use]
    pub fn placed(&self) -> [u8; 16] {
        let mut bytes = [0; 16];
        let mut rest = &mut bytes[..];
        rest.put_i64(self.base_offset);
        rest.put_i32((self.length - UNCOUNTED) as i32);
        rest.put_i32(self.leader_epoch);
        bytes
    }
}

/// A complete record batch with a valid checksum.
#[derive(Clone, Copy, Debug)]
pub struct Batch<'a> {
    /// The parsed header.
    pub head: BatchHead,
    /// The whole batch, including the header.
    pub bytes: &'a [u8],
}

impl<'a> Batch<'a> {
    /// Parses and verifies the first batch in `bytes`.
    ///
    /// # Errors
    /// The batch is truncated or corrupt.
    pub fn first(bytes: &'a [u8]) -> Result<Self, BadBatch> {
        let head = BatchHead::read(bytes)?;
        let needs = head.length;
        let bytes = bytes.get(..needs).ok_or(BadBatch::Short { needs })?;
        match crc32c::crc32c(&bytes[CHECKED..]) == head.checksum {
            true => Ok(Self { head, bytes }),
            false => Err(BadBatch::Checksum),
        }
    }

    /// The records of an uncompressed batch. Yields nothing for a compressed one.
    pub fn records(&self) -> impl Iterator<Item = Result<Record<'a>, Malformed>> + use<'a> {
        let readable: &[u8] = match self.head.is_compressed() {
            true => &[],
            false => &self.bytes[BatchHead::BYTES..],
        };
        records(readable, self.head.origin())
    }

    /// Whether it is valid as producer input: the record count matches and the offsets are consecutive. For a compressed batch
    /// only the header and codec id are checked.
    #[must_use]
    pub fn is_sound(&self) -> bool {
        let head = &self.head;
        let mut offsets = head.base_offset..=head.last_offset();
        let follows = |record: Result<Record<'_>, _>| {
            record.is_ok_and(|record| offsets.next() == Some(record.offset))
        };
        let has_all = match head.attributes & COMPRESSION {
            0 => self.records().all(follows) && offsets.is_empty(),
            codec => codec <= LAST_CODEC,
        };
        has_all && i64::from(head.count) == i64::from(head.last_delta) + 1
    }

    /// A copy with this max timestamp.
    #[must_use]
    pub fn with_newest(&self, newest_timestamp: i64) -> Vec<u8> {
        self.under(&BatchHead {
            newest_timestamp,
            ..self.head
        })
    }

    /// A copy with timestamp type `LogAppendTime` and this timestamp.
    #[must_use]
    pub fn appended_at(&self, newest_timestamp: i64) -> Vec<u8> {
        self.under(&BatchHead {
            attributes: self.head.attributes | APPEND_TIME,
            newest_timestamp,
            ..self.head
        })
    }

    fn under(&self, head: &BatchHead) -> Vec<u8> {
        let mut bytes = self.bytes.to_vec();
        seal(&mut bytes, head);
        bytes
    }
}

/// Writes the header in front of the records and computes the checksum.
pub(crate) fn seal(bytes: &mut [u8], head: &BatchHead) {
    let mut rest = &mut bytes[..BatchHead::BYTES];
    rest.put_slice(&head.placed());
    rest.put_i8(MAGIC);
    rest.put_u32(0);
    rest.put_i16(head.attributes);
    rest.put_i32(head.last_delta);
    rest.put_i64(head.base_timestamp);
    rest.put_i64(head.newest_timestamp);
    rest.put_i64(head.producer);
    rest.put_i16(head.producer_epoch);
    rest.put_i32(head.first_sequence);
    rest.put_i32(head.count);
    let checksum = crc32c::crc32c(&bytes[CHECKED..]);
    bytes[CHECKED - 4..CHECKED].copy_from_slice(&checksum.to_be_bytes());
}
