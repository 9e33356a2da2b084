//! Redis commands on whole bitmaps: `BITCOUNT`, `BITPOS` and `BITOP`.

use std::ops::Range;

use super::{Call, CommandError, Done};
use crate::memory::Kind;

/// The arguments `[start [end [BYTE|BIT]]]`.
struct BitRange {
    start: i64,
    end: i64,
    unit_bits: usize,
}

impl BitRange {
    fn read(call: &Call<'_>, at: usize) -> Result<Self, CommandError> {
        let given = call.args.len() - at;
        if given > 3 {
            return Err(CommandError::Syntax);
        }
        Ok(Self {
            start: if given > 0 { call.integer(at)? } else { 0 },
            end: if given > 1 { call.integer(at + 1)? } else { -1 },
            unit_bits: if given > 2 && call.choice(at + 2, ["byte", "bit"])? {
                1
            } else {
                8
            },
        })
    }

    fn bits(&self, value: &[u8]) -> Range<usize> {
        let units = (value.len() * 8 / self.unit_bits) as i64;
        let absolute = |index: i64| {
            if index < 0 {
                (index + units).max(0)
            } else {
                index
            }
        };
        let (start, end) = (absolute(self.start), absolute(self.end).min(units - 1));
        if start > end {
            0..0
        } else {
            start as usize * self.unit_bits..(end as usize + 1) * self.unit_bits
        }
    }
}

/// The bits of byte `at` that are in the range.
fn mask(bits: &Range<usize>, at: usize) -> u8 {
    (0xff >> bits.start.saturating_sub(at * 8)) & (0xff << (at * 8 + 8).saturating_sub(bits.end))
}

pub(super) fn bitcount(call: &mut Call<'_>) -> Done {
    if call.args.len() == 3 {
        return Err(CommandError::Syntax.into());
    }
    let range = BitRange::read(call, 2)?;
    let found = call.read(&call.key(1), Kind::String)?;
    let value = found.map_or(&b""[..], |addr| call.keyspace.entry(addr).value());
    let bits = if range.start < 0 && range.start > range.end {
        0..0
    } else {
        range.bits(value)
    };
    let mut bytes = bits.start / 8..bits.end.div_ceil(8);
    let edges = [bytes.next(), bytes.next_back()]
        .into_iter()
        .flatten()
        .map(|at| value[at] & mask(&bits, at));
    call.reply.integer(
        edges
            .chain(value[bytes].iter().copied())
            .map(|byte| i64::from(byte.count_ones()))
            .sum(),
    );
    Ok(())
}

pub(super) fn bitpos(call: &mut Call<'_>) -> Done {
    let seeks_zero = match call.integer(2)? {
        bit @ (0 | 1) => bit == 0,
        _ => return Err(CommandError::other("The bit argument must be 1 or 0.").into()),
    };
    let range = BitRange::read(call, 3)?;
    let Some(addr) = call.read(&call.key(1), Kind::String)? else {
        call.reply.integer(if seeks_zero { 0 } else { -1 });
        return Ok(());
    };
    let value = call.keyspace.entry(addr).value();
    let bits = range.bits(value);
    let found = (bits.start / 8..bits.end.div_ceil(8)).find_map(|at| {
        let byte = mask(&bits, at) & if seeks_zero { !value[at] } else { value[at] };
        (byte != 0).then(|| at * 8 + byte.leading_zeros() as usize)
    });
    // Without an explicit end, zeros follow the value.
    let padding = (seeks_zero && call.args.len() < 5 && !bits.is_empty()).then_some(bits.end);
    call.reply
        .integer(found.or(padding).map_or(-1, |bit| bit as i64));
    Ok(())
}

pub(super) fn bitop(call: &mut Call<'_>) -> Done {
    let operation = call.arg(1).to_ascii_lowercase();
    match &operation[..] {
        b"not" if call.args.len() > 4 => {
            return Err(
                CommandError::other("BITOP NOT must be called with a single source key.").into(),
            );
        }
        b"and" | b"or" | b"xor" | b"not" => {}
        _ => return Err(CommandError::Syntax.into()),
    }
    let mut result = Vec::new();
    for at in 3..call.args.len() {
        let found = call.read(&call.key(at), Kind::String)?;
        let value = found.map_or(&b""[..], |addr| call.keyspace.entry(addr).value());
        result.resize(result.len().max(value.len()), 0u8);
        let pairs = result.iter_mut().zip(value);
        match &operation[..] {
            b"not" => pairs.for_each(|(to, from)| *to = !from),
            b"xor" => pairs.for_each(|(to, from)| *to ^= from),
            b"and" if at > 3 => {
                pairs.for_each(|(to, from)| *to &= from);
                result[value.len()..].fill(0);
            }
            _ => pairs.for_each(|(to, from)| *to |= from),
        }
    }
    let key = call.key(2);
    if !result.is_empty() {
        call.keyspace.set(&key, &result, None)?;
    } else if let Some(addr) = call.keyspace.lookup_metadata(&key) {
        call.keyspace.delete(addr);
    }
    call.reply.integer(result.len() as i64);
    Ok(())
}
