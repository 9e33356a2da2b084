//! What outlives a member's process: its disk, backups of that disk, its wall clock and its topology file.

use bytes::Bytes;
use quorate_geo_store_core::causal::{Partition, VersionVector};
use quorate_geo_store_core::node::PartitionSet;
use quorate_store::{Batch, BatchWrite, MapStore, Read, StateStore};

/// A member's volume.
pub struct Disk {
    pub store: MapStore,
    /// The version vector of each partition, as of the last fsync.
    pub versions: Vec<VersionVector>,
    /// Whether its member has seen the migration to hash tags complete.
    pub is_migrated: bool,
    /// The sources whose tagged keys it has moved.
    pub moved: PartitionSet,
}

impl Disk {
    /// An empty disk.
    pub fn new(partitions: usize) -> Self {
        Disk {
            store: MapStore::default(),
            versions: vec![VersionVector::default(); partitions],
            is_migrated: false,
            moved: PartitionSet::default(),
        }
    }

    pub fn has_moved(&self, source: usize) -> bool {
        !(self.moved & PartitionSet::from_iter([source as Partition])).is_empty()
    }

    /// Writes and fsyncs a batch.
    pub fn commit(&self, batch: Batch) {
        let written = self.store.write(batch).and_then(|()| self.store.flush());
        written.expect("a simulated disk has no I/O errors");
    }

    /// An independent copy.
    pub fn backup(&self) -> Self {
        let mut batch = Batch::default();
        let mut copy = |key: &[u8], value: &[u8]| {
            let [key, value] = [key, value].map(Bytes::copy_from_slice);
            batch.writes.push(BatchWrite::Put(key, value));
            true
        };
        let scanned = self.store.scan(&[], &[0xff; 8], &mut copy);
        scanned.expect("a simulated disk has no I/O errors");
        let backup = Disk {
            store: MapStore::default(),
            versions: self.versions.clone(),
            is_migrated: self.is_migrated,
            moved: self.moved,
        };
        backup.commit(batch);
        backup
    }
}

/// The point in a commit at which a process crashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CrashPoint {
    BeforeFsync,
    /// Only some of the effects are carried out.
    AfterFsync,
}

/// The environment of one member.
pub struct Machine {
    pub disk: Disk,
    pub backups: Vec<Disk>,
    /// Whether its disk has been restored, or its region has left.
    pub may_be_outdated: bool,
    pub is_disk_full: bool,
    /// The error of the wall clock.
    pub clock_offset_ms: i64,
    /// The revision of the spec in its topology file.
    pub revision: usize,
    /// Where the process crashes when it next has something to write.
    pub crash_point: Option<CrashPoint>,
}

impl Machine {
    /// A machine with an empty disk and a correct clock.
    pub fn new(partitions: usize) -> Self {
        Machine {
            disk: Disk::new(partitions),
            backups: Vec::new(),
            may_be_outdated: false,
            is_disk_full: false,
            clock_offset_ms: 0,
            revision: 0,
            crash_point: None,
        }
    }
}
