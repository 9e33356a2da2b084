//! How RaftCluster lays out its keys in the state store (RocksDB), below the Raft group's prefix.

use bytes::{BufMut, Bytes, BytesMut};
use quorate_store::StateError;

use crate::table::corrupt;

/// The row of the store's counters.
pub(crate) const HEADER: &[u8] = &[0];
/// Current records, by key.
pub(crate) const RECORDS: u8 = 1;
/// Changes, by revision and key.
pub(crate) const HISTORY: u8 = 2;
/// The version index, by key and revision.
pub(crate) const VERSIONS: u8 = 3;
/// Leases, by ID.
pub(crate) const LEASES: u8 = 4;
/// Attached keys, by lease ID and key.
pub(crate) const LEASE_KEYS: u8 = 5;
/// The deadline index, by time and lease ID.
pub(crate) const DEADLINES: u8 = 6;
pub(crate) const LESSOR: &[u8] = &[0x10];
pub(crate) const ALARMS: &[u8] = &[0x11];
pub(crate) const HASH_CHECK: &[u8] = &[0x12];
pub(crate) const IMPORT: &[u8] = &[0x13];

/// The storage key of a client's key.
pub(crate) fn record_key(key: &[u8]) -> Bytes {
    let mut stored = BytesMut::with_capacity(1 + key.len());
    stored.put_u8(RECORDS);
    stored.put_slice(key);
    stored.freeze()
}

/// A storage key that sorts by a number first.
pub(crate) fn numbered_key(space: u8, number: u64, rest: &[u8]) -> Vec<u8> {
    [&[space][..], &number.to_be_bytes(), rest].concat()
}

pub(crate) fn split_numbered_key(stored: &[u8]) -> Result<(u64, &[u8]), StateError> {
    let (number, rest) = stored[1..]
        .split_first_chunk()
        .ok_or_else(|| corrupt("its key is too short"))?;
    Ok((u64::from_be_bytes(*number), rest))
}

/// An entry of the version index. Zero bytes are escaped, and two end the key, so that entries sort
/// by key even if one key is a prefix of another.
pub(crate) fn version_key(key: &[u8], revision: u64) -> Vec<u8> {
    let mut stored = Vec::with_capacity(key.len() + 16);
    stored.push(VERSIONS);
    for byte in key {
        stored.push(*byte);
        if *byte == 0 {
            stored.push(u8::MAX);
        }
    }
    stored.extend([0, 0]);
    stored.extend(revision.to_be_bytes());
    stored
}

pub(crate) fn split_version_key(stored: &[u8]) -> Result<(Vec<u8>, u64), StateError> {
    let Some(([VERSIONS, escaped @ .., 0, 0], revision)) = stored.split_last_chunk() else {
        return Err(corrupt("its key is no index entry"));
    };
    let (mut key, mut is_escape) = (escaped.to_vec(), false);
    key.retain(|byte| !std::mem::replace(&mut is_escape, *byte == 0));
    Ok((key, u64::from_be_bytes(*revision)))
}

/// The exclusive end of a prefix range (etcd's `range_end`). `None` if every byte is 255.
pub(crate) fn prefix_end(prefix: &[u8]) -> Option<Bytes> {
    let keep = prefix.iter().rposition(|byte| *byte != u8::MAX)?;
    let mut end = prefix[..=keep].to_vec();
    end[keep] += 1;
    Some(end.into())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn prefix_end_drops_trailing_ff_bytes() {
        assert_eq!(prefix_end(b"ab").unwrap(), &b"ac"[..]);
        assert_eq!(prefix_end(b"a\xff\xff").unwrap(), &b"b"[..]);
        assert_eq!(prefix_end(b"\xff"), None);
        assert_eq!(prefix_end(b""), None);
    }

    proptest! {
        #[test]
        fn exactly_the_keys_with_the_prefix_lie_below_its_successor(
            prefix in prop::collection::vec(prop::sample::select(vec![0u8, 1, 254, 255]), 1..4),
            key in prop::collection::vec(prop::sample::select(vec![0u8, 1, 254, 255]), 0..6),
        ) {
            let inside = key >= prefix && prefix_end(&prefix).is_none_or(|end| key < end.to_vec());
            prop_assert_eq!(inside, key.starts_with(&prefix));
        }
    }
}
