//! The encoding of records between a sink and its outbox, and in checkpoints.
//!
//! A record is a 64-bit timestamp, then its key, value and headers. Each has a 32-bit length, which
//! is all ones for null.

use bytes::{Buf, BufMut};
use quorate_kafka::NewRecord;
use quorate_kafka_client::ProducerRecord;

const NULL: u32 = u32::MAX;

pub(super) fn put(bytes: &mut Vec<u8>, (record, headers): ProducerRecord<'_>) {
    bytes.put_i64(record.timestamp);
    for part in [record.key, record.value, Some(headers)] {
        bytes.put_u32(part.map_or(NULL, |part| part.len() as u32));
        bytes.extend_from_slice(part.unwrap_or(&[]));
    }
}

/// Decodes the next record; `None` if it is truncated.
pub(super) fn take<'a>(rest: &mut &'a [u8]) -> Option<ProducerRecord<'a>> {
    let timestamp = rest.try_get_i64().ok()?;
    let mut part = || match rest.try_get_u32().ok()? {
        NULL => Some(None),
        length => rest.split_off(..length as usize).map(Some),
    };
    Some((
        NewRecord {
            timestamp,
            key: part()?,
            value: part()?,
        },
        part()??,
    ))
}
