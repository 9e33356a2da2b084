//! The records in a batch, as long as they are not compressed.

use std::iter;

use bytes::BufMut;

use crate::reader::Malformed;

/// A record as it lies in its batch. Its headers are passed over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Record<'a> {
    /// Its offset in the log.
    pub offset: i64,
    /// Milliseconds since the epoch, as its producer or the broker said.
    pub timestamp: i64,
    /// Its key.
    pub key: Option<&'a [u8]>,
    /// Its value; none says that the key is gone.
    pub value: Option<&'a [u8]>,
}

/// What the records of a batch count from.
#[derive(Clone, Copy)]
pub(crate) struct Origin {
    pub offset: i64,
    pub timestamp: i64,
    /// It holds for all of them, whatever they say.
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

// A leader goes through every record that it takes: as calls these three were a quarter of its time.
#[inline(always)]
pub(crate) fn take_record<'a>(
    rest: &mut &'a [u8],
    origin: Origin,
) -> Result<Record<'a>, Malformed> {
    let mut own = take_part(rest)?.ok_or(Malformed::Null)?;
    // Attributes, of which there are none yet.
    take_byte(&mut own)?;
    let made = origin.timestamp.saturating_add(take_number(&mut own)?);
    Ok(Record {
        timestamp: origin.append_time.unwrap_or(made),
        offset: origin.offset.saturating_add(take_number(&mut own)?),
        key: take_part(&mut own)?,
        value: take_part(&mut own)?,
    })
}

/// Appends records as they lie, but with times that count from so much earlier.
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

/// Seven bits a byte, the lowest first; the sign is the lowest of all.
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
