//! The headers of a Kafka record, which follow its value.

use crate::reader::DecodeError;
use crate::records::{put_bytes, put_varint, take_bytes, take_varint};

/// A header's name and value.
pub type Header<'a> = (&'a [u8], Option<&'a [u8]>);

/// Appends the encoding of a record's headers.
pub fn encode_headers(headers: &[Header<'_>], bytes: &mut Vec<u8>) {
    put_varint(bytes, headers.len() as i64);
    for (name, value) in headers {
        put_bytes(bytes, Some(name));
        put_bytes(bytes, *value);
    }
}

/// Decodes the headers of a whole encoded record.
///
/// # Errors
/// The record is malformed.
pub fn record_headers(mut record: &[u8]) -> Result<Vec<Header<'_>>, DecodeError> {
    let content = take_bytes(&mut record)?.ok_or(DecodeError::Null)?;
    // Skip the attributes, the two deltas, the key and the value.
    let rest = &mut content.get(1..).ok_or(DecodeError::Truncated)?;
    take_varint(rest)?;
    take_varint(rest)?;
    take_bytes(rest)?;
    take_bytes(rest)?;
    let mut headers = Vec::new();
    for _ in 0..take_varint(rest)? {
        headers.push((
            take_bytes(rest)?.ok_or(DecodeError::Null)?,
            take_bytes(rest)?,
        ));
    }
    Ok(headers)
}
