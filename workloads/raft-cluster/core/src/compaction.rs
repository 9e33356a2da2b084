//! Compaction: makes old revisions unreadable at once, then purges their history in bounded steps.

use quorate_etcd_proto::EtcdError;
use quorate_store::StateError;

use crate::change::OVERHEAD_BYTES;
use crate::error::KvError;
use crate::header::{BOUNDED_DELETE_LEVEL, Header};
use crate::history::HistoryRow;
use crate::layout::{HISTORY, numbered_key, split_numbered_key, version_key};
use crate::planted::planted;
use crate::store::Store;

/// Bounds how long one step delays other commands.
const MAX_STEP_BYTES: u64 = 8 << 20;
/// Steps are this much larger while the history is far above its target. Otherwise large writes,
/// many of which commit between two ticks, would outrun them.
const CATCH_UP_FACTOR: usize = 16;
/// Bounds the memory of a step's single writes, from [`BOUNDED_DELETE_LEVEL`]. The history of a
/// large delete has an index entry for every row.
const MAX_WRITE_BYTES: usize = 8 << 20;

/// A client's compaction.
pub(crate) fn compact(store: &mut Store<'_>, revision: i64) -> Result<(), KvError> {
    let header = &mut store.header;
    match u64::try_from(revision) {
        Ok(revision) if revision > header.revision => Err(EtcdError::FutureRev.into()),
        Ok(revision) if revision > header.compacted || header.compacted == 0 => {
            advance(header, revision);
            Ok(purge(store, u64::MAX)?)
        }
        _ => Err(EtcdError::Compacted.into()),
    }
}

/// Raises the compacted revision, at most to the current one.
pub(crate) fn advance(header: &mut Header, revision: u64) {
    let revision = revision.min(header.revision);
    if revision > header.compacted {
        (header.compacted, header.history_start) = (revision, revision);
        header.is_purging = true;
    }
}

/// Deletes some compacted history, and compacts further while the history exceeds `target_bytes`.
pub(crate) fn purge(store: &mut Store<'_>, target_bytes: u64) -> Result<(), StateError> {
    let is_bounded = store.entry.level >= BOUNDED_DELETE_LEVEL;
    let Store { table, header, .. } = store;
    if !header.is_purging && header.history_bytes <= target_bytes {
        return Ok(());
    }
    let limits = *table.limits();
    let (mut deleted, mut stripped, mut index_entries) = (Vec::new(), Vec::new(), Vec::new());
    let (mut bytes, mut has_more) = (0, false);
    let (mut rows, mut write_bytes) = (0, 0);
    let is_behind = header.history_bytes.saturating_sub(target_bytes) > target_bytes / 2;
    let factor = if is_behind { CATCH_UP_FACTOR } else { 1 };
    let start = numbered_key(HISTORY, header.purged, &[]);
    table.try_scan(&start, &[HISTORY + 1], &mut |row_key, value| {
        has_more = rows >= factor * limits.max_purge_rows
            || bytes >= factor as u64 * MAX_STEP_BYTES
            || (is_bounded && write_bytes >= MAX_WRITE_BYTES);
        if has_more {
            return Ok(false);
        }
        let (revision, key) = split_numbered_key(row_key)?;
        if header.history_bytes - bytes > target_bytes {
            advance(header, revision + 1);
        }
        if revision > header.compacted {
            return Ok(false);
        }
        header.purged = revision;
        let mut row = HistoryRow::decode(value)?;
        if row.is_indexed()? {
            write_bytes += OVERHEAD_BYTES + key.len();
            index_entries.push(version_key(key, revision));
        }
        let first_kept = if planted!(CompactionDropsLastEvents) {
            u64::MAX
        } else {
            header.compacted
        };
        if revision < first_kept {
            bytes += (row_key.len() + value.len()) as u64;
            rows += 1;
            // A range delete needs only the last key.
            deleted.truncate(limits.min_range_delete_rows.saturating_sub(1));
            deleted.push(row_key.to_vec());
        } else if let Some(previous) = row.previous.take() {
            // A watch may start at the compacted revision, so its events stay, without old values.
            bytes += previous.len() as u64;
            rows += 1;
            write_bytes += OVERHEAD_BYTES + key.len();
            stripped.push((row_key.to_vec(), row.encode()));
        }
        Ok(true)
    })?;
    if deleted.len() >= limits.min_range_delete_rows {
        // The range's end is exclusive, so the last row is deleted below.
        deleted.drain(..deleted.len() - 1);
        table.delete_range(&start, &deleted[0]);
    }
    for key in deleted.iter().chain(&index_entries) {
        table.delete(key);
    }
    for (key, value) in stripped {
        table.put(&key, value);
    }
    header.history_bytes -= bytes;
    header.purged_bytes += bytes;
    header.is_purging = has_more;
    Ok(())
}
