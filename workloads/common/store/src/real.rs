//! The production [`FileSystem`]: real files below one directory.

use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use crate::fs::{File, FileSystem, read_zeroed};
use crate::read_throttle::{ReadThrottle, WriteActivity};

/// A file system rooted at a directory.
#[derive(Clone, Debug)]
pub struct RealFs {
    root: PathBuf,
    writes: Arc<WriteActivity>,
}

impl RealFs {
    /// Uses a folder, which is made if it does not exist.
    pub fn open(root: impl Into<PathBuf>) -> io::Result<Self> {
        let root = root.into();
        fs::create_dir_all(&root)?;
        Ok(RealFs {
            root,
            writes: Arc::new(WriteActivity::new(Instant::now())),
        })
    }

    /// The folder.
    pub fn root(&self) -> &Path {
        &self.root
    }

    fn open_file(&self, path: &Path, options: &mut OpenOptions) -> io::Result<RealFile> {
        Ok(RealFile {
            file: options.read(true).write(true).open(self.resolve(path)?)?,
            writes: Arc::clone(&self.writes),
            is_throttled: false,
        })
    }

    /// Joins `path` to the root, and rejects paths that would escape it.
    fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        let inside = path
            .components()
            .all(|part| matches!(part, Component::Normal(_) | Component::CurDir));
        if !inside {
            let why = format!("{} is outside {}", path.display(), self.root.display());
            return Err(io::Error::new(ErrorKind::InvalidInput, why));
        }
        Ok(self.root.join(path))
    }
}

