//! Builds record batches, for internal topics, tools and tests.

use crate::batch::{BatchHead, NO_PRODUCER, seal};
use crate::records::{put_number, put_part};

/// A record to encode.
#[derive(Clone, Copy, Debug, Default)]
pub struct NewRecord<'a> {
    /// Milliseconds since the epoch.
    pub timestamp: i64,
    /// The key.
    pub key: Option<&'a [u8]>,
    /// The value; `None` is a tombstone.
    pub value: Option<&'a [u8]>,
}

/// The producer id, epoch and base sequence of a batch.
#[derive(Clone, Copy, Debug)]
pub struct Stamp {
    /// The producer's id.
    pub producer: i64,
    /// Its epoch.
    pub epoch: i16,
    /// The sequence number of the first record.
    pub sequence: i32,
}

impl Stamp {
    /// A non-idempotent producer, whose retries can duplicate records.
    pub const NONE: Self = Self {
        producer: NO_PRODUCER,
        epoch: -1,
        sequence: -1,
    };
}

/// Encodes an uncompressed batch with base offset 0.
#[must_use]
pub fn batch_of(records: &[NewRecord<'_>], stamp: Stamp) -> Vec<u8> {
    let mut bytes = vec![0; BatchHead::BYTES];
    let base_timestamp = records.first().map_or(0, |record| record.timestamp);
    for (delta, record) in (0..).zip(records) {
        let mut own = vec![0];
        put_number(&mut own, record.timestamp - base_timestamp);
        put_number(&mut own, delta);
        put_part(&mut own, record.key);
        put_part(&mut own, record.value);
        // No headers.
        put_number(&mut own, 0);
        put_part(&mut bytes, Some(&own));
    }
    let count = records.len() as i32;
    let head = BatchHead {
        base_offset: 0,
        length: bytes.len(),
        leader_epoch: -1,
        attributes: 0,
        last_delta: (count - 1).max(0),
        base_timestamp,
        newest_timestamp: records
            .iter()
            .map(|record| record.timestamp)
            .max()
            .unwrap_or(0),
        producer: stamp.producer,
        producer_epoch: stamp.epoch,
        first_sequence: stamp.sequence,
        count,
        checksum: 0,
    };
    seal(&mut bytes, &head);
    bytes
}
