//! What outlives a member's process: its disk, backups of that disk, its wall clock and its topology file.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_check::geo_store::Tags;
use quorate_geo_store_core::causal::{Partition, VersionVector};
use quorate_geo_store_core::node::PartitionSet;
use quorate_store::{Batch, BatchWrite, MapStore, Read, StateStore};

pub const NO_IO_ERRORS: &str = "a simulated disk has no I/O errors";

/// A member's volume.
pub struct Disk {
    /// What the member has written, including its redo log.
    pub store: MapStore,
    /// The rows that a store without a redo log would have. Only the checks read them.
    pub rows: MapStore,
    /// The version vector of each partition, as of the last fsync.
    pub versions: Vec<VersionVector>,
    /// Whether its member has seen the migration to hash tags complete.
    pub is_migrated: bool,
    /// The sources whose tagged keys it has moved.
    pub moved: PartitionSet,
    pub promised: Promised,
}

/// What a disk must keep until its member hands off the partition.
#[derive(Default)]
pub struct Promised {
    /// The version vectors that its member may have reported.
    pub versions: BTreeMap<Partition, VersionVector>,
    /// The partition and the tags of each key that only grows, by the key's index.
    pub tags: BTreeMap<usize, (Partition, Tags)>,
}

impl Disk {
    /// An empty disk.
    pub fn new(partitions: usize) -> Self {
        Disk {
            store: MapStore::default(),
            rows: MapStore::default(),
            versions: vec![VersionVector::default(); partitions],
            is_migrated: false,
            moved: PartitionSet::default(),
            promised: Promised::default(),
        }
    }

    pub fn has_moved(&self, source: usize) -> bool {
        !(self.moved & PartitionSet::from_iter([source as Partition])).is_empty()
    }

    /// An independent copy.
    pub fn backup(&self) -> Self {
        Disk {
            store: copy_of(&self.store),
            rows: copy_of(&self.rows),
            versions: self.versions.clone(),
            is_migrated: self.is_migrated,
            moved: self.moved,
            promised: Promised::default(),
        }
    }
}

/// Writes and fsyncs a batch.
pub fn commit(store: &MapStore, batch: Batch) {
    let written = store.write(batch).and_then(|()| store.flush());
    written.expect(NO_IO_ERRORS);
}

/// All keys and values of a store.
pub fn contents(store: &dyn Read) -> Vec<(Bytes, Bytes)> {
    let mut pairs = Vec::new();
    let mut copy = |key: &[u8], value: &[u8]| {
        pairs.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
        true
    };
    store.scan(&[], &[0xff; 8], &mut copy).expect(NO_IO_ERRORS);
    pairs
}

fn copy_of(store: &MapStore) -> MapStore {
    let pairs = contents(store).into_iter();
    let writes = pairs
        .map(|(key, value)| BatchWrite::Put(key, value))
        .collect();
    let copy = MapStore::default();
    commit(&copy, Batch { writes });
    copy
}

/// The point in a commit at which a process crashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CrashPoint {
    /// The batch is written, and may or may not survive.
    BeforeFsync,
    /// Only some of the effects are carried out.
    AfterFsync,
    /// A tick has written back rows of an idle redo log, which it does not fsync.
    AfterWriteBack,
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
    /// Where the process crashes next.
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