impl FileSystem for RealFs {
    fn create(&self, path: &Path) -> io::Result<Box<dyn File>> {
        Ok(Box::new(
            self.open_file(path, OpenOptions::new().create_new(true))?,
        ))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn File>> {
        Ok(Box::new(self.open_file(path, &mut OpenOptions::new())?))
    }

    fn open_throttled(&self, path: &Path) -> io::Result<Box<dyn File>> {
        let mut opened = self.open_file(path, &mut OpenOptions::new())?;
        if self.writes.is_recent(Instant::now()) {
            // Readahead would turn the small reads into large ones again. Without the advice, reads are still correct.
            let _ = rustix::fs::fadvise(&opened.file, 0, None, rustix::fs::Advice::Random);
            opened.is_throttled = true;
        }
        Ok(Box::new(opened))
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        let mut above = self.root.clone();
        for part in self
            .resolve(path)?
            .strip_prefix(&self.root)
            .unwrap_or(Path::new(""))
            .components()
        {
            let folder = above.join(part);
            match fs::create_dir(&folder) {
                Ok(()) => sync_folder(&above)?,
                Err(error) if error.kind() == ErrorKind::AlreadyExists && folder.is_dir() => {}
                Err(error) => return Err(error),
            }
            above = folder;
        }
        Ok(())
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        let entries = match fs::read_dir(self.resolve(path)?) {
            Ok(entries) => entries,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => return Err(error),
        };
        let mut names = Vec::new();
        for entry in entries {
            // This code never creates names that are not UTF-8.
            if let Ok(name) = entry?.file_name().into_string() {
                names.push(name);
            }
        }
        names.sort();
        Ok(names)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(self.resolve(from)?, self.resolve(to)?)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        ignore_not_found(fs::remove_file(self.resolve(path)?))
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        ignore_not_found(fs::remove_dir_all(self.resolve(path)?))
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        sync_folder(&self.resolve(path)?)
    }

    fn size(&self, path: &Path) -> io::Result<u64> {
        size(&self.resolve(path)?)
    }

    fn available(&self) -> io::Result<u64> {
        let stat = rustix::fs::statvfs(&self.root)?;
        Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
    }
}

fn size(path: &Path) -> io::Result<u64> {
    let found = match fs::symlink_metadata(path) {
        Ok(found) => found,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(0),
        Err(error) => return Err(error),
    };
    if !found.is_dir() {
        return Ok(found.len());
    }
    fs::read_dir(path)?.try_fold(0, |sum: u64, entry| Ok(sum + size(&entry?.path())?))
}

fn sync_folder(path: &Path) -> io::Result<()> {
    fs::File::open(path)?.sync_all()
}

fn ignore_not_found(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

struct RealFile {
    file: fs::File,
    writes: Arc<WriteActivity>,
    is_throttled: bool,
}

impl RealFile {
    fn read_fully(&self, offset: u64, buf: &mut [u8]) -> io::Result<usize> {
        let mut done = 0;
        while done < buf.len() {
            match self.file.read_at(&mut buf[done..], offset + done as u64) {
                Ok(0) => break,
                Ok(read) => done += read,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(done)
    }

    fn read_throttled(&self, offset: u64, buf: &mut [u8]) -> io::Result<usize> {
        let (mut throttle, mut done) = (ReadThrottle::new(&self.writes), 0);
        while done < buf.len() {
            let (step, started) = (throttle.next_step(), Instant::now());
            let end = buf.len().min(done + step.bytes);
            done += self.read_fully(offset + done as u64, &mut buf[done..end])?;
            if done < end {
                break;
            }
            std::thread::sleep(step.pause_after(started.elapsed()));
        }
        Ok(done)
    }
}

impl File for RealFile {
    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<usize> {
        match self.is_throttled {
            true => self.read_throttled(offset, buf),
            false => self.read_fully(offset, buf),
        }
    }

    fn read_vec(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        if self.is_throttled {
            return read_zeroed(self, offset, len);
        }
        let mut buf: Vec<u8> = Vec::with_capacity(len);
        while buf.len() < len {
            let at = offset + buf.len() as u64;
            match rustix::io::pread(&self.file, rustix::buffer::spare_capacity(&mut buf), at) {
                Ok(0) => break,
                Ok(_) | Err(rustix::io::Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
        // The capacity may be larger than requested.
        buf.truncate(len);
        Ok(buf)
    }

    fn write_at(&mut self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.writes.record(data.len(), Instant::now());
        self.file.write_all_at(data, offset)
    }

    fn sync(&mut self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn set_len(&mut self, len: u64) -> io::Result<()> {
        let now = self.len()?;
        if len > now {
            // Allocate the blocks, so that a full disk fails here and not in the middle of an append.
            let flags = rustix::fs::FallocateFlags::empty();
            match rustix::fs::fallocate(&self.file, flags, now, len - now) {
                Ok(()) => return Ok(()),
                Err(rustix::io::Errno::OPNOTSUPP) => {}
                Err(error) => return Err(error.into()),
            }
        }
        self.file.set_len(len)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_that_climb_out_are_refused() {
        let folder = tempfile::tempdir().unwrap();
        let disk = RealFs::open(folder.path().join("root")).unwrap();
        for path in ["../x", "/etc/passwd", "a/../../x"] {
            let refused = disk.create(Path::new(path)).err().unwrap();
            assert_eq!(refused.kind(), ErrorKind::InvalidInput, "{path}");
            assert!(disk.create_dir_all(Path::new(path)).is_err(), "{path}");
            assert!(
                disk.rename(Path::new("a"), Path::new(path)).is_err(),
                "{path}"
            );
        }
        assert!(!folder.path().join("x").exists());
    }

    #[test]
    fn a_read_returns_every_byte_up_to_the_end_of_the_file() {
        let (folder, path) = (tempfile::tempdir().unwrap(), Path::new("a"));
        let disk = RealFs::open(folder.path()).unwrap();
        let data: Vec<_> = (0..500_000).map(|at| (at % 251) as u8).collect();
        let before = Instant::now();
        disk.create(path).unwrap().write_at(0, &data).unwrap();
        assert!(disk.writes.is_recent(before));
        let files = [disk.open(path).unwrap(), disk.open_throttled(path).unwrap()];
        for (offset, length) in [(0, 0), (7, 300_000), (1, 600_000), (500_000, 1)] {
            for file in &files {
                let read = file.read_vec(offset as u64, length).unwrap();
                assert!(
                    read[..] == data[offset..data.len().min(offset + length)],
                    "{length} bytes at {offset}"
                );
            }
        }
    }

    #[test]
    fn it_behaves_as_the_simulated_disk_does() {
        let folder = tempfile::tempdir().unwrap();
        crate::mem::tests::behaves(&RealFs::open(folder.path()).unwrap());
        assert!(RealFs::open(folder.path()).unwrap().available().unwrap() > 0);
    }
}
