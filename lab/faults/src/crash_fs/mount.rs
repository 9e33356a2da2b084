//! `CrashFs`, which mounts the power-loss file system, drops unsynced writes and injects disk faults.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::fault::FolderFault;
use super::layer::CrashLayer;
use super::undo::Crash;
use crate::disk::FaultFs;

/// A mounted crash file system. Unmounted when dropped.
pub struct CrashFs {
    layer: Arc<CrashLayer>,
    mountpoint: PathBuf,
    mounted: FaultFs,
}

impl CrashFs {
    /// Mounts a file system of `capacity` bytes on an empty folder. Needs /dev/fuse and root (or fusermount3).
    pub fn mount(mountpoint: &Path, capacity: u64) -> io::Result<Self> {
        std::fs::create_dir_all(mountpoint)?;
        let layer = Arc::new(CrashLayer::default());
        layer.lock().capacity = capacity;
        let mounted = FaultFs::mount_with(mountpoint, layer.clone()).map_err(|error| {
            let hint = "(is /dev/fuse there, and the package fuse3 installed?)";
            let message = format!("cannot mount on {}: {error} {hint}", mountpoint.display());
            io::Error::new(error.kind(), message)
        })?;
        Ok(Self {
            layer,
            mountpoint: mountpoint.to_owned(),
            mounted,
        })
    }

    /// Simulates a power loss. Returns an upper bound on the bytes lost. No process may have files open.
    pub fn crash(&self, crash: Crash) -> io::Result<u64> {
        self.layer.lock().crash(Path::new(""), crash)
    }

    /// Like [`CrashFs::crash`], for some folders only.
    pub(crate) fn lose_unsynced(&self, folders: &[PathBuf], crash: Crash) -> io::Result<u64> {
        let mut disk = self.layer.lock();
        folders.iter().map(|folder| disk.crash(folder, crash)).sum()
    }

    pub(crate) fn fault_fs(&self) -> &FaultFs {
        &self.mounted
    }

    /// Sets how many bytes it can hold.
    pub fn set_capacity(&self, capacity: u64) {
        self.layer.lock().capacity = capacity;
    }

    /// How many bytes it holds.
    pub fn used(&self) -> u64 {
        let mut disk = self.layer.lock();
        disk.release_deleted();
        disk.used.min(disk.capacity)
    }

    /// Injects a fault on a folder, until [`CrashFs::heal`].
    pub fn inject(&self, folder: &Path, fault: FolderFault) -> io::Result<()> {
        std::fs::metadata(self.mountpoint.join(folder))?;
        self.layer.lock().faults.insert(folder.to_owned(), fault);
        Ok(())
    }

    /// Ends all faults and resumes blocked operations.
    pub fn heal(&self) {
        self.layer.heal();
    }

    /// Where it is mounted.
    pub fn path(&self) -> &Path {
        &self.mountpoint
    }
}

impl Drop for CrashFs {
    fn drop(&mut self) {
        self.heal();
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File, OpenOptions};
    use std::io::{Read, Write};
    use std::time::{Duration, Instant};

    use rustix::fs::{FallocateFlags, fallocate, statvfs};
    use rustix::io::Errno;

    use super::*;

    #[test]
    fn crash_drops_unsynced_writes() {
        quorate_requirements::require!(FUSE);
        let folder = tempfile::tempdir().unwrap();
        let mounted = CrashFs::mount(&folder.path().join("m"), 1 << 20).unwrap();
        let path = mounted.path().join("a/f");
        fs::create_dir(mounted.path().join("a")).unwrap();
        let mut file = File::create(&path).unwrap();
        file.write_all(b"kept").unwrap();
        file.sync_all().unwrap();
        file.write_all(b" lost").unwrap();
        drop(file);
        assert_eq!(
            mounted.lose_unsynced(&["b".into()], Crash::Lose).unwrap(),
            0
        );
        assert_eq!(fs::read(&path).unwrap(), b"kept lost");
        assert_eq!(mounted.crash(Crash::Lose).unwrap(), 5);
        assert_eq!(fs::read(&path).unwrap(), b"kept");
        let names: Vec<_> = fs::read_dir(path.parent().unwrap())
            .unwrap()
            .map(|e| e.unwrap().file_name())
            .collect();
        assert_eq!(names, ["f"]);
    }

