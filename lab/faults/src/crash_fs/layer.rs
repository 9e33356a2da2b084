//! The core of the FUSE file system that simulates power loss: a [`Layer`] that logs unsynced changes, accounts for space and
//! applies [`FolderFault`]s.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rustix::fs::FallocateFlags;
use rustix::io::Errno;

use super::fault::FolderFault;
use super::undo::{Crash, UndoFile};
use crate::disk::{FaultEffect, Layer};

/// The operations that wait while I/O hangs or is slow.
const DELAYED: [&str; 7] = [
    "create",
    "fallocate",
    "fsync",
    "rename",
    "setattr",
    "unlink",
    "write",
];

/// The operations that return `EIO` under [`FolderFault::Eio`].
const FAILING: [&str; 4] = ["create", "fsync", "mkdir", "write"];

#[derive(Debug, Default)]
pub(super) struct CrashLayer {
    disk: Mutex<Disk>,
    healed: Condvar,
}

#[derive(Debug, Default)]
pub(super) struct Disk {
    /// Every file that was written, by inode number. Each is held open, so its number is not reused.
    files: BTreeMap<u64, UndoFile>,
    pub capacity: u64,
    /// The total length of `files`.
    pub used: u64,
    /// The active faults, by folder.
    pub faults: BTreeMap<PathBuf, FolderFault>,
}

impl Disk {
    /// The fault of the innermost folder that has one.
    fn fault(&mut self, path: &Path) -> Option<&mut FolderFault> {
        let mut folders = path.ancestors();
        let folder = folders.find(|folder| self.faults.contains_key(*folder))?;
        self.faults.get_mut(folder)
    }

    /// Frees the space of deleted files.
    pub fn release_deleted(&mut self) {
        self.files.retain(|_, file| !file.is_deleted());
        self.used = self.files.values().map(|file| file.len).sum();
    }

    fn available(&mut self, path: &Path) -> u64 {
        let free = self.capacity.saturating_sub(self.used);
        match self.fault(path) {
            Some(FolderFault::FreeSpace(left)) => free.min(*left),
            _ => free,
        }
    }

    /// Changes a file, if there is space for it to grow to `end`.
    fn change(
        &mut self,
        path: &Path,
        file: &Arc<File>,
        end: u64,
        change: impl FnOnce(&mut UndoFile) -> io::Result<()>,
    ) -> io::Result<()> {
        let stat = file.metadata()?;
        let growth = end.saturating_sub(stat.len());
        if growth > self.available(path) {
            self.release_deleted();
            if growth > self.available(path) {
                return Err(Errno::NOSPC.into());
            }
        }
        if let Some(FolderFault::FreeSpace(left)) = self.fault(path) {
            *left -= growth;
        }
        let file = self.files.entry(stat.ino()).or_insert_with(|| {
            self.used += stat.len();
            UndoFile::new(path, Arc::clone(file), stat.len())
        });
        let others = self.used - file.len;
        change(file)?;
        self.used = others + file.len;
        Ok(())
    }

    /// Drops the unsynced data below `folder`. Returns an upper bound on the bytes lost.
    pub fn crash(&mut self, folder: &Path, crash: Crash) -> io::Result<u64> {
        let mut rng = match crash {
            Crash::Lose => None,
            Crash::Tear(seed) => Some(fastrand::Rng::with_seed(seed)),
        };
        self.release_deleted();
        let mut lost = 0;
        for file in self
            .files
            .values_mut()
            .filter(|file| file.path.starts_with(folder))
        {
            lost += file.crash(|| rng.as_mut().is_some_and(fastrand::Rng::bool))?;
        }
        self.used = self.files.values().map(|file| file.len).sum();
        Ok(lost)
    }
}

impl CrashLayer {
    pub fn lock(&self) -> MutexGuard<'_, Disk> {
        self.disk.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn heal(&self) {
        self.lock().faults.clear();
        self.healed.notify_all();
    }
}

impl Layer for CrashLayer {
    fn effect(&self, path: &Path, method: &str) -> Option<FaultEffect> {
        let (methods, effect) = match *self.lock().fault(path)? {
            FolderFault::Hang => (&DELAYED[..], FaultEffect::Slow(Duration::ZERO)),
            FolderFault::Slow(delay) => (&DELAYED[..], FaultEffect::Slow(delay)),
            FolderFault::Eio => (&FAILING[..], FaultEffect::Fails(Errno::IO.raw_os_error())),
            FolderFault::FreeSpace(_) => return None,
        };
        methods.contains(&method).then_some(effect)
    }

    fn after_delay(&self, path: &Path) {
        let hangs = |disk: &mut Disk| matches!(disk.fault(path), Some(FolderFault::Hang));
        drop(self.healed.wait_while(self.lock(), hangs));
    }

    fn write(&self, path: &Path, file: &Arc<File>, offset: u64, data: &[u8]) -> io::Result<()> {
        let end = offset.checked_add(data.len() as u64).ok_or(Errno::FBIG)?;
        let write = |file: &mut UndoFile| file.write(offset, data);
        self.lock().change(path, file, end, write)
    }

    fn set_len(&self, path: &Path, file: &Arc<File>, len: u64) -> io::Result<()> {
        self.lock()
            .change(path, file, len, |file| file.set_len(len))
    }

    /// Only extends the file, which stays sparse.
    fn allocate(
        &self,
        path: &Path,
        file: &Arc<File>,
        mode: FallocateFlags,
        offset: u64,
        len: u64,
    ) -> io::Result<()> {
        if !mode.is_empty() {
            return Err(Errno::OPNOTSUPP.into());
        }
        let end = offset.checked_add(len).ok_or(Errno::FBIG)?;
        let extend = |file: &mut UndoFile| match end > file.len {
            true => file.set_len(end),
            false => Ok(()),
        };
        self.lock().change(path, file, end, extend)
    }

    /// Discards the undo log. The underlying file is not synced, so its disk adds no latency.
    fn sync(&self, file: &File, _: bool) -> io::Result<()> {
        let inode = file.metadata()?.ino();
        if let Some(file) = self.lock().files.get_mut(&inode) {
            file.sync();
        }
        Ok(())
    }

    fn space(&self, path: &Path) -> Option<(u64, u64)> {
        let mut disk = self.lock();
        disk.release_deleted();
        Some((disk.capacity, disk.available(path)))
    }
}
