//! The stored form of the redo log. RocksDB's checksums cover it.
//!
//! ```text
//! key    = FF FF FF FF FF position(2)              above the replica's rows and metadata
//! record = version number(8) entry*                a retired record is empty
//! entry  = key-length(2) value-length(2) key value
//! ```

use bytes::{BufMut, Bytes};
use quorate_store::StateError;

/// The bounds of the log's keys.
pub const FIRST_KEY: &[u8] = &[0xff; 5];
pub const END_KEY: &[u8] = &[0xff; 8];
const VERSION: u8 = 1;
/// The value length of an entry that cancels the earlier ones of its key.
const CANCELLED: u16 = u16::MAX;

/// A key with its new value, or with `None` if the store is current again.
pub type Entry<'a> = (&'a [u8], Option<&'a [u8]>);

pub fn key(position: u16) -> Bytes {
    [FIRST_KEY, &position.to_be_bytes()].concat().into()
}

/// Appends an entry to the record with this number, after a header if it is the first.
pub fn push(record: &mut Vec<u8>, number: u64, (key, value): Entry<'_>) {
    if record.is_empty() {
        record.put_u8(VERSION);
        record.put_u64(number);
    }
    let length = |bytes: &[u8]| u16::try_from(bytes.len()).expect("cached rows are small");
    record.put_u16(length(key));
    record.put_u16(value.map_or(CANCELLED, length));
    record.extend_from_slice(key);
    if let Some(value) = value {
        record.extend_from_slice(value);
    }
}

/// A record's number and its encoded entries.
pub fn split(record: &[u8]) -> Result<(u64, &[u8]), StateError> {
    let (&version, rest) = record.split_first().ok_or_else(malformed)?;
    if version != VERSION {
        return Err(StateError::Unsupported(format!(
            "the redo log has format {version}"
        )));
    }
    let (number, entries) = rest.split_first_chunk().ok_or_else(malformed)?;
    Ok((u64::from_be_bytes(*number), entries))
}

/// Takes the first entry, unless it is malformed.
pub fn take_entry<'a>(entries: &mut &'a [u8]) -> Option<Entry<'a>> {
    let mut length = || Some(u16::from_be_bytes(entries.split_off(..2)?.try_into().ok()?));
    let (key_length, value_length) = (length()?, length()?);
    let key = entries.split_off(..usize::from(key_length))?;
    if value_length == CANCELLED {
        return Some((key, None));
    }
    Some((key, Some(entries.split_off(..usize::from(value_length))?)))
}

pub fn malformed() -> StateError {
    StateError::Corrupt("a record of the redo log is missing or malformed".to_owned())
}
