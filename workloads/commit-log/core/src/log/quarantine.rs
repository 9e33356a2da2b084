//! The files of failed logs, kept on the volume while their replicas are copied again. The leader
//! may have damage that it has not found yet, and these files may then be the only copy of a record.

use std::io;
use std::path::{Path, PathBuf};

use quorate_store::Disk;

use super::discarded::discard;
use super::{Log, MAX_DELETED_BYTES, recover, segment};
use crate::Millis;
use crate::cluster::PartitionId;
use crate::log_dirs::{log_dir, topic_dir};

const QUARANTINE_DIR: &str = "quarantine";
/// Holds the error that took the log offline, for an administrator who compares the copies.
const REASON_FILE: &str = "reason.txt";

/// A failed log in the directory `quarantine/TOPIC-PARTITION-EPOCH-TIME`.
pub struct QuarantinedLog {
    pub id: PartitionId,
    /// The last leader epoch that is known to continue this log. A later one may have begun with
    /// a salvage or an unclean election, which use offsets again.
    pub epoch: i32,
    dir: PathBuf,
}

impl QuarantinedLog {
    /// The quarantined logs on a disk.
    pub fn list(disk: &Disk) -> io::Result<Vec<Self>> {
        let names = disk.list(Path::new(QUARANTINE_DIR))?;
        Ok(names.iter().filter_map(|name| Self::parse(name)).collect())
    }

    fn parse(name: &str) -> Option<Self> {
        let mut parts = name.split('-');
        let topic = u128::from_str_radix(parts.next()?, 16).ok()?;
        let index = parts.next()?.parse().ok()?;
        Some(Self {
            id: PartitionId { topic, index },
            epoch: parts.next()?.parse().ok()?,
            dir: Path::new(QUARANTINE_DIR).join(name),
        })
    }

    /// Moves a partition's log into quarantine. [`Self::sync`] makes that durable.
    pub fn create(disk: &Disk, id: PartitionId, epoch: i32, now: Millis) -> io::Result<Self> {
        let name = format!("{:032x}-{}-{epoch}-{now}", id.topic, id.index);
        let dir = Path::new(QUARANTINE_DIR).join(name);
        disk.create_dir_all(Path::new(QUARANTINE_DIR))?;
        disk.rename(&log_dir(id), &dir)?;
        Ok(Self { id, epoch, dir })
    }

    pub fn sync(&self, disk: &Disk) -> io::Result<()> {
        disk.sync_dir(Path::new(QUARANTINE_DIR))?;
        disk.sync_dir(&topic_dir(self.id.topic))
    }

    pub fn write_reason(&self, disk: &Disk, reason: &str) -> io::Result<()> {
        let path = self.dir.join(REASON_FILE);
        disk.remove(&path)?;
        let mut file = disk.create(&path)?;
        file.write_at(0, format!("{reason}\n").as_bytes())
    }

    /// Deletes the oldest segments whose records `copy` holds durably or has expired, up to about
    /// [`MAX_DELETED_BYTES`]. Returns the bytes freed.
    pub fn delete_copied_segments(&self, disk: &Disk, copy: &Log) -> io::Result<u64> {
        let names = disk.list(&self.dir)?;
        let bases = Vec::from_iter(names.iter().filter_map(|name| segment::base_of(name)));
        let mut freed = 0;
        for (&base, &end) in bases.iter().zip(bases.iter().skip(1)) {
            let is_same_history = copy.epoch_at(end - 1).is_some_and(|it| it <= self.epoch);
            let is_copied = end <= copy.start_offset() || end <= copy.flushed() && is_same_history;
            if !is_copied || freed >= MAX_DELETED_BYTES {
                break;
            }
            freed += disk.size(&segment::path(&self.dir, base))?;
            recover::remove(disk, &self.dir, base)?;
        }
        Ok(freed)
    }

    /// Hands the files to [`delete_discarded`](super::delete_discarded).
    pub fn discard(&self, disk: &Disk, now: Millis) -> io::Result<()> {
        discard(disk, &self.dir, 0, now)
    }
}
