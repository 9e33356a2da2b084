//! Storage keys. All rows of a key are contiguous, and the children of a row sort in the byte order of their names.
//!
//! ```text
//! head row  = bucket(2) length key
//! child row = parent marker-kind name 00      a 00 in the name is written as 00 FF
//! metadata  = FF FF FF FF ...                 above all rows
//! ```

use bytes::Bytes;

use super::codec::{Decoder, put_bytes};
use super::entry::Kind;
use super::{KeyHash, KeyRange, Layout};
use crate::api::{MAX_DEPTH, MAX_NAME_BYTES};
use crate::causal::Partition;
use crate::partition_set::PartitionSet;

/// The prefix of everything that is not a row. No key is long enough for its length to start with FF FF.
pub const METADATA: [u8; 4] = [0xff; 4];

impl Layout {
    pub(super) fn buckets(self) -> u32 {
        1 << (self.partition_bits + self.leaf_bits)
    }

    pub(super) fn bucket_of_hash(self, hash: u64) -> u16 {
        ((hash >> 48) >> (16 - self.partition_bits - self.leaf_bits)) as u16
    }

    pub(super) fn bucket(self, partition: Partition, leaf: u16) -> u32 {
        (u32::from(partition) << self.leaf_bits) + u32::from(leaf)
    }

    /// The partition and leaf of a bucket.
    pub(super) fn split(self, bucket: u16) -> (Partition, u16) {
        let bucket = u32::from(bucket);
        let leaf = bucket & ((1 << self.leaf_bits) - 1);
        ((bucket >> self.leaf_bits) as u16, leaf as u16)
    }

    pub(super) fn partition_range(self, partition: Partition) -> KeyRange {
        let first = self.bucket(partition, 0);
        bucket_range(first, first + (1 << self.leaf_bits))
    }

    /// The storage key of a key's head row, once these sources have moved.
    pub(super) fn head_key(self, key: &[u8], hash: KeyHash, moved: PartitionSet) -> Bytes {
        let mut out = Vec::with_capacity(key.len() + 3 + usize::from(key.len() >= 0x80));
        out.extend_from_slice(&self.bucket_of_key(hash, moved).to_be_bytes());
        put_bytes(&mut out, key);
        out.into()
    }

    /// The hash of a storage key's user key, if the storage key is well-formed and in its bucket, moved or not.
    pub(super) fn verify(self, key: &[u8]) -> Option<u64> {
        let user_key = user_key(key).filter(|key| key.len() <= MAX_NAME_BYTES)?;
        let (hash, bucket) = (KeyHash::of(user_key), bucket_of(key));
        let is_placed =
            bucket == self.bucket_of_hash(hash.key) || Some(bucket) == self.tag_bucket(hash);
        (is_placed && path(key).is_some()).then_some(hash.key)
    }
}

/// The storage keys of the buckets `first..end`.
pub fn bucket_range(first: u32, end: u32) -> KeyRange {
    let bound = |bucket: u32| match u16::try_from(bucket) {
        Ok(bucket) => Bytes::copy_from_slice(&bucket.to_be_bytes()),
        Err(_) => Bytes::from_static(&METADATA),
    };
    KeyRange {
        start: bound(first),
        end: bound(end),
    }
}

pub fn bucket_of(key: &[u8]) -> u16 {
    key.first_chunk()
        .map_or(0, |bucket| u16::from_be_bytes(*bucket))
}

pub fn user_key(key: &[u8]) -> Option<&[u8]> {
    Decoder::new(key.get(2..)?).slice()
}

/// The length of the prefix that is the storage key of the head row.
pub fn head_length(key: &[u8]) -> Option<usize> {
    let mut input = Decoder::new(key.get(2..)?);
    input.slice()?;
    Some(key.len() - input.remaining())
}

pub fn is_head(key: &[u8]) -> bool {
    head_length(key) == Some(key.len())
}

pub fn child_key(parent: &[u8], marker: Kind, name: &[u8]) -> Bytes {
    let mut out = Vec::with_capacity(parent.len() + name.len() + 2);
    out.extend_from_slice(parent);
    out.push(marker.code());
    for &byte in name {
        out.push(byte);
        if byte == 0 {
            out.push(0xff);
        }
    }
    out.push(0);
    out.into()
}

/// The first storage key after a row and its descendants.
pub fn subtree_end(key: &[u8]) -> Bytes {
    [key, &[0xff]].concat().into()
}

/// The storage keys of the rows below one kind of marker.
pub fn children_range(parent: &[u8], marker: Kind) -> KeyRange {
    let bound = |code: u8| [parent, &[code]].concat().into();
    KeyRange {
        start: bound(marker.code()),
        end: bound(marker.code() + 1),
    }
}

/// Like [`children_range`], from the first child after the one named `after`.
pub fn children_after(parent: &[u8], marker: Kind, after: Option<&[u8]>) -> KeyRange {
    let mut range = children_range(parent, marker);
    if let Some(name) = after {
        range.start = subtree_end(&child_key(parent, marker, name));
    }
    range
}

/// Sorts ranges, and joins those that touch.
pub fn coalesce(ranges: &mut Vec<KeyRange>) {
    ranges.sort_by(|a, b| a.start.cmp(&b.start));
    ranges.dedup_by(|next, previous| {
        let touches = next.start <= previous.end;
        if touches && next.end > previous.end {
            previous.end = next.end.clone();
        }
        touches
    });
}

/// The length of the prefix that is the storage key of a child of the row `key[..parent]`.
pub fn child_length(key: &[u8], parent: usize) -> Option<usize> {
    let mut at = parent + 1;
    loop {
        at += key.get(at..)?.iter().position(|byte| *byte == 0)? + 1;
        if key.get(at) != Some(&0xff) {
            return Some(at);
        }
    }
}

/// The name of a direct child of the row `key[..parent]`.
pub fn child_name(key: &[u8], parent: usize) -> Bytes {
    let mut name = Vec::with_capacity(key.len() - parent - 2);
    let mut bytes = key[parent + 1..key.len() - 1].iter();
    while let Some(&byte) = bytes.next() {
        name.push(byte);
        if byte == 0 {
            bytes.next();
        }
    }
    name.into()
}

/// The names from the head row down to this one, if they are well-formed.
pub fn path(key: &[u8]) -> Option<Vec<Bytes>> {
    let mut names = Vec::new();
    let mut parent = head_length(key)?;
    while let Some(&code) = key.get(parent) {
        let end = child_length(key, parent)?;
        let name = child_name(&key[..end], parent);
        if !Kind::from_code(code)?.is_marker()
            || name.len() > MAX_NAME_BYTES
            || names.len() > MAX_DEPTH
        {
            return None;
        }
        names.push(name);
        parent = end;
    }
    Some(names)
}

/// The marker kind and the encoded name's length of a child row; `None` for a head row.
pub fn last_segment(key: &[u8]) -> Option<(Kind, usize)> {
    let mut parent = head_length(key)?;
    loop {
        let end = child_length(key, parent)?;
        if end == key.len() {
            return Some((Kind::from_code(key[parent])?, end - parent - 2));
        }
        parent = end;
    }
}

/// For a child of a collection that only Redis commands write, the prefix of all its children.
pub fn redis_collection(key: &[u8]) -> Option<&[u8]> {
    let head = head_length(key)?;
    let is_child = Kind::from_code(*key.get(head)?)?.is_redis_collection()
        && child_length(key, head) == Some(key.len());
    is_child.then(|| &key[..=head])
}
