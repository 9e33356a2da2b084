//! Truncates a corrupt log at its first damage. That loses acknowledged records, so it needs an
//! administrator's consent.
//!
//! The bounds and the recovery point are lowered last. After a crash before that, recovery still
//! finds the log too short, and it stays offline.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use quorate_kafka::{Batch, Marker};
use quorate_store::{Disk, LogError, RecoveryPointFile};

use super::bounds::Bounds;
use super::tail::{self, Tail};
use super::{Log, io_error, position, recover, segment, write_with_prefix};
use crate::{Millis, Offset};

impl Log {
    /// Keeps the batches before the first damage, aborts the transactions that are open there, and
    /// opens the log. `epoch` must be a leader epoch in which no replica has a record. It reads the
    /// whole intact part, and adds its progress to `verified_bytes`.
    ///
    /// # Errors
    /// An I/O error.
    pub fn salvage(
        disk: Disk,
        dir: PathBuf,
        epoch: i32,
        verified_bytes: &AtomicU64,
        now: Millis,
    ) -> Result<Self, LogError> {
        let io = |source| io_error(&dir, source);
        let names = disk.list(&dir).map_err(io)?;
        let mut bases = Vec::from_iter(names.iter().filter_map(|name| segment::base_of(name)));
        let bounds = match Bounds::read(&*disk, &dir) {
            Err(error) if error.is_damage() => Bounds::default(),
            read => read?,
        };
        // Retention has deleted these, and their damage does not matter.
        let kept = bases.partition_point(|base| *base <= bounds.start);
        bases.drain(..kept.saturating_sub(1));
        let tail = intact_prefix(&disk, &dir, &bases, epoch, verified_bytes, now)?;
        let Some(tail) = tail.filter(|tail| tail.end >= bounds.start) else {
            return Self::replace(disk, dir, bounds.start, u64::MAX, now);
        };

        let base = tail.segment.base;
        for later in bases.iter().rev().take_while(|later| **later > base) {
            recover::remove(&disk, &dir, *later).map_err(io)?;
        }
        tail::remove_summary(&*disk, &dir, base).map_err(io)?;
        let mut file = disk.open(&segment::path(&dir, base)).map_err(io)?;
        let mut length = tail.segment.bytes;
        file.set_len(length).map_err(io)?;
        // Their markers are lost, and no coordinator would write them again.
        for (offset, producer) in (tail.end..).zip(tail.transactions.open.keys()) {
            let state = tail.producers.get(*producer);
            let state = state.expect("a producer with an open transaction has state");
            let marker = Marker {
                producer: *producer,
                epoch: state.epoch,
                commits: false,
                coordinator_epoch: state.coordinator_epoch.max(0),
            };
            let bytes = marker.batch(now);
            let header = Batch::parse(&bytes).expect("it was just built").header;
            let prefix = header.at(offset, epoch).encoded_prefix();
            write_with_prefix(&mut *file, length, &prefix, &bytes).map_err(io)?;
            length += bytes.len() as u64;
        }
        file.sync().and_then(|()| disk.sync_dir(&dir)).map_err(io)?;
        let start = bounds.start.max(bases[0]);
        let bounds = Bounds {
            start,
            newest: base,
            cleaned: bounds.cleaned.clamp(start, tail.end),
            ..bounds
        };
        bounds.write(&*disk, &dir)?;
        let (mut recovery_point, _) = RecoveryPointFile::open(&disk, &dir)?;
        recovery_point.lower(position(base, length))?;
        // The partition sets `segment.bytes` when it gets its role.
        Ok(recover::open(disk, dir, u64::MAX, now)?.0)
    }
}

/// The state after the last batch before any damage or gap. `None` if there is no segment.
fn intact_prefix(
    disk: &Disk,
    dir: &Path,
    bases: &[Offset],
    new_epoch: i32,
    verified_bytes: &AtomicU64,
    now: Millis,
) -> Result<Option<Tail>, LogError> {
    let Some(first) = bases.first() else {
        return Ok(None);
    };
    let mut tail = Tail::new(*first);
    for base in bases {
        // Left over from a compaction that crashed after merging it into the previous segment.
        if *base < tail.end {
            recover::remove(disk, dir, *base).map_err(|source| io_error(dir, source))?;
            continue;
        }
        if *base > tail.end {
            break;
        }
        tail.roll();
        let path = segment::path(dir, *base);
        let scanned = disk.open(&path).and_then(|file| {
            segment::scan(&*file, 0..file.len()?, &mut |_, batch| {
                // The checksum does not cover the epoch, and no later batch could follow this one.
                if batch.header.leader_epoch > new_epoch {
                    return ControlFlow::Break(String::new());
                }
                tail.recover_batch(batch, now)?;
                verified_bytes.fetch_add(batch.bytes.len() as u64, Relaxed);
                ControlFlow::Continue(())
            })
        });
        match scanned.map_err(|source| io_error(&path, source)) {
            // Recovery continues from the summary, which also knows of compacted transactions.
            Ok((length, None)) => drop(tail.load_summary(&**disk, dir, length)),
            Err(error) if !error.is_damage() => return Err(error),
            _ => break,
        }
    }
    Ok(Some(tail))
}
