//! Recovers as much as one member's disk holds, for a rebuild: the state, and the log up to its
//! first damage.

use std::path::Path;

use quorate_raft::{Entry, LogStart, Payload, Position, Vote};
use quorate_store::{
    Disk, FileSystem, LogOptions, SegmentLog, StateError, StateStore, read_intact_prefix,
};

use crate::apply::apply;
use crate::command::Command;
use crate::meta::{Meta, damaged};
use crate::planted::planted;
use crate::record::Record;
use crate::recovery::groups_of;
use crate::replay::Replay;
use crate::tasks::Context;
use crate::types::GroupId;
use crate::{install, paths};

/// Applies the whole log to the state. An entry that this member does not know to be committed may have been acknowledged by
/// the lost leader, so it is applied too. The disk must never rejoin its group afterwards.
pub fn apply_whole_log(context: &Context<'_>) -> Result<(), StateError> {
    let Context {
        disk,
        store,
        machine,
        feature_level,
        group,
    } = *context;
    let log = replay(&**disk)?.groups.remove(&group).unwrap_or_default();
    let applied = applied(&**disk, store, group)?;
    let mut entries = log.entries_after(applied);
    if applied.index == 0 && entries.is_empty() {
        return Err(damaged(group, "neither the state nor the log has any data"));
    }
    while !entries.is_empty() {
        entries = apply(store, machine, feature_level, group, entries)?.remaining;
    }
    Ok(())
}

/// Makes the next start call [`cut_log_if_requested`].
pub(crate) fn request_cut(disk: &dyn FileSystem) -> std::io::Result<()> {
    disk.create_dir_all(Path::new(paths::CUT_LOG))
}

/// Replaces the log with what precedes its damage, and keeps the old one beside it. The member
/// forgets votes and acknowledged entries, so it must be the only one of its groups.
pub(crate) fn cut_log_if_requested(
    disk: &Disk,
    store: &dyn StateStore,
    segment_bytes: u64,
) -> Result<(), StateError> {
    let names = disk.list(Path::new(""))?;
    let exists = |name: &str| names.iter().any(|it| it == name);
    if !exists(paths::CUT_LOG) {
        return Ok(());
    }
    let [log, cut, old] = [paths::LOG, paths::CUT_LOG, paths::DAMAGED_LOG].map(Path::new);
    // Without a log, a crash came between the two renames, and the new log is complete.
    if exists(paths::LOG) {
        disk.remove_dir_all(cut)?;
        let records = intact_records(&**disk, store)?;
        if records.is_empty() {
            let why = "the log cannot be cut, because no data precedes its damage";
            return Err(StateError::Corrupt(why.into()));
        }
        write_log(disk, &records, segment_bytes).map_err(std::io::Error::other)?;
        disk.remove_dir_all(old)?;
        disk.rename(log, old)?;
        disk.sync_dir(Path::new(""))?;
    }
    disk.rename(cut, log)?;
    Ok(disk.sync_dir(Path::new(""))?)
}

/// A log for each group that starts at its state, and ends with [`Command::rebuilt`].
fn intact_records(
    disk: &dyn FileSystem,
    store: &dyn StateStore,
) -> Result<Vec<Record>, StateError> {
    let mut logs = replay(disk)?.groups;
    for group in groups_of(store)? {
        logs.entry(group).or_default();
    }
    // The new log starts at the visible state, which may exist only in a cache.
    store.flush()?;
    let mut records = Vec::new();
    for (group, log) in logs {
        let applied = applied(disk, store, group)?;
        let voted_term = log.vote.term;
        let mut entries = log.entries_after(applied);
        if planted!(CutLogDropsIntactEntries) {
            entries.clear();
        }
        let last = entries.last();
        let (index, term) = last.map_or((applied.index, applied.term), |it| (it.index, it.term));
        // A destroyed replica has no state, and its log does not start at index 0.
        if index == 0 {
            continue;
        }
        let term = term.max(voted_term) + 1;
        entries.push(Entry {
            index: index + 1,
            term,
            payload: if planted!(CutLogNotAnnounced) {
                Payload::Empty
            } else {
                Payload::Command(Command::rebuilt())
            },
        });
        let vote = Vote {
            term,
            voted_for: None,
        };
        let start = LogStart {
            index: applied.index,
            term: applied.term,
            drop_suffix: false,
        };
        records.extend([Record::Vote { group, vote }, Record::Start { group, start }]);
        records.extend(entries.into_iter().map(|entry| Record::Entries {
            group,
            entries: vec![entry],
        }));
    }
    Ok(records)
}

fn write_log(
    disk: &Disk,
    records: &[Record],
    segment_bytes: u64,
) -> Result<(), quorate_store::LogError> {
    let options = LogOptions { segment_bytes };
    let (log, _) = SegmentLog::open(disk.clone(), paths::CUT_LOG, options, &mut |_, _| Ok(()))?;
    let mut writer = crate::LogWriter::new(log, Default::default());
    for record in records.chunks(1) {
        writer.append(Default::default(), record)?;
    }
    writer.sync().map(drop)
}

fn replay(disk: &dyn FileSystem) -> Result<Replay, StateError> {
    let mut replay = Replay::default();
    let visit = &mut |segment, bytes: &[u8]| replay.visit(segment, bytes);
    read_intact_prefix(disk, Path::new(paths::LOG), visit)?;
    Ok(replay)
}

/// The position of a group's state, once an interrupted snapshot installation has finished.
fn applied(
    disk: &dyn FileSystem,
    store: &dyn StateStore,
    group: GroupId,
) -> Result<Position, StateError> {
    install::finish(disk, store, group).map_err(|error| damaged(group, error))?;
    let applied = Meta::read(store, group)?.applied;
    Ok(Position {
        index: applied.index,
        term: applied.term,
    })
}
