//! Recovers a partition log at broker startup. It truncates a torn tail (an incomplete last write) and reports any other damage
//! as corruption. The [parent module](super) has the rules.

use std::collections::VecDeque;
use std::io;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_store::{Disk, File, LogError, Position, RecoveryPointFile};

use super::bounds::Bounds;
use super::last_epoch::LastEpoch;
use super::partial_summary::{PartialSummary, Summarized};
use super::recovery_point::RecoveryPoint;
use super::tail::Tail;
use super::{Log, corrupt, io_error, position, segment, tail};
use crate::{Millis, Offset, Tuning};

/// Bytes per rewrite.
const CHUNK_BYTES: u64 = 1 << 20;

pub fn open(
    disk: Disk,
    dir: PathBuf,
    segment_bytes: u64,
    now: Millis,
) -> Result<(Log, u64), LogError> {
    let bounds = Bounds::read(&*disk, &dir)?;
    // Open it before the directory is synced: a checkpoint needs a durable directory entry.
    let (mut synced, recovery_point) = RecoveryPointFile::open(&disk, &dir)?;
    let mut bases = segments(&disk, &dir, &bounds)?;
    seal_rolled_segments(&disk, &dir, &bounds, &mut bases, recovery_point)?;
    let (mut tail, mut finished) = (Tail::new(bases[0]), VecDeque::new());
    for base in &bases[..bases.len() - 1] {
        // Left over from a compaction that crashed after merging it into the previous segment.
        if *base < tail.end {
            remove(&disk, &dir, *base).map_err(|source| io_error(&dir, source))?;
            continue;
        }
        recover_closed_segment(&disk, &dir, *base, &mut tail, now)?;
        finished.push_back(Arc::new(tail.roll()));
    }
    let last = bases[bases.len() - 1];
    let path = segment::path(&dir, last);
    if last != tail.end {
        return Err(missing(&dir, tail.end));
    }
    let io = |source| io_error(&path, source);
    let mut file = disk.open(&path).map_err(io)?;
    let length = file.len().map_err(io)?;
    let mut torn = 0;
    let mut last_position = None;
    let mut summarized = Summarized::default();
    let has_summary = tail.load_summary(&*disk, &dir, length);
    if has_summary {
        // The segment may have grown after the summary file was written, and then lost that part.
        check_recovery_point(&path, last, length, recovery_point, None)?;
    } else {
        let partial = recovery_point
            .and_then(|point| PartialSummary::read(&*disk, &dir, (last, &*file), point));
        if let Some(summary) = partial {
            tail.apply_summary(summary);
        }
        summarized.reach = (last, tail.segment.bytes);
        let scanned = segment::scan(&*file, tail.segment.bytes..length, &mut |at, batch| {
            tail.recover_batch(batch, now)?;
            last_position = Some(at);
            ControlFlow::Continue(())
        });
        let (end, damage) = scanned.map_err(io)?;
        // Check before truncating, so that a corrupt log is left untouched.
        check_recovery_point(&path, last, end, recovery_point, damage)?;
        let durable = recovery_point.filter(|recovery_point| recovery_point.segment == last as u64);
        let durable = durable.map_or(0, |recovery_point| recovery_point.offset);
        if length > 0 {
            rewrite_and_truncate(&mut *file, durable, end).map_err(io)?;
        }
        torn = length - end;
    }
    let end = position(last, tail.segment.bytes);
    let was_closed = has_summary && recovery_point == Some(end);
    match was_closed || length == 0 {
        true => synced.record(end)?,
        false => synced.checkpoint(end)?,
    }
    let deleted_epoch = if tail.epochs.0.is_empty() && tail.end > 0 {
        LastEpoch::read(&*disk, &dir, tail.end)?
    } else {
        None
    };
    let mut log = Log {
        to_flush: Some(disk.open(&path).map_err(io)?),
        disk,
        dir,
        segment_bytes,
        start: bounds.start,
        closed: finished,
        seals: Default::default(),
        recent: Default::default(),
        layout: Arc::default(),
        is_flushing: false,
        flushed: tail.end,
        flushed_bytes: (last, tail.segment.bytes),
        checkpointed: tail.end,
        tail,
        deleted_epoch,
        last_position,
        summarized,
        summary_interval: Tuning::default().summary_interval_bytes,
        file,
        recovery_point: RecoveryPoint::new(synced),
        cleaned: bounds.cleaned,
        tombstone_horizon: bounds.tombstone_horizon,
        needs_roll: false,
        has_failed: false,
        generation: Arc::default(),
    };
    // An idle log has no flush that would spare the next recovery this scan.
    if let Some(partial) = log.due_partial_summary() {
        log.write_partial_summary(&partial);
    }
    Ok((log, torn))
}

