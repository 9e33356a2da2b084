//! Encoding and decoding of the uncompressed records in a Kafka record batch.

use std::io::{BufRead, Read};
use std::iter;

use bytes::BufMut;

use crate::reader::DecodeError;

const MAX_VARINT_BYTES: usize = 10;

/// A record that borrows from its batch. Record headers are skipped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Record<'a> {
    /// Its offset in the log.
    pub offset: i64,
    /// Milliseconds since the Unix epoch: the create time or the log append time.
    pub timestamp: i64,
    pub key: Option<&'a [u8]>,
    /// The value; `None` is a tombstone.
    pub value: Option<&'a [u8]>,
}

/// The bases of a batch's offset and timestamp deltas.
#[derive(Clone, Copy)]
pub(crate) struct DeltaBase {
    pub offset: i64,
    pub timestamp: i64,
    /// The log append time, which overrides every record's timestamp.
    pub append_time: Option<i64>,
}

pub(crate) fn records(
    mut rest: &[u8],
    origin: DeltaBase,
) -> impl Iterator<Item = Result<Record<'_>, DecodeError>> {
    iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let record = take_record(&mut rest, origin);
        if record.is_err() {
            rest = &[];
        }
        Some(record)
    })
}

// The leader validates every record. Without inlining, these three functions took a quarter of its time.
#[inline(always)]
pub(crate) fn take_record<'a>(
    rest: &mut &'a [u8],
    origin: DeltaBase,
) -> Result<Record<'a>, DecodeError> {
    let mut own = take_bytes(rest)?.ok_or(DecodeError::Null)?;
    // Record attributes, currently unused.
    take_byte(&mut own)?;
    let made = origin.timestamp.saturating_add(take_varint(&mut own)?);
    Ok(Record {
        timestamp: origin.append_time.unwrap_or(made),
        offset: origin.offset.saturating_add(take_varint(&mut own)?),
        key: take_bytes(&mut own)?,
        value: take_bytes(&mut own)?,
    })
}

/// Replaces `encoded` by the next record of a stream, with its length prefix. `None` if the stream
/// fails or ends within the record.
pub(crate) fn read_record(stream: &mut impl BufRead, encoded: &mut Vec<u8>) -> Option<()> {
    encoded.clear();
    for byte in stream.by_ref().bytes().take(MAX_VARINT_BYTES) {
        encoded.push(byte.ok()?);
        if encoded.last() < Some(&0x80) {
            break;
        }
    }
    let length = u64::try_from(take_varint(&mut &encoded[..]).ok()?).ok()?;
    let read = stream.take(length).read_to_end(encoded).ok()?;
    (read as u64 == length).then_some(())
}

/// Copies encoded records and adds `shift` to each timestamp delta.
pub(crate) fn put_rebased(
    bytes: &mut Vec<u8>,
    mut rest: &[u8],
    shift: i64,
) -> Result<(), DecodeError> {
    while !rest.is_empty() {
        let mut own = take_bytes(&mut rest)?.ok_or(DecodeError::Null)?;
        let mut moved = vec![take_byte(&mut own)?];
        put_varint(&mut moved, take_varint(&mut own)?.wrapping_add(shift));
        put_varint(bytes, (moved.len() + own.len()) as i64);
        bytes.extend_from_slice(&moved);
        bytes.extend_from_slice(own);
    }
    Ok(())
}

#[inline(always)]
pub(crate) fn take_bytes<'a>(rest: &mut &'a [u8]) -> Result<Option<&'a [u8]>, DecodeError> {
    let length = take_varint(rest)?;
    if length == -1 {
        return Ok(None);
    }
    let length = usize::try_from(length).map_err(|_| DecodeError::Length)?;
    let (part, after) = rest
        .split_at_checked(length)
        .ok_or(DecodeError::Truncated)?;
    *rest = after;
    Ok(Some(part))
}

pub(crate) fn put_bytes(bytes: &mut Vec<u8>, part: Option<&[u8]>) {
    put_varint(bytes, part.map_or(-1, |part| part.len() as i64));
    bytes.put_slice(part.unwrap_or_default());
}

/// Reads a zigzag varint.
#[inline(always)]
pub(crate) fn take_varint(rest: &mut &[u8]) -> Result<i64, DecodeError> {
    let mut value = 0u64;
    for shift in (0..u64::BITS).step_by(7) {
        let byte = take_byte(rest)?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok((value >> 1) as i64 ^ -((value & 1) as i64));
        }
    }
    Err(DecodeError::Length)
}

fn take_byte(rest: &mut &[u8]) -> Result<u8, DecodeError> {
    rest.split_off_first()
        .copied()
        .ok_or(DecodeError::Truncated)
}

pub(crate) fn put_varint(bytes: &mut Vec<u8>, number: i64) {
    let mut value = (number << 1 ^ number >> 63) as u64;
    while value >= 0x80 {
        bytes.push(value as u8 | 0x80);
        value >>= 7;
    }
    bytes.push(value as u8);
}
