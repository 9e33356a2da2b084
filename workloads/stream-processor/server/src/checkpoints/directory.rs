//! Checkpoint files in a directory.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use quorate_store::Disk;
use quorate_stream_processor_core::MAX_FILE_BYTES;

const TEMPORARY_SUFFIX: &str = ".tmp";

pub struct Directory {
    disk: Disk,
    path: PathBuf,
    reserve_bytes: u64,
}

fn is_file_name(name: &str) -> bool {
    !name.is_empty()
        && name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

impl Directory {
    /// Creates the directory. Writes fail while the disk has less than `reserve_bytes` free.
    pub fn open(disk: Disk, path: &str, reserve_bytes: u64) -> io::Result<Self> {
        disk.create_dir_all(Path::new(path))?;
        Ok(Self {
            disk,
            path: path.into(),
            reserve_bytes,
        })
    }

    /// The file and its temporary file.
    fn paths(&self, name: &str) -> io::Result<(PathBuf, PathBuf)> {
        if !is_file_name(name) {
            return Err(ErrorKind::InvalidFilename.into());
        }
        Ok((
            self.path.join(name),
            self.path.join(format!("{name}{TEMPORARY_SUFFIX}")),
        ))
    }

    pub fn check_space(&self) -> io::Result<()> {
        if self.disk.available()? < self.reserve_bytes {
            return Err(io::Error::new(
                ErrorKind::StorageFull,
                "the volume is almost full; enlarge it",
            ));
        }
        Ok(())
    }

    pub fn put(&self, name: &str, content: &[u8]) -> io::Result<()> {
        let (path, temporary) = self.paths(name)?;
        self.check_space()?;
        // A retry fails here while an earlier call that timed out is still writing.
        let mut file = match self.disk.create(&temporary) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                self.disk.create_dir_all(&self.path)?;
                self.disk.create(&temporary)?
            }
            created => created?,
        };
        let written = file
            .write_at(0, content)
            .and_then(|()| file.sync())
            .and_then(|()| self.disk.rename(&temporary, &path));
        match written {
            Ok(()) => self.disk.sync_dir(&self.path),
            Err(_) => written.and(self.disk.remove(&temporary)),
        }
    }

    /// An oversized file is corrupt. Its start is returned, which fails the checksum.
    pub fn get(&self, name: &str) -> io::Result<Bytes> {
        let file = self.disk.open(&self.paths(name)?.0)?;
        let mut content = vec![0; file.len()?.min(MAX_FILE_BYTES as u64) as usize];
        let length = file.read_at(0, &mut content)?;
        content.truncate(length);
        Ok(content.into())
    }

    /// Includes the files whose write a crash interrupted, so that they are deleted too.
    pub fn list(&self) -> io::Result<Vec<String>> {
        let names = self.disk.list(&self.path)?;
        let names = names
            .iter()
            .map(|name| name.trim_end_matches(TEMPORARY_SUFFIX));
        Ok(names
            .filter(|name| is_file_name(name))
            .map(Into::into)
            .collect())
    }

    pub fn delete(&self, name: &str) -> io::Result<()> {
        let (path, temporary) = self.paths(name)?;
        self.disk.remove(&temporary)?;
        self.disk.remove(&path)
    }

    /// Deletes the remains of interrupted writes, which a peer may repeat. No other process may be
    /// using the directory.
    pub fn recover(&self) -> io::Result<()> {
        self.list()?
            .iter()
            .try_for_each(|name| self.disk.remove(&self.paths(name)?.1))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_store::MemFs;

    use super::*;

    #[test]
    fn a_crash_keeps_an_acknowledged_file_and_allows_a_retry() {
        for seed in 0..300 {
            let (disk, mut random) = (Arc::new(MemFs::default()), fastrand::Rng::with_seed(seed));
            let directory = Directory::open(disk.clone(), "a/b", 0).unwrap();
            disk.fail_after(Some(random.u64(..9)));
            let is_acknowledged = directory.put("f-1", b"content").is_ok();
            disk.fail_after(None);
            disk.crash(&mut random);
            match directory.get("f-1") {
                Ok(content) => assert_eq!(content, "content"),
                Err(error) => assert!(error.kind() == ErrorKind::NotFound && !is_acknowledged),
            }
            if seed % 2 == 0 {
                directory.recover().unwrap();
                directory.put("f-1", b"content").unwrap();
            }
            for name in directory.list().unwrap() {
                directory.delete(&name).unwrap();
            }
            assert!(directory.disk.list(&directory.path).unwrap().is_empty());
        }
    }
}