    #[test]
    fn hung_folder_blocks_only_its_own_writes_until_healed() {
        quorate_requirements::require!(FUSE);
        let folder = tempfile::tempdir().unwrap();
        let mounted = CrashFs::mount(folder.path(), 1 << 20).unwrap();
        let path = |name: &str| mounted.path().join(name);
        fs::create_dir(path("a")).unwrap();
        fs::write(path("a/f"), b"before").unwrap();
        mounted.inject(Path::new("a"), FolderFault::Hang).unwrap();
        assert!(mounted.inject(Path::new("b"), FolderFault::Hang).is_err());
        let held = path("a/f");
        let writer = std::thread::spawn(move || fs::write(held, b"after"));
        fs::write(path("g"), b"beside").unwrap();
        assert_eq!(fs::read(path("a/f")).unwrap(), b"before");
        assert!(!writer.is_finished());
        mounted.heal();
        writer.join().unwrap().unwrap();
        assert_eq!(fs::read(path("a/f")).unwrap(), b"after");
    }

    #[test]
    fn full_disk_fails_writes_and_names_can_be_reused() {
        quorate_requirements::require!(FUSE);
        let folder = tempfile::tempdir().unwrap();
        let mounted = CrashFs::mount(folder.path(), 1 << 16).unwrap();
        let path = mounted.path().join("f");
        let error = fs::write(&path, vec![1; 1 << 17]).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
        fs::remove_file(&path).unwrap();
        fs::write(&path, b"fits").unwrap();
        let mut appended = OpenOptions::new().append(true).open(&path).unwrap();
        appended.write_all(b" again").unwrap();
        fs::rename(&path, mounted.path().join("g")).unwrap();
        assert_eq!(fs::read(mounted.path().join("g")).unwrap(), b"fits again");
    }

    #[test]
    fn allocation_takes_space_and_deletion_frees_it() {
        quorate_requirements::require!(FUSE);
        let folder = tempfile::tempdir().unwrap();
        let mounted = CrashFs::mount(folder.path(), 1 << 20).unwrap();
        let (f, g) = (mounted.path().join("f"), mounted.path().join("g"));
        let allocate = |path: &Path, len| {
            fallocate(File::create(path).unwrap(), FallocateFlags::empty(), 0, len)
        };
        allocate(&f, 3 << 18).unwrap();
        let stats = statvfs(mounted.path()).unwrap();
        assert_eq!(stats.f_blocks * stats.f_frsize, 1 << 20);
        assert_eq!(stats.f_bavail * stats.f_frsize, 1 << 18);
        assert_eq!(allocate(&g, 2 << 18), Err(Errno::NOSPC));
        fs::remove_file(&f).unwrap();
        allocate(&g, 2 << 18).unwrap();
        assert_eq!(mounted.used(), 2 << 18);

        fs::write(&f, b"new").unwrap();
        fs::rename(&f, &g).unwrap();
        assert_eq!(mounted.used(), 3);
        let (mut open, mut text) = (File::open(&g).unwrap(), String::new());
        fs::remove_file(&g).unwrap();
        assert_eq!(mounted.used(), 0);
        open.read_to_string(&mut text).unwrap();
        assert_eq!(text, "new");
    }

    #[test]
    fn fault_applies_to_a_folder_recursively() {
        quorate_requirements::require!(FUSE);
        let folder = tempfile::tempdir().unwrap();
        let mounted = CrashFs::mount(folder.path(), 1 << 20).unwrap();
        let inject = |fault| mounted.inject(Path::new("a"), fault).unwrap();
        fs::create_dir_all(mounted.path().join("a/deep")).unwrap();
        let create = |name| File::create(mounted.path().join(name)).unwrap();
        let (mut f, mut g) = (create("a/deep/f"), create("g"));
        let errno = |result: io::Result<()>| Errno::from_io_error(&result.unwrap_err());
        inject(FolderFault::Eio);
        assert_eq!(errno(f.write_all(b"x")), Some(Errno::IO));
        assert_eq!(errno(f.sync_all()), Some(Errno::IO));
        g.write_all(b"x").unwrap();

        inject(FolderFault::FreeSpace(3));
        f.write_all(b"xy").unwrap();
        assert_eq!(errno(f.write_all(b"zz")), Some(Errno::NOSPC));
        g.write_all(b"more than three").unwrap();

        let (delay, begun) = (Duration::from_millis(20), Instant::now());
        inject(FolderFault::Slow(delay));
        f.sync_all().unwrap();
        assert!(begun.elapsed() >= delay);
        mounted.heal();
        f.write_all(b"zz").unwrap();
    }
}
