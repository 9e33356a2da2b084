//! The file system abstraction. It is synchronous, so that the same code runs on the binary's writer thread and in the
//! simulator's event loop.

use std::io;
use std::path::Path;
use std::sync::Arc;

/// A file system with paths relative to its root. A crash keeps the bytes covered by [`File::sync`] and the directory
/// entries covered by [`FileSystem::sync_dir`]. Anything newer may be kept, torn or lost.
pub trait FileSystem: Send + Sync + 'static {
    /// Makes a new file; it is an error if the name exists.
    fn create(&self, path: &Path) -> io::Result<Box<dyn File>>;
    /// Opens an existing file for reading and writing.
    fn open(&self, path: &Path) -> io::Result<Box<dyn File>>;
    /// Opens an existing file for reads that give way to this file system's writes. They may sleep, so keep them off an event loop.
    fn open_throttled(&self, path: &Path) -> io::Result<Box<dyn File>> {
        self.open(path)
    }
    /// Makes a folder and those above it, durably.
    fn create_dir_all(&self, path: &Path) -> io::Result<()>;
    /// The names in a folder, sorted; empty if the folder does not exist.
    fn list(&self, path: &Path) -> io::Result<Vec<String>>;
    /// Renames a file or folder; replaces a file.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Removes a file; it is no error if there is none.
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Removes a folder with all in it; it is no error if there is none.
    fn remove_dir_all(&self, path: &Path) -> io::Result<()>;
    /// Makes the names in a folder durable.
    fn sync_dir(&self, path: &Path) -> io::Result<()>;
    /// The bytes of all files below a folder, or of a file; 0 if there is none.
    fn size(&self, path: &Path) -> io::Result<u64>;
    /// Free space in bytes.
    fn available(&self) -> io::Result<u64>;
}

/// An open file.
pub trait File: Send {
    /// Reads at an offset; the number of bytes read is smaller than requested only at the end of the file.
    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<usize>;
    /// Like [`Self::read_at`], into a new buffer. A real file does not zero the buffer first, which
    /// costs almost as much as a read from the page cache.
    fn read_vec(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        read_zeroed(self, offset, len)
    }
    /// Writes all of `data` at an offset.
    fn write_at(&mut self, offset: u64, data: &[u8]) -> io::Result<()>;
    /// Makes everything written so far durable (data and length: fdatasync).
    fn sync(&mut self) -> io::Result<()>;
    /// The length in bytes.
    fn len(&self) -> io::Result<u64>;
    /// Whether it holds nothing.
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }
    /// Truncates the file, or extends it with zeros.
    fn set_len(&mut self, len: u64) -> io::Result<()>;
}

/// Implements [`File::read_vec`] with [`File::read_at`].
pub(crate) fn read_zeroed(
    file: &(impl File + ?Sized),
    offset: u64,
    len: usize,
) -> io::Result<Vec<u8>> {
    let mut buf = vec![0; len];
    let read = file.read_at(offset, &mut buf)?;
    buf.truncate(read);
    Ok(buf)
}

/// A shared disk.
pub type Disk = Arc<dyn FileSystem>;
