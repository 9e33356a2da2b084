//! The tombstone of a destroyed replica: the log index at which it was no longer a member.
//!
//! A destroyed replica has forgotten entries that it acknowledged. So it grants no vote, and takes
//! part again only from a snapshot beyond its tombstone. Its term and vote stay in the WAL.

use bytes::Bytes;
use quorate_raft::Index;
use quorate_store::{Batch, BatchWrite, Read, StateError, StateStore};

use crate::keys::{self, Space};
use crate::meta::damaged;
use crate::types::GroupId;

/// The tombstone of a group that no longer exists on any member.
pub(crate) const GROUP_DELETED: Index = Index::MAX;

const KEY: &[u8] = b"tombstone";

pub(crate) fn read(read: &dyn Read, group: GroupId) -> Result<Option<Index>, StateError> {
    let Some(value) = read.get(&keys::key(group, Space::Meta, KEY))? else {
        return Ok(None);
    };
    let index = value[..]
        .try_into()
        .map_err(|error| damaged(group, error))?;
    Ok(Some(Index::from_be_bytes(index)))
}

/// Atomically and durably replaces a group's state with a tombstone.
pub(crate) fn write(
    store: &dyn StateStore,
    group: GroupId,
    index: Index,
) -> Result<(), StateError> {
    let value = Bytes::copy_from_slice(&index.to_be_bytes());
    let tombstone = BatchWrite::Put(keys::key(group, Space::Meta, KEY), value);
    store.write(Batch {
        writes: vec![keys::delete_group(group), tombstone],
    })?;
    store.flush()
}
