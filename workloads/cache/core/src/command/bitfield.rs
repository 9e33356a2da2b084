//! Redis's `BITFIELD` and `BITFIELD_RO`: integers of any width at any bit offset of a string.

use std::ops::Range;

use quorate_resp::integer;

use super::{Call, CommandError, Done};
use crate::keyspace::MAX_VALUE_LEN;
use crate::memory::Kind;

#[derive(Clone, Copy)]
enum Overflow {
    Wrap,
    Saturate,
    Fail,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Action {
    Get,
    Set(i64),
    Add(i64),
}

struct Field {
    is_signed: bool,
    width: usize,
    offset: usize,
}

impl Field {
    fn read(encoding: &[u8], offset: &[u8]) -> Result<Self, CommandError> {
        let (is_signed, width) = match (encoding.first(), encoding.get(1..).and_then(integer)) {
            (Some(b'i' | b'I'), Some(width @ 1..=64)) => (true, width),
            (Some(b'u' | b'U'), Some(width @ 1..=63)) => (false, width),
            _ => return Err(CommandError::BitfieldType),
        };
        let offset = match offset {
            [b'#', index @ ..] => integer(index).and_then(|index| index.checked_mul(width)),
            _ => integer(offset),
        };
        let offset = offset
            .filter(|offset| (0..MAX_VALUE_LEN as i64 * 8).contains(offset))
            .ok_or(CommandError::BitOffset)?;
        Ok(Self {
            is_signed,
            width: width as usize,
            offset: offset as usize,
        })
    }

    fn bytes(&self) -> Range<usize> {
        self.offset / 8..(self.offset + self.width).div_ceil(8)
    }

    /// Brings a number into the field's range.
    fn fit(&self, number: i128, overflow: Overflow) -> Option<i128> {
        let span = 1i128 << self.width;
        let min = if self.is_signed { -span / 2 } else { 0 };
        match overflow {
            Overflow::Wrap => Some((number - min).rem_euclid(span) + min),
            Overflow::Saturate => Some(number.clamp(min, min + span - 1)),
            Overflow::Fail => (min..min + span).contains(&number).then_some(number),
        }
    }
}

fn read_operations(call: &Call<'_>) -> Result<Vec<(Field, Action, Overflow)>, CommandError> {
    let (mut operations, mut overflow, mut at) = (Vec::new(), Overflow::Wrap, 2);
    while at < call.args.len() {
        let (action, length) = match (&call.arg(at).to_ascii_lowercase()[..], call.args.len() - at)
        {
            (b"get", 3..) => (Action::Get, 3),
            (b"set", 4..) => (Action::Set(call.integer(at + 3)?), 4),
            (b"incrby", 4..) => (Action::Add(call.integer(at + 3)?), 4),
            (b"overflow", 2..) => {
                overflow = match &call.arg(at + 1).to_ascii_lowercase()[..] {
                    b"wrap" => Overflow::Wrap,
                    b"sat" => Overflow::Saturate,
                    b"fail" => Overflow::Fail,
                    _ => return Err(CommandError::other("Invalid OVERFLOW type specified")),
                };
                at += 2;
                continue;
            }
            _ => return Err(CommandError::Syntax),
        };
        if action != Action::Get && !call.command.is_write() {
            return Err(CommandError::other(
                "BITFIELD_RO only supports the GET subcommand",
            ));
        }
        operations.push((
            Field::read(call.arg(at + 1), call.arg(at + 2))?,
            action,
            overflow,
        ));
        at += length;
    }
    Ok(operations)
}

pub(super) fn bitfield(call: &mut Call<'_>) -> Done {
    let (key, operations) = (call.key(1), read_operations(call)?);
    let mut found = call.read(&key, Kind::String)?;
    let writes = operations
        .iter()
        .filter(|(_, action, _)| *action != Action::Get);
    call.check_edits(&key, writes.clone().count())?;
    let end = writes
        .map(|(field, ..)| field.bytes().end)
        .max()
        .unwrap_or(0);
    if end > found.map_or(0, |addr| call.entry(addr).value().len()) {
        call.keyspace.check_growth(0, end)?;
        let addr = found.map_or_else(|| call.keyspace.set(&key, b"", None), Ok)?;
        found = Some(call.keyspace.splice(&key, addr, end - 1..end, &[0])?);
    }
    call.reply.array(operations.len());
    for (field, action, overflow) in operations {
        let value = found.map_or(&b""[..], |addr| call.keyspace.entry(addr).value());
        let window = field.bytes().fold(0, |bits, at| {
            bits << 8 | i128::from(value.get(at).copied().unwrap_or(0))
        });
        let shift = field.bytes().end * 8 - field.offset - field.width;
        let old = field.fit(window >> shift, Overflow::Wrap).unwrap_or(0);
        let new = match action {
            Action::Get => old,
            Action::Set(number) if field.is_signed => number.into(),
            Action::Set(number) => (number as u64).into(),
            Action::Add(number) => old + i128::from(number),
        };
        let Some(new) = field.fit(new, overflow) else {
            call.reply.null();
            continue;
        };
        call.reply.integer(if matches!(action, Action::Add(_)) {
            new
        } else {
            old
        } as i64);
        if let Some(addr) = found.filter(|_| new != old) {
            let changed = (old ^ new) & ((1 << field.width) - 1);
            let bytes = (window ^ (changed << shift)).to_be_bytes();
            found = Some(call.keyspace.splice(
                &key,
                addr,
                field.bytes(),
                &bytes[bytes.len() - field.bytes().len()..],
            )?);
        }
    }
    Ok(())
}
