//! Kafka record batches (magic 2). Producers, logs and consumers use the same bytes.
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

use crate::reader::DecodeError;
use crate::records::{DeltaBase, Record, records, take_record};

/// The producer id of a non-idempotent producer.
pub const NO_PRODUCER: i64 = -1;

const MAGIC: i8 = 2;
/// The bytes that the length field excludes: the base offset and the length itself.
const LOG_OVERHEAD: usize = 12;
const CRC_START: usize = 21;
pub(crate) const COMPRESSION: i16 = 0b111;
/// The highest codec id: zstd.
const LAST_CODEC: i16 = 4;
const APPEND_TIME: i16 = 1 << 3;
pub(crate) const TRANSACTIONAL: i16 = 1 << 4;
pub(crate) const CONTROL: i16 = 1 << 5;

/// Why a record batch cannot be parsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BatchError {
    /// The input ends before the batch does.
    #[error("the batch is truncated")]
    Truncated {
        /// The bytes needed, as far as the header shows.
        needs: usize,
    },
    /// The magic byte is not 2.
    #[error("the batch has magic {0}; only 2 is supported")]
    Magic(i8),
    /// A header field is out of range.
    #[error("the batch header is invalid")]
    InvalidHeader,
    /// The CRC does not match.
    #[error("the batch checksum does not match")]
    Checksum,
}

/// The header of a record batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchHeader {
    /// The offset of the first record.
    pub base_offset: i64,
    /// The size of the whole batch in bytes.
    pub length: usize,
    /// The epoch of the leader that appended it.
    pub leader_epoch: i32,
    /// Flags: compression, timestamp type, transactional, control.
    pub attributes: i16,
    /// The offset of the last record, from the base.
    pub last_offset_delta: i32,
    /// The base of the records' timestamp deltas.
    pub base_timestamp: i64,
    /// The largest record timestamp.
    pub max_timestamp: i64,
    /// The producer id, or [`NO_PRODUCER`].
    pub producer_id: i64,
    pub producer_epoch: i16,
    /// The sequence number of the first record.
    pub base_sequence: i32,
    /// How many records there are.
    pub count: i32,
    pub(crate) checksum: u32,
}

impl BatchHeader {
    /// The size of the header.
    pub const BYTES: usize = 61;

    /// Parses the header at the start of `bytes`. Does not check the records or the checksum.
    ///
    /// # Errors
    /// The header is truncated or invalid.
    pub fn read(bytes: &[u8]) -> Result<Self, BatchError> {
        let Some(mut rest) = bytes.get(..Self::BYTES) else {
            return Err(BatchError::Truncated { needs: Self::BYTES });
        };
        let (base_offset, length, leader_epoch) = (rest.get_i64(), rest.get_i32(), rest.get_i32());
        let magic = rest.get_i8();
        if magic != MAGIC {
            return Err(BatchError::Magic(magic));
        }
        let header = Self {
            base_offset,
            length: usize::try_from(length).map_err(|_| BatchError::InvalidHeader)? + LOG_OVERHEAD,
            leader_epoch,
            checksum: rest.get_u32(),
            attributes: rest.get_i16(),
            last_offset_delta: rest.get_i32(),
            base_timestamp: rest.get_i64(),
            max_timestamp: rest.get_i64(),
            producer_id: rest.get_i64(),
            producer_epoch: rest.get_i16(),
            base_sequence: rest.get_i32(),
            count: rest.get_i32(),
        };
        let is_one = header.length >= Self::BYTES
            && header.last_offset_delta >= 0
            && header.count >= 0
            && (0..i64::MAX - i64::from(i32::MAX)).contains(&base_offset);
        is_one.then_some(header).ok_or(BatchError::InvalidHeader)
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
        self.base_offset + i64::from(self.last_offset_delta)
    }

    /// The sequence number of the last record. Sequences wrap from `i32::MAX` to 0.
    #[must_use]
    pub fn last_sequence(&self) -> i32 {
        let last = i64::from(self.base_sequence) + i64::from(self.last_offset_delta);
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
        (self.attributes & APPEND_TIME != 0).then_some(self.max_timestamp)
    }

