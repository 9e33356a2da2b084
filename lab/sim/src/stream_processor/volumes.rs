//! The members' local state and checkpoint files.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::io;

use bytes::Bytes;
use quorate_store::MapStore;
use quorate_stream_processor_core::metadata::Segment;
use quorate_stream_processor_core::{CheckpointStore, MemoryCheckpoints};

use super::parameters::NODES;

/// The index of the shared store in [`Volumes::files`].
pub const SHARED: usize = NODES;

#[derive(Default)]
pub struct Volumes {
    pub state: [MapStore; NODES],
    pub files: [MemoryCheckpoints; NODES + 1],
    /// The store that takes no files.
    pub full: Option<usize>,
    /// Whether every file reads as missing.
    pub is_hidden: bool,
    /// Every file as it was written, for the checks.
    pub written: MemoryCheckpoints,
    /// The holder and the name of each copy that was lost with its volume.
    erased: BTreeSet<(usize, String)>,
}

impl Volumes {
    pub fn erase(&mut self, at: usize) {
        self.state[at] = MapStore::default();
        let files = std::mem::take(&mut *self.files[at].files());
        self.erased.extend(files.into_keys().map(|name| (at, name)));
    }

    /// The copies that their holders lack.
    pub fn missing(&self, segments: &[Segment]) -> Vec<(usize, String)> {
        let mut missing = Vec::new();
        for segment in segments {
            for at in segment.holders.iter().map(|it| index_of(it)) {
                let files = self.files[at].files();
                let copies = (0..segment.files).map(|file| (at, segment.file_name(file)));
                missing.extend(copies.filter(|(_, name)| !files.contains_key(name)));
            }
        }
        missing
    }

    pub fn assert_stored(&self, segments: &[Segment], owner: &str) {
        for copy in self.missing(segments) {
            assert!(
                self.erased.contains(&copy),
                "a holder lacks a file of the {owner}: {copy:?}"
            );
        }
    }
}

/// The index of a holder in [`Volumes::files`].
pub fn index_of(holder: &str) -> usize {
    holder
        .strip_prefix("n-")
        .map_or(SHARED, |it| it.parse().expect("a node's name"))
}

/// The files as one member sees them.
pub struct Access<'a> {
    pub volumes: &'a Volumes,
    pub own: usize,
    pub unreachable: Vec<usize>,
    /// Those of the last checkpoint.
    pub segments: &'a [Segment],
    /// Those of the savepoints that are not exported yet.
    pub pinned: Vec<&'a Segment>,
    /// Number of reads and writes before one times out. Negative if none does.
    pub calls_before_error: Cell<i32>,
}

impl Access<'_> {
    fn store(&self, holder: &str) -> io::Result<&MemoryCheckpoints> {
        let left = self.calls_before_error.get();
        self.calls_before_error.set(left - 1);
        if left == 0 || self.unreachable.contains(&index_of(holder)) {
            return Err(io::ErrorKind::TimedOut.into());
        }
        Ok(&self.volumes.files[index_of(holder)])
    }
}

impl CheckpointStore for Access<'_> {
    fn put(&self, holder: &str, name: &str, content: Bytes) -> io::Result<()> {
        if self.volumes.full == Some(index_of(holder)) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let earlier = self
            .volumes
            .written
            .files()
            .insert(name.into(), content.clone());
        assert!(
            earlier.is_none_or(|it| it == content),
            "the file {name} changes"
        );
        self.store(holder)?.put(holder, name, content)
    }

    fn get(&self, holder: &str, name: &str) -> io::Result<Bytes> {
        if self.volumes.is_hidden {
            return Err(io::ErrorKind::NotFound.into());
        }
        self.store(holder)?.get(holder, name)
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.volumes.files[self.own].list()
    }

    fn delete(&self, name: &str) -> io::Result<()> {
        let (segment, _) = name.rsplit_once('-').expect("a file has a number");
        assert!(
            self.segments.iter().all(|it| it.name != segment),
            "a file of the checkpoint was deleted: {name}"
        );
        assert!(
            self.pinned.iter().all(|it| it.name != segment),
            "a file of a savepoint was deleted: {name}"
        );
        self.volumes.files[self.own].delete(name)
    }
}
