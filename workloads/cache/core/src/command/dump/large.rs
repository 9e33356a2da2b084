//! Restores a large collection part by part. Decoded as a whole, it would take many times its memory.

use quorate_cache_formats::{RdbError, Value, payload};

use super::{convert, malformed};
use crate::collection::{Collection, Edit};
use crate::command::Stop;
use crate::keyspace::{Keyspace, WriteError};
use crate::memory::Kind;

/// Returns `None` for a short payload, and for one that has no parts.
pub(super) fn decode(keyspace: &Keyspace, bytes: &[u8]) -> Result<Option<Collection>, Stop> {
    if bytes.len() <= keyspace.large_bytes() {
        return Ok(None);
    }
    let max_bytes = keyspace.max_result_bytes();
    let mut collection: Option<Collection> = None;
    let Some(parts) = payload::decode_parts(bytes, max_bytes + bytes.len()) else {
        return Ok(None);
    };
    for part in parts {
        let part = part.map_err(|error| match error {
            RdbError::TooLarge => WriteError::OutOfMemory.into(),
            _ => malformed(),
        })?;
        keyspace.check_growth(0, part.strings().map(Vec::len).max().unwrap_or(0))?;
        let count = match &part {
            Value::Hash(fields) => fields.len(),
            _ => part.strings().count(),
        };
        let (kind, encoded) = convert::to_native(part, keyspace.hashing())?;
        let kind = if kind == Kind::Hash {
            Kind::HashTable
        } else {
            kind
        };
        let collection = collection.get_or_insert_with(|| Collection::unpacked(kind));
        let expected = collection.len() + count;
        collection.apply(Edit::Extend(&encoded), keyspace.hashing());
        (0..count).for_each(|_| keyspace.progress.step());
        // A member that an earlier part has too.
        if collection.len() < expected {
            return Err(malformed());
        }
        if collection.bytes() > max_bytes {
            return Err(WriteError::OutOfMemory.into());
        }
    }
    let collection = collection.filter(|it| it.len() > 0);
    collection.map(Some).ok_or_else(malformed)
}