    /// Decodes the next record of [`Batch::decompressed`].
    ///
    /// # Errors
    /// The record is malformed.
    #[inline]
    pub fn take_record<'a>(&self, rest: &mut &'a [u8]) -> Result<Record<'a>, DecodeError> {
        take_record(rest, self.origin())
    }

    pub(crate) fn origin(&self) -> DeltaBase {
        DeltaBase {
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

    #[must_use]
    pub fn is_control(&self) -> bool {
        self.attributes & CONTROL != 0
    }

    /// The encoded base offset, length and leader epoch: the prefix that a broker rewrites.
    #[must_use]
    pub fn encoded_prefix(&self) -> [u8; 16] {
        let mut bytes = [0; 16];
        let mut rest = &mut bytes[..];
        rest.put_i64(self.base_offset);
        rest.put_i32((self.length - LOG_OVERHEAD) as i32);
        rest.put_i32(self.leader_epoch);
        bytes
    }
}

/// A complete record batch with a valid checksum.
#[derive(Clone, Copy, Debug)]
pub struct Batch<'a> {
    /// The parsed header.
    pub header: BatchHeader,
    /// The whole batch, including the header.
    pub bytes: &'a [u8],
}

impl<'a> Batch<'a> {
    /// Parses and verifies the first batch in `bytes`.
    ///
    /// # Errors
    /// The batch is truncated or corrupt.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, BatchError> {
        let header = BatchHeader::read(bytes)?;
        let needs = header.length;
        let bytes = bytes.get(..needs).ok_or(BatchError::Truncated { needs })?;
        match crc32c::crc32c(&bytes[CRC_START..]) == header.checksum {
            true => Ok(Self { header, bytes }),
            false => Err(BatchError::Checksum),
        }
    }

    /// Iterates over consecutive batches, up to the first that is truncated or corrupt.
    pub fn all(mut bytes: &'a [u8]) -> impl Iterator<Item = Self> {
        std::iter::from_fn(move || {
            let batch = Self::parse(bytes).ok()?;
            bytes = &bytes[batch.bytes.len()..];
            Some(batch)
        })
    }

    /// The records of an uncompressed batch. Yields nothing for a compressed one.
    pub fn records(&self) -> impl Iterator<Item = Result<Record<'a>, DecodeError>> + use<'a> {
        let readable: &[u8] = match self.header.is_compressed() {
            true => &[],
            false => &self.bytes[BatchHeader::BYTES..],
        };
        records(readable, self.header.origin())
    }

    /// Whether it is valid as producer input: the record count matches and the offsets are consecutive. For a compressed batch
    /// only the header and codec id are checked.
    #[must_use]
    pub fn is_well_formed(&self) -> bool {
        let header = &self.header;
        let mut offsets = header.base_offset..=header.last_offset();
        let follows = |record: Result<Record<'_>, _>| {
            record.is_ok_and(|record| offsets.next() == Some(record.offset))
        };
        let has_all = match header.attributes & COMPRESSION {
            0 => self.records().all(follows) && offsets.is_empty(),
            codec => codec <= LAST_CODEC,
        };
        has_all && i64::from(header.count) == i64::from(header.last_offset_delta) + 1
    }

    /// A copy with this max timestamp.
    #[must_use]
    pub fn with_max_timestamp(&self, newest_timestamp: i64) -> Vec<u8> {
        self.with_header(&BatchHeader {
            max_timestamp: newest_timestamp,
            ..self.header
        })
    }

    /// A copy with timestamp type `LogAppendTime` and this timestamp.
    #[must_use]
    pub fn with_log_append_time(&self, newest_timestamp: i64) -> Vec<u8> {
        self.with_header(&BatchHeader {
            attributes: self.header.attributes | APPEND_TIME,
            max_timestamp: newest_timestamp,
            ..self.header
        })
    }

    fn with_header(&self, header: &BatchHeader) -> Vec<u8> {
        let mut bytes = self.bytes.to_vec();
        write_header(&mut bytes, header);
        bytes
    }
}

/// Writes the header in front of the records and computes the checksum.
pub(crate) fn write_header(bytes: &mut [u8], header: &BatchHeader) {
    let mut rest = &mut bytes[..BatchHeader::BYTES];
    rest.put_slice(&header.encoded_prefix());
    rest.put_i8(MAGIC);
    rest.put_u32(0);
    rest.put_i16(header.attributes);
    rest.put_i32(header.last_offset_delta);
    rest.put_i64(header.base_timestamp);
    rest.put_i64(header.max_timestamp);
    rest.put_i64(header.producer_id);
    rest.put_i16(header.producer_epoch);
    rest.put_i32(header.base_sequence);
    rest.put_i32(header.count);
    let checksum = crc32c::crc32c(&bytes[CRC_START..]);
    bytes[CRC_START - 4..CRC_START].copy_from_slice(&checksum.to_be_bytes());
}
