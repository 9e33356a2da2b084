//! An in-memory disk that counts the bytes read, for tests of what an operation costs.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use quorate_store::{File, FileSystem, MemFs};

#[derive(Default)]
pub struct CountingDisk {
    pub fs: MemFs,
    read: Arc<AtomicU64>,
}

struct CountingFile(Box<dyn File>, Arc<AtomicU64>);

impl CountingDisk {
    /// The bytes read since the last call.
    pub fn take_bytes_read(&self) -> u64 {
        self.read.swap(0, Relaxed)
    }

    fn counted(&self, file: Box<dyn File>) -> Box<dyn File> {
        Box::new(CountingFile(file, Arc::clone(&self.read)))
    }
}

impl FileSystem for CountingDisk {
    fn create(&self, path: &Path) -> io::Result<Box<dyn File>> {
        Ok(self.counted(self.fs.create(path)?))
    }
    fn open(&self, path: &Path) -> io::Result<Box<dyn File>> {
        Ok(self.counted(self.fs.open(path)?))
    }
    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.fs.create_dir_all(path)
    }
    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        self.fs.list(path)
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.fs.rename(from, to)
    }
    fn remove(&self, path: &Path) -> io::Result<()> {
        self.fs.remove(path)
    }
    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.fs.remove_dir_all(path)
    }
    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.fs.sync_dir(path)
    }
    fn size(&self, path: &Path) -> io::Result<u64> {
        self.fs.size(path)
    }
    fn available(&self) -> io::Result<u64> {
        self.fs.available()
    }
}

impl File for CountingFile {
    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<usize> {
        let read = self.0.read_at(offset, buf)?;
        self.1.fetch_add(read as u64, Relaxed);
        Ok(read)
    }
    fn write_at(&mut self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.0.write_at(offset, data)
    }
    fn sync(&mut self) -> io::Result<()> {
        self.0.sync()
    }
    fn len(&self) -> io::Result<u64> {
        self.0.len()
    }
    fn set_len(&mut self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }
}
