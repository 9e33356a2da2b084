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
    /// Whether a file was removed or damaged, or was promised, since the files were last checked.
    pub needs_check: Cell<bool>,
    /// The holder and the name of each copy that was lost with its volume.
    erased: BTreeSet<(usize, String)>,
}

impl Volumes {
    pub fn erase(&mut self, at: usize) {
        self.state[at] = MapStore::default();
        self.needs_check.set(true);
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

    /// Each file must have an intact copy, whatever has happened to the others.
    pub fn assert_readable(&self, segments: &[Segment]) {
        let written = self.written.files();
        for segment in segments {
            for name in (0..segment.files).map(|file| segment.file_name(file)) {
                let mut stores = segment.holders.iter().map(|it| &self.files[index_of(it)]);
                assert!(
                    stores.any(|store| store.files().get(&name) == written.get(&name)),
                    "no holder has an intact copy of {name}"
                );
            }
        }
    }
}

/// The index of a holder in [`Volumes::files`].
pub fn index_of(holder: &str) -> usize {
    holder
        .strip_prefix("n-")
        .map_or(SHARED, |it| it.parse().expect("a node's name"))
}

/// The bytes of the files that one task has read and written.
#[derive(Clone, Copy, Default)]
pub struct Traffic {
    pub read: u64,
    pub written: u64,
    /// The part of both that has crossed the network.
    pub remote: u64,
}

impl Traffic {
    /// A task that reads files and writes none loads key groups.
    pub fn is_load(self) -> bool {
        self.read > 0 && self.written == 0
    }
}

/// The files as one member sees them.
pub struct Access<'a> {
    pub volumes: &'a Volumes,
    pub own: usize,
    pub unreachable: Vec<usize>,
    pub traffic: Cell<Traffic>,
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

    fn count(&self, holder: &str, read: usize, written: usize) {
        let mut traffic = self.traffic.get();
        traffic.read += read as u64;
        traffic.written += written as u64;
        if self.own == SHARED || index_of(holder) != self.own {
            traffic.remote += (read + written) as u64;
        }
        self.traffic.set(traffic);
    }
}

impl CheckpointStore for Access<'_> {
    fn put(&self, holder: &str, name: &str, content: Bytes) -> io::Result<()> {
        self.count(holder, 0, content.len());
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
        let content = self.store(holder)?.get(holder, name)?;
        self.count(holder, content.len(), 0);
        Ok(content)
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.volumes.files[self.own].list()
    }

    fn delete(&self, name: &str) -> io::Result<()> {
        self.volumes.needs_check.set(true);
        self.volumes.files[self.own].delete(name)
    }
}
