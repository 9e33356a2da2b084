//! Builds Kafka record batches, for internal topics, tools and tests.

use crate::batch::{BatchHeader, NO_PRODUCER, TRANSACTIONAL, write_header};
use crate::records::{put_bytes, put_varint};

/// A record to encode.
#[derive(Clone, Copy, Debug, Default)]
pub struct NewRecord<'a> {
    /// Milliseconds since the epoch.
    pub timestamp: i64,
    pub key: Option<&'a [u8]>,
    /// The value; `None` is a tombstone.
    pub value: Option<&'a [u8]>,
}

/// The producer id, epoch and base sequence of a batch.
#[derive(Clone, Copy, Debug)]
pub struct ProducerStamp {
    /// The producer's id.
    pub producer: i64,
    pub epoch: i16,
    /// The sequence number of the first record.
    pub sequence: i32,
}

impl ProducerStamp {
    /// A non-idempotent producer, whose retries can duplicate records.
    pub const NONE: Self = Self {
        producer: NO_PRODUCER,
        epoch: -1,
        sequence: -1,
    };
}

/// Encodes an uncompressed batch with base offset 0.
#[must_use]
pub fn build_batch(records: &[NewRecord<'_>], stamp: ProducerStamp) -> Vec<u8> {
    build(records, stamp, 0)
}

/// Like [`build_batch`], for a batch that is part of a transaction.
#[must_use]
pub fn build_transactional_batch(records: &[NewRecord<'_>], stamp: ProducerStamp) -> Vec<u8> {
    build(records, stamp, TRANSACTIONAL)
}

/// Encodes a batch of records, each with the result of [`crate::encode_headers`] or an empty slice.
#[must_use]
pub fn build_batch_with_headers(
    records: &[(NewRecord<'_>, &[u8])],
    stamp: ProducerStamp,
    is_transactional: bool,
) -> Vec<u8> {
    let attributes = if is_transactional { TRANSACTIONAL } else { 0 };
    encode(records.iter().copied(), stamp, attributes)
}

pub(crate) fn build(records: &[NewRecord<'_>], stamp: ProducerStamp, attributes: i16) -> Vec<u8> {
    encode(
        records.iter().map(|record| (*record, &[][..])),
        stamp,
        attributes,
    )
}

fn encode<'a>(
    records: impl ExactSizeIterator<Item = (NewRecord<'a>, &'a [u8])> + Clone,
    stamp: ProducerStamp,
    attributes: i16,
) -> Vec<u8> {
    let (mut bytes, mut own) = (vec![0; BatchHeader::BYTES], vec![0]);
    let timestamps = records.clone().map(|(record, _)| record.timestamp);
    let base_timestamp = timestamps.clone().next().unwrap_or(0);
    for (delta, (record, headers)) in (0..).zip(records.clone()) {
        // The first byte holds the record attributes, which are unused.
        own.truncate(1);
        put_varint(&mut own, record.timestamp - base_timestamp);
        put_varint(&mut own, delta);
        put_bytes(&mut own, record.key);
        put_bytes(&mut own, record.value);
        own.extend_from_slice(if headers.is_empty() { &[0] } else { headers });
        put_bytes(&mut bytes, Some(&own));
    }
    let count = records.len() as i32;
    let header = BatchHeader {
        base_offset: 0,
        length: bytes.len(),
        leader_epoch: -1,
        attributes,
        last_offset_delta: (count - 1).max(0),
        base_timestamp,
        max_timestamp: timestamps.max().unwrap_or(0),
        producer_id: stamp.producer,
        producer_epoch: stamp.epoch,
        base_sequence: stamp.sequence,
        count,
        checksum: 0,
    };
    write_header(&mut bytes, &header);
    bytes
}
