//! Recovers as much as one member's disk holds, to rebuild a Raft group that has lost its quorum.

use quorate_raft::Position;
use quorate_store::{LogOptions, SegmentLog, StateError};

use crate::apply::apply;
use crate::install;
use crate::meta::{Meta, damaged};
use crate::paths;
use crate::replay::Replay;
use crate::tasks::Context;

/// Applies the whole log to the state. An entry that this member does not know to be committed may have been acknowledged by
/// the lost leader, so it is applied too. The disk must never rejoin its group afterwards.
pub fn apply_whole_log(context: &Context<'_>, segment_bytes: u64) -> Result<(), StateError> {
    let Context {
        disk,
        store,
        machine,
        feature_level,
        group,
    } = *context;
    let mut replay = Replay::default();
    let visit = &mut |segment, bytes: &[u8]| replay.visit(segment, bytes);
    SegmentLog::open(
        disk.clone(),
        paths::LOG,
        LogOptions { segment_bytes },
        visit,
    )
    .map_err(|error| damaged(group, error))?;
    install::finish(&**disk, store, group).map_err(|error| damaged(group, error))?;
    let log = replay
        .groups
        .remove(&group)
        .ok_or_else(|| damaged(group, "the log is missing"))?;
    let (_, start, entries) = log.finish().map_err(|error| damaged(group, error))?;
    let applied = Meta::read(store, group)?.applied;
    let mut positions = entries
        .iter()
        .map(|entry| Position {
            index: entry.index,
            term: entry.term,
        })
        .chain([start]);
    // A log that disagrees with the state holds only overwritten entries.
    if positions.any(|at| (at.index, at.term) == (applied.index, applied.term)) {
        apply(store, machine, feature_level, group, entries)?;
    }
    Ok(())
}
