//! The tasks that write to the local store. No two run on the same key group at a time.

use std::sync::atomic::Ordering::Relaxed;

use bytes::{Bytes, BytesMut};
use quorate_store::{Batch, BatchWrite, StateError, StateStore};

use super::keys;
use crate::checkpoint::files::{ReadError, Reader};
use crate::checkpoint::records;
use crate::group_set::{GroupSet, KEY_GROUPS};
use crate::metadata::{Metadata, Segment};
use crate::planted::planted;

/// RocksDB copies a batch, and lets it exceed the size of a memtable.
const MAX_BATCH_BYTES: usize = 1 << 20;

/// Writes the records of `groups`. Returns an incomplete last record.
pub fn apply(
    store: &dyn StateStore,
    groups: GroupSet,
    mut input: Bytes,
    batch_writes: usize,
) -> Result<Bytes, StateError> {
    loop {
        let mut writes = Vec::new();
        let mut bytes = 0;
        while writes.len() < batch_writes
            && bytes < MAX_BATCH_BYTES
            && let Some((key, value)) = records::decode(&mut input)
        {
            if groups.contains(keys::group_of(&key)) {
                bytes += records::max_length(&key, value.as_deref());
                writes.push(match value {
                    Some(value) => BatchWrite::Put(key, value),
                    None => BatchWrite::Delete(key),
                });
            }
        }
        if writes.is_empty() {
            return Ok(input);
        }
        store.write(Batch { writes })?;
    }
}

/// Records that `groups` have reached a checkpoint.
pub fn mark(
    store: &dyn StateStore,
    cluster_id: u64,
    groups: GroupSet,
    epoch: u64,
) -> Result<(), StateError> {
    let writes = groups
        .iter()
        .map(|group| keys::put_marker(cluster_id, group, epoch))
        .collect();
    store.write(Batch { writes })
}

/// Deletes the local copies of `groups`.
pub fn discard(store: &dyn StateStore, groups: GroupSet) -> Result<(), StateError> {
    let mut writes = Vec::new();
    for group in groups.iter() {
        writes.push(keys::delete_marker(group));
        if planted!(BaseLoadedOverStaleState) {
            continue;
        }
        writes.extend(keys::delete_range(
            store,
            &[group as u8],
            &[group as u8 + 1],
        )?);
    }
    store.write(Batch { writes })
}

/// Brings `groups` to the last checkpoint. Returns those that failed, and why.
pub fn load(
    store: &dyn StateStore,
    reader: &mut Reader<'_>,
    metadata: &Metadata,
    groups: GroupSet,
    batch_writes: usize,
) -> Result<Vec<Unreadable>, StateError> {
    let (cluster_id, epoch) = (metadata.cluster_id, metadata.checkpoint.epoch);
    let mut reached = [None; KEY_GROUPS];
    for group in groups.iter().filter(|_| !planted!(LoadIgnoresMarkers)) {
        reached[group] = keys::read_marker(store, cluster_id, group)?.filter(|it| *it <= epoch);
    }
    let lacking = |segment: &Segment| {
        (segment.groups & groups).filter(|it| reached[it] < Some(segment.epoch))
    };
    let needed = metadata
        .segments
        .iter()
        .filter(|it| !lacking(it).is_empty());
    let total_bytes = needed.clone().map(|segment| segment.bytes).sum();
    reader.progress.total_bytes.store(total_bytes, Relaxed);
    let (mut readable, mut failures) = (groups, Vec::new());
    for segment in needed {
        let groups = lacking(segment) & readable;
        if groups.is_empty() {
            continue;
        }
        if let Some(error) = load_segment(store, reader, segment, groups, batch_writes)? {
            readable -= groups;
            failures.push(Unreadable {
                groups,
                segment: segment.name.clone(),
                error,
            });
        } else {
            mark(store, cluster_id, groups, segment.epoch)?;
        }
    }
    mark(store, cluster_id, readable, epoch)?;
    Ok(failures)
}

/// Key groups that could not be loaded.
pub struct Unreadable {
    pub groups: GroupSet,
    pub segment: String,
    pub error: ReadError,
}

fn load_segment(
    store: &dyn StateStore,
    reader: &mut Reader<'_>,
    segment: &Segment,
    groups: GroupSet,
    batch_writes: usize,
) -> Result<Option<ReadError>, StateError> {
    if segment.is_base {
        discard(store, groups)?;
        let whole_groups = &reader.progress.whole_groups;
        whole_groups.fetch_add(groups.len().into(), Relaxed);
    }
    let mut rest = Bytes::new();
    for file in 0..segment.files {
        let mut input = BytesMut::from(rest);
        match reader.read(segment, file) {
            Ok(records) => input.extend_from_slice(&records),
            Err(error) => return Ok(Some(error)),
        }
        rest = apply(store, groups, input.freeze(), batch_writes)?;
    }
    Ok((!rest.is_empty()).then(|| ReadError::malformed(segment, "ends inside a record")))
}

/// Deletes the state of the nodes that edits have removed.
pub fn purge_dropped_slots(store: &dyn StateStore, metadata: &Metadata) -> Result<(), StateError> {
    let mut kept: Vec<_> = metadata.slots.values().copied().collect();
    kept.extend([keys::CONNECTOR_SLOT, metadata.last_slot + 1]);
    kept.sort_unstable();
    for gap in kept.windows(2).filter(|pair| pair[0] + 1 < pair[1]) {
        for group in 0..KEY_GROUPS {
            let (from, to) = (keys::prefix(group, gap[0] + 1), keys::prefix(group, gap[1]));
            if let Some(write) = keys::delete_range(store, &from, &to)? {
                store.write(Batch {
                    writes: vec![write],
                })?;
            }
        }
    }
    Ok(())
}
