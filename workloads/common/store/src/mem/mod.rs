//! A simulated disk that tracks which writes are durable and supports fault injection.

mod content;
mod dir_tree;
#[cfg(test)]
pub(crate) mod tests;

use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::fs::{File, FileSystem};
use content::Content;
use dir_tree::{DirTree, InodeId};

/// A disk in memory, shared by its clones. Deterministic: a [`MemFs::crash`] draws from the caller's generator only.
///
/// A crash keeps synced bytes and directory entries. Of the rest, it keeps a prefix of the writes to each 512-byte sector
/// (the last one possibly torn), a prefix of the length changes, and a prefix of each directory's changes.
#[derive(Clone, Default)]
pub struct MemFs {
    inner: Arc<Mutex<Inner>>,
}

struct Inner {
    names: DirTree<Content>,
    /// Incremented by each crash or kill, which invalidates older file handles.
    generation: u64,
    available: u64,
    /// How many more bytes can be written before the disk is full.
    room: Option<u64>,
    failing_syncs: u32,
    counters: DiskCounters,
}

/// I/O counters of a [`MemFs`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskCounters {
    /// Syncs of files.
    pub syncs: u64,
    /// Bytes written.
    pub written: u64,
}

impl Default for Inner {
    fn default() -> Self {
        Inner {
            names: DirTree::default(),
            generation: 0,
            available: 1 << 40,
            room: None,
            failing_syncs: 0,
            counters: DiskCounters::default(),
        }
    }
}

impl MemFs {
    /// Simulates power loss. Invalidates all open handles and clears pending faults.
    pub fn crash(&self, rng: &mut fastrand::Rng) {
        let mut inner = self.lock();
        inner.names.crash(rng);
        inner.names.each_file(|content| content.crash(rng));
        inner.generation += 1;
        inner.room = None;
        inner.failing_syncs = 0;
    }

    /// Simulates a process kill. All writes remain visible, synced or not, and open handles become invalid.
    pub fn kill(&self) {
        self.lock().generation += 1;
    }

    /// Flips a bit (0 to 7) of a durable byte. False if the file has no such durable byte.
    pub fn flip(&self, path: &Path, offset: u64, bit: u8) -> bool {
        self.inject(path, |content| content.flip(offset, bit))
    }

    /// Makes the sector of a durable byte permanently unreadable. False if the file has no such byte.
    pub fn mark_bad_sector(&self, path: &Path, offset: u64) -> bool {
        self.inject(path, |content| content.mark_bad_sector(offset))
    }

    fn inject(&self, path: &Path, act: impl FnOnce(&mut Content) -> bool) -> bool {
        let mut inner = self.lock();
        let inode = inner.names.file(path).ok();
        let content = inode.and_then(|inode| inner.names.content(inode));
        content.is_some_and(act)
    }

    /// How many bytes of a file a crash would certainly keep.
    pub fn durable_len(&self, path: &Path) -> io::Result<u64> {
        let mut inner = self.lock();
        let inode = inner.names.file(path)?;
        Ok(inner
            .names
            .content(inode)
            .map_or(0, |content| content.durable_len()))
    }

    /// Makes the disk full after `bytes` more bytes; `None` removes the limit.
    pub fn fail_after(&self, bytes: Option<u64>) {
        self.lock().room = bytes;
    }

    /// Fails the next `count` file syncs. Their data never becomes durable, as on Linux, which marks pages clean after a
    /// failed writeback.
    pub fn fail_syncs(&self, count: u32) {
        self.lock().failing_syncs = count;
    }

    /// Sets the value that [`FileSystem::available`] returns.
    pub fn set_available(&self, bytes: u64) {
        self.lock().available = bytes;
    }

    /// The I/O counters.
    pub fn counters(&self) -> DiskCounters {
        self.lock().counters
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        // Ignore poisoning: a test in which another thread panicked here has already failed.
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn handle(&self, inode: InodeId, generation: u64) -> Box<dyn File> {
        Box::new(MemFile {
            disk: self.clone(),
            inode,
            generation,
        })
    }
}

impl std::fmt::Debug for MemFs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MemFs")
            .field("counters", &self.counters())
            .finish_non_exhaustive()
    }
}

impl FileSystem for MemFs {
    fn create(&self, path: &Path) -> io::Result<Box<dyn File>> {
        let mut inner = self.lock();
        let inode = inner.names.create(path, Content::default())?;
        Ok(self.handle(inode, inner.generation))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn File>> {
        let inner = self.lock();
        let inode = inner.names.file(path)?;
        Ok(self.handle(inode, inner.generation))
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.lock().names.create_dir_all(path)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        self.lock().names.list(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.lock().names.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.lock().names.remove(path)
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.lock().names.remove_dir_all(path)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.lock().names.sync_dir(path)
    }

    fn size(&self, path: &Path) -> io::Result<u64> {
        self.lock().names.size(path, Content::len)
    }

    fn available(&self) -> io::Result<u64> {
        Ok(self.lock().available)
    }
}

struct MemFile {
    disk: MemFs,
    inode: InodeId,
    generation: u64,
}

impl MemFile {
    fn with<T>(&self, act: impl FnOnce(&mut Inner, InodeId) -> io::Result<T>) -> io::Result<T> {
        let mut inner = self.disk.lock();
        if inner.generation != self.generation {
            return Err(io::Error::other("the file was opened before a crash"));
        }
        act(&mut inner, self.inode)
    }
}

impl Inner {
    fn content(&mut self, inode: InodeId) -> io::Result<&mut Content> {
        self.names
            .content(inode)
            .ok_or_else(|| io::Error::from(ErrorKind::NotFound))
    }
}

impl File for MemFile {
    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<usize> {
        self.with(|inner, inode| inner.content(inode)?.read(offset, buf))
    }

    fn write_at(&mut self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.with(|inner, inode| {
            let fits = inner
                .room
                .map_or(data.len(), |room| data.len().min(room as usize));
            inner.room = inner.room.map(|room| room - fits as u64);
            inner.counters.written += fits as u64;
            inner.content(inode)?.write(offset, &data[..fits]);
            if fits < data.len() {
                Err(ErrorKind::StorageFull.into())
            } else {
                Ok(())
            }
        })
    }

    fn sync(&mut self) -> io::Result<()> {
        self.with(|inner, inode| {
            inner.counters.syncs += 1;
            if inner.failing_syncs > 0 {
                inner.failing_syncs -= 1;
                inner.content(inode)?.lose();
                return Err(io::Error::other("the disk failed to sync"));
            }
            inner.content(inode)?.sync();
            Ok(())
        })
    }

    fn len(&self) -> io::Result<u64> {
        self.with(|inner, inode| Ok(inner.content(inode)?.len()))
    }

    fn set_len(&mut self, len: u64) -> io::Result<()> {
        self.with(|inner, inode| {
            let grows = len.saturating_sub(inner.content(inode)?.len());
            if inner.room.is_some_and(|room| room < grows) {
                return Err(ErrorKind::StorageFull.into());
            }
            inner.content(inode)?.set_len(len);
            Ok(())
        })
    }
}