/// The base offsets of all segments, at least one. Completes deletions that a crash interrupted.
fn segments(disk: &Disk, dir: &Path, bounds: &Bounds) -> Result<Vec<Offset>, LogError> {
    let io = |source| io_error(dir, source);
    // Directory entries that one crash left unsynced must survive the next.
    disk.sync_dir(dir).map_err(io)?;
    // A crash may have interrupted a compaction.
    disk.remove(&dir.join(segment::CLEANED_FILE)).map_err(io)?;
    let names = disk.list(dir).map_err(io)?;
    let mut bases: Vec<Offset> = names
        .iter()
        .filter_map(|name| segment::base_of(name))
        .collect();
    if bases.last().is_none_or(|last| *last < bounds.newest) {
        return Err(missing(dir, bounds.newest));
    }
    let first = bases.partition_point(|base| *base <= bounds.start);
    let Some(first) = first.checked_sub(1) else {
        return Err(missing(dir, bounds.start));
    };
    for old in bases.drain(..first) {
        remove(disk, dir, old).map_err(io)?;
    }
    Ok(bases)
}

/// Syncs the segments that were rolled but not sealed. If one is torn, it becomes the last: no flush covered the later ones.
fn seal_rolled_segments(
    disk: &Disk,
    dir: &Path,
    bounds: &Bounds,
    bases: &mut Vec<Offset>,
    recovery_point: Option<Position>,
) -> Result<(), LogError> {
    let first = bases.partition_point(|base| *base < bounds.newest);
    for at in first..bases.len() - 1 {
        let (base, path) = (bases[at], segment::path(dir, bases[at]));
        let io = |source| io_error(&path, source);
        let mut file = disk.open(&path).map_err(io)?;
        let (mut next, mut epoch) = (base, 0);
        let scanned = segment::scan(&*file, 0..file.len().map_err(io)?, &mut |_, batch| {
            if batch.header.base_offset != next || batch.header.leader_epoch < epoch {
                return ControlFlow::Break(format!("the batch at offset {next} is out of order"));
            }
            (next, epoch) = (batch.header.last_offset() + 1, batch.header.leader_epoch);
            ControlFlow::Continue(())
        });
        let (end, damage) = scanned.map_err(io)?;
        if next < bases[at + 1] {
            check_recovery_point(&path, base, end, recovery_point, damage)?;
            for later in bases.drain(at + 1..).rev() {
                remove(disk, dir, later).map_err(io)?;
            }
            disk.sync_dir(dir).map_err(io)?;
            break;
        }
        let durable = recovery_point.filter(|point| point.segment >= base as u64);
        let durable = durable.map_or(0, |point| point.min(position(base, end)).offset);
        rewrite_and_truncate(&mut *file, durable, end).map_err(io)?;
    }
    match bases[bases.len() - 1] {
        newest if newest > bounds.newest => Bounds { newest, ..*bounds }.write(&**disk, dir),
        _ => Ok(()),
    }
}

/// Deletes a segment and its summary file.
pub fn remove(disk: &Disk, dir: &Path, base: Offset) -> io::Result<()> {
    disk.remove(&segment::path(dir, base))?;
    tail::remove_summary(&**disk, dir, base)
}

fn recover_closed_segment(
    disk: &Disk,
    dir: &Path,
    base: Offset,
    tail: &mut Tail,
    now: Millis,
) -> Result<(), LogError> {
    if base != tail.end {
        return Err(missing(dir, tail.end));
    }
    let path = segment::path(dir, base);
    let io = |source| io_error(&path, source);
    let file = disk.open(&path).map_err(io)?;
    let length = file.len().map_err(io)?;
    if tail.load_summary(&**disk, dir, length) {
        return Ok(());
    }
    let scanned = segment::scan(&*file, 0..length, &mut |_, batch| {
        tail.recover_batch(batch, now)
    });
    match scanned.map_err(io)? {
        (_, None) => tail.write_summary(&**disk, dir),
        (at, Some(reason)) => Err(corrupt(&path, at, reason)),
    }
}

/// Checks that the log reaches the recovery point.
fn check_recovery_point(
    path: &Path,
    last: Offset,
    end: u64,
    recovery_point: Option<Position>,
    damage: Option<String>,
) -> Result<(), LogError> {
    let found = position(last, end);
    let Some(lost) = recovery_point.filter(|recovery_point| *recovery_point > found) else {
        return Ok(());
    };
    let reason = damage.unwrap_or_else(|| "unexpected end of file".into());
    let reason = format!(
        "{reason}, but the log was durable up to byte {} of segment {}",
        lost.offset, lost.segment
    );
    Err(corrupt(path, end, reason))
}

/// Truncates the file to `end` and makes it durable. Bytes after `durable` are rewritten, not only synced: after a failed fsync
/// in an earlier process, their pages may be clean in the page cache but absent on disk.
fn rewrite_and_truncate(file: &mut dyn File, durable: u64, end: u64) -> io::Result<()> {
    let mut bytes = Vec::new();
    let mut at = durable;
    while at < end {
        bytes.resize(CHUNK_BYTES.min(end - at) as usize, 0);
        let read = file.read_at(at, &mut bytes)?;
        file.write_at(at, &bytes[..read])?;
        at += read as u64;
        if read < bytes.len() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    file.set_len(end)?;
    file.sync()
}

fn missing(dir: &Path, base: Offset) -> LogError {
    corrupt(&segment::path(dir, base), 0, "the segment is missing")
}
