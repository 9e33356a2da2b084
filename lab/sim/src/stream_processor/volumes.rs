//! The members' local state and checkpoint files.

use std::io;

use bytes::Bytes;
use quorate_store::MapStore;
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
}

impl Access<'_> {
    fn store(&self, holder: &str) -> io::Result<&MemoryCheckpoints> {
        if self.unreachable.contains(&index_of(holder)) {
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
        self.volumes.files[self.own].delete(name)
    }
}
