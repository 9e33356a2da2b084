//! Encoding and decoding of the uncompressed records in a batch.

use std::iter;

use bytes::BufMut;

use crate::reader::Malformed;

/// A record that borrows from its batch. Record headers are skipped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Record<'a> {
    /// Its offset in the log.
    pub offset: i64,
    /// Milliseconds since the Unix epoch: the create time or the log append time.
    pub timestamp: i64,
    /// The key.
    pub key: Option<&'a [u8]>,
    /// The value; `None` is a tombstone.
    pub value: Option<&'a [u8]>,
}

/// The bases of a batch's offset and timestamp deltas.
#[derive(Clone, Copy)]
pub(crate) struct Origin {
    pub offset: i64,
    pub timestamp: i64,
    /// The log append time, which overrides every record's timestamp.
    pub append_time: Option<i64>,
}

pub(crate) fn records(
    mut rest: &[u8],
    origin: Origin,
) -> impl Iterator<Item = Result<Record<'_>, Malformed>> {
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
    origin: Origin,
) -> Result<Record<'a>, Malformed> {
    let mut own = take_part(rest)?.ok_or(Malformed::Null)?;
    // Record attributes, currently unused.
    take_byte(&mut own)?;
    let made = origin.timestamp.saturating_add(take_number(&mut own)?);
    Ok(Record {
        timestamp: origin.append_time.unwrap_or(made),
        offset: origin.offset.saturating_add(take_number(&mut own)?),
        key: take_part(&mut own)?,
        value: take_part(&mut own)?,
    })
}

/// Copies encoded records and adds `shift` to each timestamp delta.
pub(crate) fn put_moved(bytes: &mut Vec<u8>, mut rest: &[u8], shift: i64) -> Result<(), Malformed> {
    while !rest.is_empty() {
        let mut own = take_part(&mut rest)?.ok_or(Malformed::Null)?;
        let mut moved = vec![take_byte(&mut own)?];
        put_number(&mut moved, take_number(&mut own)?.wrapping_add(shift));
        moved.extend_from_slice(own);
        put_part(bytes, Some(&moved));
    }
    Ok(())
}

#[inline(always)]
fn take_part<'a>(rest: &mut &'a [u8]) -> Result<Option<&'a [u8]>, Malformed> {
    let length = take_number(rest)?;
    if length == -1 {
        return Ok(None);
    }
    let length = usize::try_from(length).map_err(|_| Malformed::Length)?;
    let (part, after) = rest.split_at_checked(length).ok_or(Malformed::Short)?;
    *rest = after;
    Ok(Some(part))
}

pub(crate) fn put_part(bytes: &mut Vec<u8>, part: Option<&[u8]>) {
    put_number(bytes, part.map_or(-1, |part| part.len() as i64));
    bytes.put_slice(part.unwrap_or_default());
}

/// Reads a zigzag varint.
#[inline(always)]
fn take_number(rest: &mut &[u8]) -> Result<i64, Malformed> {
    let mut value = 0u64;
    for shift in (0..u64::BITS).step_by(7) {
        let byte = take_byte(rest)?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok((value >> 1) as i64 ^ -((value & 1) as i64));
        }
    }
    Err(Malformed::Length)
}

fn take_byte(rest: &mut &[u8]) -> Result<u8, Malformed> {
    rest.split_off_first().copied().ok_or(Malformed::Short)
}

pub(crate) fn put_number(bytes: &mut Vec<u8>, number: i64) {
    let mut value = (number << 1 ^ number >> 63) as u64;
    while value >= 0x80 {
        bytes.push(value as u8 | 0x80);
        value >>= 7;
    }
    bytes.push(value as u8);
}
