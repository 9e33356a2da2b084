//! Writes a base from the local store, while the job runs.

use quorate_store::{Read, StateError};

use super::keys;
use crate::checkpoint::files::{self, Placement};
use crate::checkpoint::records;
use crate::checkpoint::store::CheckpointStore;
use crate::group_set::GroupSet;
use crate::metadata::{Metadata, Segment};

/// A base takes no further key group once it has this many files. A member that needs one key group
/// then reads little else.
const TARGET_FILES: u32 = 2;

/// Writes the first key groups of `order` as the base `empty`.
pub fn write_base(
    view: &dyn Read,
    checkpoints: &dyn CheckpointStore,
    placement: &Placement,
    empty: &Segment,
    metadata: &Metadata,
    order: &[usize],
) -> Result<Result<Segment, String>, StateError> {
    for group in order {
        if keys::read_marker(view, metadata.cluster_id, *group)? < Some(empty.epoch) {
            return Ok(Err(format!("key group {group} has left this member")));
        }
    }
    let mut scanned = Ok(());
    let written = placement.write(empty, &mut |base| {
        let mut buffer = Vec::new();
        for &group in order {
            if base.files >= TARGET_FILES || scanned.is_err() {
                break;
            }
            base.groups |= GroupSet::of(group);
            let mut appended = Ok(());
            scanned = view.scan(&[group as u8], &[group as u8 + 1], &mut |key, value| {
                // The cleanup may not have deleted a removed node's state yet.
                if !metadata.uses_slot(keys::slot_of(key)) {
                    return true;
                }
                records::encode(key, Some(value), &mut buffer);
                appended = placement.append_full(checkpoints, base, &mut buffer);
                appended.is_ok()
            });
            appended?;
        }
        if buffer.is_empty() {
            Ok(())
        } else {
            files::append(checkpoints, base, &buffer)
        }
    });
    scanned.map(|()| written)
}
