//! The layout of the local store.
//!
//! | key | value |
//! |---|---|
//! | key group, slot (4 bytes), the node's key | the node's value |
//! | `0xff`, key group | the group's marker: the cluster ID, and the checkpoint that it has reached |

use bytes::Bytes;
use quorate_store::{BatchWrite, Read, StateError};

/// The slot of the sources' and sinks' snapshots. Nodes have higher ones.
pub const CONNECTOR_SLOT: u32 = 0;
pub(crate) const PREFIX_BYTES: usize = 5;
const MARKERS: u8 = 0xff;

/// The start of the keys of one slot in one key group.
pub fn prefix(group: usize, slot: u32) -> [u8; PREFIX_BYTES] {
    let [a, b, c, d] = slot.to_be_bytes();
    [group as u8, a, b, c, d]
}

pub(crate) fn group_of(key: &[u8]) -> usize {
    key[0].into()
}

pub(crate) fn slot_of(key: &[u8]) -> u32 {
    let slot = key[1..].first_chunk().expect("a key starts with a prefix");
    u32::from_be_bytes(*slot)
}

pub(crate) fn is_marker(key: &[u8]) -> bool {
    key.first() == Some(&MARKERS)
}

/// Whether a key is in the slot of a node.
pub(crate) fn is_of_node(key: &[u8]) -> bool {
    key.get(1..PREFIX_BYTES)
        .is_some_and(|slot| slot != CONNECTOR_SLOT.to_be_bytes())
}

/// The checkpoint that a key group has reached. A crash may have left parts of later ones, which
/// is harmless because applying a delta is idempotent.
pub fn read_marker(
    store: &dyn Read,
    cluster_id: u64,
    group: usize,
) -> Result<Option<u64>, StateError> {
    let stored = store.get(&[MARKERS, group as u8])?;
    let epoch = stored.and_then(|it| it.strip_prefix(&cluster_id.to_be_bytes())?.try_into().ok());
    Ok(epoch.map(u64::from_be_bytes))
}

pub(crate) fn put_marker(cluster_id: u64, group: usize, epoch: u64) -> BatchWrite {
    let value = [cluster_id.to_be_bytes(), epoch.to_be_bytes()].concat();
    BatchWrite::Put(vec![MARKERS, group as u8].into(), value.into())
}

pub(crate) fn delete_marker(group: usize) -> BatchWrite {
    BatchWrite::Delete(vec![MARKERS, group as u8].into())
}

/// Deletes a range unless it is empty, since range tombstones slow down reads.
pub(crate) fn delete_range(
    store: &dyn Read,
    from: &[u8],
    to: &[u8],
) -> Result<Option<BatchWrite>, StateError> {
    let mut write = None;
    store.scan(from, to, &mut |_, _| {
        write = Some(BatchWrite::DeleteRange(
            Bytes::copy_from_slice(from),
            Bytes::copy_from_slice(to),
        ));
        false
    })?;
    Ok(write)
}
