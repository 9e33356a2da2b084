//! The layout of the DynamoDB class of the keyspace.
//!
//! | After the class byte | Value |
//! |---|---|
//! | `a`, stream ID, shard | a shard's changelog |
//! | `c`, table name | the table's definition, or nothing after its deletion |
//! | `d`, table ID, hash, partition key, sort key | an item |
//! | `d`, index ID, hash, partition key, sort key, the item's key | the projected attributes |
//! | `e`, table ID, time, the item's key | a TTL timer |
//! | `j`, table or index ID, task | a background job |
//! | `s`, table name, label | a stream's definition |
//! | `t`, hash, client request token | the digest of a committed transaction |

use std::ops::Range;

use bytes::Bytes;
use md5::{Digest, Md5};
use quorate_kv_store_core::api::Scan;
use quorate_kv_store_core::keys::dynamodb::{CATALOG, DATA, JOBS, STREAMS, TOKENS};
use quorate_kv_store_core::keys::{Class, prefix_end};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::{Error, Result};

/// The size at which a page of a query or a scan ends.
pub const PAGE_BYTES: u32 = 1 << 20;
const RECORD_FORMAT: u8 = 1;

/// The random ID of a table or an index. A recreated table shares no key with its predecessor.
pub type SpaceId = u64;

fn key(section: u8, rest: &[u8]) -> Vec<u8> {
    [&[Class::DynamoDb as u8, section], rest].concat()
}

/// The salted hash that the dynalite emulator uses. The order of partitions in a scan is
/// unspecified, but some tests that were verified on AWS depend on it.
fn hash(bytes: &[u8]) -> [u8; 4] {
    let digest = Md5::new_with_prefix("Outliers")
        .chain_update(bytes)
        .finalize();
    [digest[0], digest[1], digest[2], digest[3]]
}

pub fn table(name: &str) -> Bytes {
    key(CATALOG, name.as_bytes()).into()
}

pub fn jobs() -> Vec<u8> {
    key(JOBS, &[])
}

pub fn job(id: SpaceId, task: u8) -> Bytes {
    [jobs().as_slice(), &id.to_be_bytes(), &[task]]
        .concat()
        .into()
}

pub fn streams() -> Bytes {
    key(STREAMS, &[]).into()
}

pub fn stream(table: &str, label: &str) -> Bytes {
    key(STREAMS, format!("{table}\0{label}").as_bytes()).into()
}

pub fn token(token: &str) -> Bytes {
    key(
        TOKENS,
        &[&hash(token.as_bytes()), token.as_bytes()].concat(),
    )
    .into()
}

/// The prefix of a table's items, or of an index's entries.
pub fn space(id: SpaceId) -> Vec<u8> {
    key(DATA, &id.to_be_bytes())
}

/// The prefix of the items with one partition key.
pub fn partition(id: SpaceId, partition_key: &[u8]) -> Vec<u8> {
    let mut key = space(id);
    key.extend(hash(partition_key));
    push_sized(&mut key, partition_key);
    key
}

/// The hash in an item's key.
pub fn partition_hash(item_key: &[u8]) -> u32 {
    let hash = item_key[2 + size_of::<SpaceId>()..].first_chunk();
    u32::from_be_bytes(*hash.expect("an item's key has a hash"))
}

pub fn push_sized(key: &mut Vec<u8>, part: &[u8]) {
    key.extend(
        u16::try_from(part.len())
            .expect("key sizes are checked")
            .to_be_bytes(),
    );
    key.extend_from_slice(part);
}

/// Appends the start of a sort key. NUL is escaped, so that the terminator sorts below all content.
pub fn push_sort_prefix(key: &mut Vec<u8>, prefix: &[u8]) {
    for byte in prefix {
        key.push(*byte);
        if *byte == 0 {
            key.push(0xff);
        }
    }
}

pub fn push_sort_key(key: &mut Vec<u8>, sort_key: &[u8]) {
    push_sort_prefix(key, sort_key);
    key.extend([0, 0]);
}

pub fn with_prefix(prefix: &[u8]) -> Range<Bytes> {
    Bytes::copy_from_slice(prefix)..prefix_end(prefix)
}

/// One of `total` equal parts of the hash space.
pub fn segment(id: SpaceId, segment: u32, total: u32) -> Range<Bytes> {
    let bound = |segment: u32| match u32::try_from((u64::from(segment) << 32) / u64::from(total)) {
        Ok(hash) => [space(id).as_slice(), &hash.to_be_bytes()].concat().into(),
        Err(_) => prefix_end(&space(id)),
    };
    bound(segment)..bound(segment + 1)
}

pub fn scan(keys: Range<Bytes>, max_items: u32) -> Scan {
    Scan {
        start: keys.start,
        end: keys.end,
        reverse: false,
        max_items,
        max_bytes: PAGE_BYTES,
    }
}

/// Encodes a table's definition or a job: a format version, then JSON.
pub fn encode_record(record: &impl Serialize) -> Bytes {
    let mut bytes = vec![RECORD_FORMAT];
    serde_json::to_writer(&mut bytes, record).expect("a record is representable as JSON");
    bytes.into()
}

pub fn decode_record<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    let record = bytes
        .strip_prefix(&[RECORD_FORMAT])
        .and_then(|json| serde_json::from_slice(json).ok());
    record.ok_or_else(|| {
        Error::internal("A catalog record is corrupt, or has a newer format than this member reads")
    })
}
