//! The payload that `DUMP` returned until 0.4.0: the value as it is replicated, its type, a format
//! version and a CRC-32C.

use crate::memory::Kind;
use crate::memory::fields::{fields, write_name, write_value};

const VERSION: u8 = 1;

/// A hash without its deleted fields, and without any malformed tail.
fn live_fields(hash: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    for field in fields(hash) {
        write_name(&mut out, field.name);
        write_value(&mut out, field.value);
    }
    out
}

pub(super) fn is_valid_hash(hash: &[u8]) -> bool {
    let mut names = std::collections::BTreeSet::new();
    !hash.is_empty()
        && fields(hash).all(|field| names.insert(field.name))
        && live_fields(hash) == hash
}

pub(super) fn open(payload: &[u8]) -> Option<(Kind, &[u8])> {
    let (body, checksum) = payload.split_last_chunk()?;
    match body {
        [value @ .., kind, VERSION] if crc32c::crc32c(body).to_le_bytes() == *checksum => {
            let kind = Kind::from_bits(*kind)
                .filter(|kind| !matches!(kind, Kind::HashTable | Kind::Demoted))?;
            Some((kind, value))
        }
        _ => None,
    }
}
