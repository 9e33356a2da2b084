//! The payload of `DUMP` and `RESTORE`: a type byte, the value, the RDB version and a CRC-64.

use crc_fast::CrcAlgorithm::Crc64Redis;

use crate::error::{RdbError, Result, check};
use crate::input::Input;
use crate::value::Value;
use crate::{decode, types};

/// Completes a type byte and a value to a payload.
pub fn append_footer(payload: &mut Vec<u8>) {
    // A server refuses versions above its own, and Redis 5 and 6 have version 9.
    let is_stream = payload.first() == Some(&types::STREAM_2);
    payload.extend(u16::to_le_bytes(if is_stream { 10 } else { 9 }));
    payload.extend(crc_fast::checksum(Crc64Redis, payload).to_le_bytes());
}

/// Decodes a payload into about `max_bytes` of memory at most.
pub fn decode(payload: &[u8], max_bytes: usize) -> Result<Value> {
    let (mut body, version) = payload
        .split_last_chunk()
        .filter(|(rest, checksum)| crc_fast::checksum(Crc64Redis, rest).to_le_bytes() == **checksum)
        .and_then(|(rest, _)| rest.split_last_chunk())
        .ok_or(RdbError::Checksum)?;
    let mut input = Input::new(&mut body, max_bytes);
    let type_byte = input.byte()?;
    let value = decode::value(&mut input, type_byte, u16::from_le_bytes(*version))?;
    check(body.is_empty(), "bytes after the value")?;
    check(!value.is_empty(), "empty collection")?;
    Ok(value)
}
