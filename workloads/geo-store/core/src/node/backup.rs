//! A replica's backup records: the pages of an anti-entropy exchange, keyed by partition. A restore merges them like a peer's,
//! so the parts of several replicas can overlap and differ in age.

use bytes::Bytes;
use prost::Message;
use quorate_store::Read;

use super::message::{Dots, Rows};
use crate::causal::Partition;
use crate::replica::{KeyRange, Layout, Replica, ReplicaError};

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

/// Merges one record. Those of a part must arrive in order.
pub fn import<S: Read>(
    replica: &mut Replica<S>,
    key: &[u8],
    value: Bytes,
    now_ms: u64,
) -> Result<(), ReplicaError> {
    let partition = Partition::from_be_bytes(key.try_into().map_err(|_| ReplicaError::Malformed)?);
    let rows = Rows::decode(value).map_err(|_| ReplicaError::Malformed)?;
    let version = rows.version.version();
    replica.merge_page(partition, &rows.page, &version, now_ms)?;
    if rows.remaining.is_empty() {
        replica.adopt(partition, &version);
    }
    // No client watches a restore.
    replica.take_changed();
    Ok(())
}
