//! A replica's backup records: the pages of an anti-entropy exchange, keyed by partition. A restore merges them like a peer's,
//! so the parts of several replicas can overlap and differ in age.
//!
//! The parts can also differ in which sources had moved their tagged keys. As between members, a
//! source's pages from before its move come first, so a restore reads such a backup twice.
//! One pass is enough if every part had moved all sources.

use bytes::Bytes;
use prost::Message;
use quorate_store::Read;

use super::message::{Dots, Rows};
use crate::causal::Partition;
use crate::partition_set::PartitionSet;
use crate::replica::{Elsewhere, KeyRange, Layout, Replica, ReplicaError};

const PAGE_BYTES: usize = 128 << 10;

/// Passes the records of every partition to `sink`.
pub fn export<S: Read, E: From<ReplicaError>>(
    replica: &mut Replica<S>,
    layout: Layout,
    mut sink: impl FnMut(&[u8], &[u8]) -> Result<(), E>,
) -> Result<(), E> {
    let last_leaf = ((1u32 << layout.leaf_bits) - 1) as u16;
    for partition in 0..layout.partitions() {
        let mut ranges = vec![KeyRange {
            start: replica.leaf_range(partition, 0).start,
            end: replica.leaf_range(partition, last_leaf).end,
        }];
        while !ranges.is_empty() {
            let (page, remaining) = replica.read_page(partition, &ranges, PAGE_BYTES)?;
            let rows = Rows {
                page,
                version: Dots::of(replica.version(partition)),
                remaining,
                moved: replica.moved().0,
                ..Rows::default()
            };
            // A partition that this replica does not have would only cost the restore a scan.
            if !rows.version.is_empty()
                || replica
                    .tree(partition)
                    .leaves()
                    .iter()
                    .any(|leaf| *leaf != 0)
            {
                sink(&partition.to_be_bytes(), &rows.encode_to_vec())?;
            }
            ranges = rows.remaining;
        }
    }
    Ok(())
}

/// Merges one record if its replica had moved all sources. If it returns false instead, the restore
/// must start again on an empty store, with [`import`].
pub fn import_migrated<S: Read>(
    replica: &mut Replica<S>,
    key: &[u8],
    value: Bytes,
    now_ms: u64,
) -> Result<bool, ReplicaError> {
    let (_, rows) = decode(replica, key, value.clone())?;
    if PartitionSet(rows.moved).count() < replica.layout().partitions().into() {
        return Ok(false);
    }
    // The first record moves all sources, while the store is empty.
    import_moved(replica, key, value, now_ms, |_| Ok(()))?;
    Ok(true)
}

/// Merges one record, unless its partition had moved. Those of a part must arrive in order. Returns
/// whether all records must pass [`import_moved`] afterwards.
pub fn import<S: Read>(
    replica: &mut Replica<S>,
    key: &[u8],
    value: Bytes,
    now_ms: u64,
) -> Result<bool, ReplicaError> {
    let (partition, rows) = decode(replica, key, value)?;
    if !PartitionSet(rows.moved).contains(partition) {
        merge(replica, partition, &rows, now_ms)?;
    }
    Ok(rows.moved != 0)
}

/// The second pass: moves the sources that the record's replica had moved, and merges the record if
/// [`import`] has not. `store` writes the replica's batch after each move, which can be large.
pub fn import_moved<S: Read>(
    replica: &mut Replica<S>,
    key: &[u8],
    value: Bytes,
    now_ms: u64,
    mut store: impl FnMut(&mut Replica<S>) -> Result<(), ReplicaError>,
) -> Result<(), ReplicaError> {
    let (partition, rows) = decode(replica, key, value)?;
    let moved = PartitionSet(rows.moved);
    for source in (moved - replica.moved()).iter() {
        replica.move_keys(source, &Elsewhere::default(), now_ms)?;
        replica.take_changed();
        store(replica)?;
    }
    if moved.contains(partition) {
        merge(replica, partition, &rows, now_ms)?;
    }
    Ok(())
}

fn decode<S: Read>(
    replica: &Replica<S>,
    key: &[u8],
    value: Bytes,
) -> Result<(Partition, Rows), ReplicaError> {
    let partition = Partition::from_be_bytes(key.try_into().map_err(|_| ReplicaError::Malformed)?);
    let rows = Rows::decode(value).map_err(|_| ReplicaError::Malformed)?;
    let mut named = PartitionSet(rows.moved).iter().chain([partition]);
    if named.any(|it| it >= replica.layout().partitions()) {
        return Err(ReplicaError::Malformed);
    }
    Ok((partition, rows))
}

fn merge<S: Read>(
    replica: &mut Replica<S>,
    partition: Partition,
    rows: &Rows,
    now_ms: u64,
) -> Result<(), ReplicaError> {
    let version = rows.version.version();
    replica.merge_page(partition, &rows.page, &version, now_ms)?;
    if rows.remaining.is_empty() {
        replica.adopt(partition, &version);
    }
    // No client watches a restore.
    replica.take_changed();
    Ok(())
}
