//! The encoding of state changes in checkpoints and handoffs.
//!
//! A record is two varints, the key and the value. The first varint is the key's length. The second
//! is the value's length plus one, or zero for a deletion.

use bytes::{Buf, Bytes};
use prost::encoding::{decode_varint, encode_varint};

/// An upper bound on the size of a record, if its key and value are below 4 GiB.
pub fn max_length(key: &[u8], value: Option<&[u8]>) -> usize {
    10 + key.len() + value.map_or(0, <[u8]>::len)
}

/// Appends a record.
pub fn encode(key: &[u8], value: Option<&[u8]>, out: &mut Vec<u8>) {
    encode_varint(key.len() as u64, out);
    encode_varint(value.map_or(0, |value| value.len() as u64 + 1), out);
    out.extend_from_slice(key);
    out.extend_from_slice(value.unwrap_or(&[]));
}

/// Takes the first record from `input`. Leaves `input` unchanged if that record is incomplete.
pub fn decode(input: &mut Bytes) -> Option<(Bytes, Option<Bytes>)> {
    let mut rest = &input[..];
    let key = decode_varint(&mut rest).ok()?;
    let value = decode_varint(&mut rest).ok()?.checked_sub(1);
    if key == 0 || key.checked_add(value.unwrap_or(0))? > rest.len() as u64 {
        return None;
    }
    input.advance(input.len() - rest.len());
    let key = input.split_to(key as usize);
    Some((key, value.map(|length| input.split_to(length as usize))))
}
