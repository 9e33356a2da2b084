//! What a replica stores besides rows: the format version, the version vectors, the pruned
//! updates, the replication layer's local state and the indexes of collections.

use bytes::Bytes;
use quorate_store::{Read, StateError};

use super::Layout;
use super::buffer::WriteBuffer;
use super::encoding::VERSION;
use super::keys::METADATA;
use crate::causal::{Actor, Dot, Partition, VersionVector};
use crate::partition_set::PartitionSet;

const FORMAT: &[u8] = b"f";
const LOCAL_STATE: &[u8] = b"l";
/// Followed by the common prefix of a collection's rows. Releases without indexes ignore these two.
const INDEXES: &[u8] = b"i";
/// Followed by a partition.
const CHECKPOINTS: &[u8] = b"c";

/// A stored version vector of each partition. Its key is followed by partition and actor, so that
/// an update rewrites only its own sequence number.
#[derive(Clone, Copy)]
#[repr(u8)]
pub enum Vector {
    /// See [`super::Replica::version`].
    Version = b'v',
    /// See [`super::Replica::pruned`]. Releases up to 0.5.0 ignore it.
    Pruned = b'p',
}

fn key(parts: &[&[u8]]) -> Bytes {
    let mut key = METADATA.to_vec();
    parts.iter().for_each(|part| key.extend_from_slice(part));
    key.into()
}

pub fn index_key(prefix: &[u8]) -> Bytes {
    [&METADATA, INDEXES, prefix].concat().into()
}

pub fn checkpoint_key(partition: Partition) -> Bytes {
    key(&[CHECKPOINTS, &partition.to_be_bytes()])
}

fn versions_range(which: Vector, partition: Partition) -> (Bytes, Bytes) {
    let start = key(&[&[which as u8], &partition.to_be_bytes()]);
    let end = [&start[..], &[0xff; 9]].concat().into();
    (start, end)
}

/// Follows the format once the store has a row that release 3 would take for corruption.
const REDIS_TYPES: &[u8] = &[2];
/// Takes the place of [`REDIS_TYPES`] once keys are placed by their hash tags.
const HASH_TAGS: &[u8] = &[3];
/// The sources that have moved, one bit each.
const MOVED: &[u8] = b"t";

fn format_of(layout: Layout) -> [u8; 3] {
    [VERSION, layout.partition_bits as u8, layout.leaf_bits as u8]
}

/// Makes release 3 refuse the store as one of a newer version.
pub fn mark_redis_types<S: Read>(buffer: &mut WriteBuffer<S>, layout: Layout) {
    buffer.write(
        key(&[FORMAT]),
        Some([&format_of(layout), REDIS_TYPES].concat().into()),
    );
}

/// Records the moved sources, and makes releases up to 4 refuse the store as one of a newer version.
pub fn write_moved<S: Read>(buffer: &mut WriteBuffer<S>, layout: Layout, moved: PartitionSet) {
    let format = [&format_of(layout), HASH_TAGS].concat();
    buffer.write(key(&[FORMAT]), Some(format.into()));
    buffer.write(key(&[MOVED]), Some(moved.0.to_be_bytes().to_vec().into()));
}

pub fn read_moved<S: Read>(buffer: &WriteBuffer<S>) -> Result<PartitionSet, StateError> {
    let Some(stored) = buffer.get(&key(&[MOVED]))? else {
        return Ok(PartitionSet::default());
    };
    let bits = stored[..].try_into().map_err(|_| {
        StateError::Corrupt("the set of partitions with hash tags is malformed".to_owned())
    })?;
    Ok(PartitionSet(u64::from_be_bytes(bits)))
}

/// Checks the format of the store, or records it in an empty store. Returns whether it was empty.
pub fn check_format<S: Read>(
    buffer: &mut WriteBuffer<S>,
    layout: Layout,
) -> Result<bool, StateError> {
    let expected = format_of(layout);
    match buffer.get(&key(&[FORMAT]))? {
        Some(found)
            if matches!(
                found.strip_prefix(&expected),
                Some([] | REDIS_TYPES | HASH_TAGS)
            ) =>
        {
            Ok(false)
        }
        Some(found) => Err(StateError::Unsupported(format!(
            "the store has format and layout {:?}, but this build uses {expected:?}",
            &found[..]
        ))),
        None => {
            buffer.scan(&[], &key(&[&[0xff]]), &mut |_, _| {
                Err(StateError::Corrupt(
                    "it has data but no format version".to_owned(),
                ))
            })?;
            buffer.write(key(&[FORMAT]), Some(Bytes::copy_from_slice(&expected)));
            Ok(true)
        }
    }
}

pub fn read_local_state<S: Read>(buffer: &WriteBuffer<S>) -> Result<Bytes, StateError> {
    Ok(buffer.get(&key(&[LOCAL_STATE]))?.unwrap_or_default())
}

pub fn write_local_state<S: Read>(buffer: &mut WriteBuffer<S>, state: Bytes) {
    buffer.write(key(&[LOCAL_STATE]), Some(state));
}

pub fn read_version<S: Read>(
    buffer: &WriteBuffer<S>,
    which: Vector,
    partition: Partition,
) -> Result<VersionVector, StateError> {
    let (start, end) = versions_range(which, partition);
    let mut vector = VersionVector::default();
    buffer.scan(&start, &end, &mut |key, value| {
        let (Ok(actor), Ok(seq)) = (key[start.len()..].try_into(), value.try_into()) else {
            return Err(StateError::Corrupt(format!(
                "the version vector of partition {partition} is malformed"
            )));
        };
        vector.advance(Dot {
            actor: Actor::from_be_bytes(actor),
            seq: u64::from_be_bytes(seq),
        });
        Ok(true)
    })?;
    Ok(vector)
}

pub fn write_version<S: Read>(
    buffer: &mut WriteBuffer<S>,
    which: Vector,
    partition: Partition,
    dot: Dot,
) {
    let key = key(&[
        &[which as u8],
        &partition.to_be_bytes(),
        &dot.actor.to_be_bytes(),
    ]);
    buffer.write(key, Some(Bytes::copy_from_slice(&dot.seq.to_be_bytes())));
}

pub fn delete_versions<S: Read>(buffer: &mut WriteBuffer<S>, partition: Partition) {
    for which in [Vector::Version, Vector::Pruned] {
        let (start, end) = versions_range(which, partition);
        buffer.delete_range(start, end);
    }
}
