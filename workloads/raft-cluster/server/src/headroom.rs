//! Withholds free space for RocksDB's compactions, which write their output before they delete
//! their input. A compaction that runs out of space stops the member, again at every start.

use std::io;
use std::path::Path;

use quorate_rocks::StoreSpace;
use quorate_store::{Disk, File, FileSystem};

/// A compaction rewrites at most the whole store, and only a part of a large one.
const MAX_HEADROOM_BYTES: u64 = 1 << 30;

/// The disk as the Raft group sees it: its free space excludes the headroom.
pub struct WithHeadroom(pub Disk, pub StoreSpace);

impl FileSystem for WithHeadroom {
    fn available(&self) -> io::Result<u64> {
        let headroom = self.1.bytes().min(MAX_HEADROOM_BYTES);
        Ok(self.0.available()?.saturating_sub(headroom))
    }

    fn create(&self, path: &Path) -> io::Result<Box<dyn File>> {
        self.0.create(path)
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn File>> {
        self.0.open(path)
    }

    fn open_throttled(&self, path: &Path) -> io::Result<Box<dyn File>> {
        self.0.open_throttled(path)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        self.0.list(path)
    }

    fn size(&self, path: &Path) -> io::Result<u64> {
        self.0.size(path)
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.0.create_dir_all(path)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.0.remove(path)
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.0.remove_dir_all(path)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.0.sync_dir(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.0.rename(from, to)
    }
}
