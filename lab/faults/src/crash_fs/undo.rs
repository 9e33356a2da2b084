//! A file with an undo log of its changes since the last sync, so that a test can simulate a power loss.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

const SECTOR: u64 = 512;

/// What a crash does to bytes that were written and not synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crash {
    /// All of them are lost.
    Lose,
    /// Each 512-byte sector of them is kept or lost, as the seed says.
    Tear(u64),
}

#[derive(Debug)]
pub(super) struct UndoFile {
    /// The path at the first write. Renames stay within a volume.
    pub path: PathBuf,
    file: Arc<File>,
    pub len: u64,
    synced_len: u64,
    /// The offsets and previous contents of changed ranges, oldest first.
    undo: Vec<(u64, Vec<u8>)>,
    /// The span that covers all changes.
    dirty: Option<Range<u64>>,
}

impl UndoFile {
    /// Wraps a readable and writable file whose `len` bytes are durable.
    pub fn new(path: &Path, file: Arc<File>, len: u64) -> Self {
        Self {
            path: path.to_owned(),
            file,
            len,
            synced_len: len,
            undo: Vec::new(),
            dirty: None,
        }
    }

    pub fn is_deleted(&self) -> bool {
        self.file.metadata().is_ok_and(|stat| stat.nlink() == 0)
    }

    fn read(&self, range: Range<u64>) -> io::Result<Vec<u8>> {
        let mut data = vec![0; range.end.min(self.len).saturating_sub(range.start) as usize];
        self.file.read_exact_at(&mut data, range.start)?;
        Ok(data)
    }

    /// Logs a range that is about to change.
    fn log(&mut self, start: u64, end: u64) -> io::Result<()> {
        if start < self.synced_len {
            let previous = self.read(start..end.min(self.synced_len))?;
            self.undo.push((start, previous));
        }
        let dirty = self.dirty.take().unwrap_or(start..end);
        self.dirty = Some(dirty.start.min(start)..dirty.end.max(end));
        Ok(())
    }

    pub fn write(&mut self, offset: u64, data: &[u8]) -> io::Result<()> {
        let end = offset + data.len() as u64;
        self.log(offset.min(self.len), end)?;
        self.file.write_all_at(data, offset)?;
        self.len = self.len.max(end);
        Ok(())
    }

    pub fn set_len(&mut self, len: u64) -> io::Result<()> {
        self.log(len.min(self.len), len.max(self.len))?;
        self.file.set_len(len)?;
        self.len = len;
        Ok(())
    }

    pub fn sync(&mut self) {
        (self.synced_len, self.undo, self.dirty) = (self.len, Vec::new(), None);
    }

    /// Reverts the unsynced changes, except in the sectors for which `survives` is true. Returns the length of their span.
    pub fn crash(&mut self, mut survives: impl FnMut() -> bool) -> io::Result<u64> {
        let Some(dirty) = self.dirty.clone() else {
            return Ok(0);
        };
        let (mut kept, mut at, end) = (Vec::new(), dirty.start, dirty.end.min(self.len));
        while at < end {
            let next = ((at / SECTOR + 1) * SECTOR).min(end);
            if survives() {
                kept.push((at, self.read(at..next)?));
            }
            at = next;
        }
        self.file.set_len(self.synced_len)?;
        for (offset, data) in self.undo.iter().rev().chain(&kept) {
            self.file.write_all_at(data, *offset)?;
        }
        self.len = self.file.metadata()?.len();
        self.sync();
        Ok(dirty.end - dirty.start)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn synced(data: &[u8]) -> UndoFile {
        let mut file = UndoFile::new(Path::new("f"), Arc::new(tempfile::tempfile().unwrap()), 0);
        file.write(0, data).unwrap();
        file.sync();
        file
    }

    fn content(file: &UndoFile) -> Vec<u8> {
        assert_eq!(file.len, file.file.metadata().unwrap().len());
        file.read(0..u64::MAX).unwrap()
    }

    #[test]
    fn a_crash_leaves_what_was_synced() {
        let mut file = synced(b"synced");
        file.write(3, b"XXXXXXXX").unwrap();
        file.write(4, b"Y").unwrap();
        assert_eq!(content(&file), b"synXYXXXXXX");
        assert_eq!(file.crash(|| false).unwrap(), 8);
        assert_eq!(content(&file), b"synced");
        assert_eq!(file.crash(|| false).unwrap(), 0);
    }

    #[test]
    fn a_truncation_is_lost_like_a_write() {
        let mut file = synced(b"abcdef");
        file.set_len(2).unwrap();
        file.write(4, b"XXXX").unwrap();
        file.crash(|| false).unwrap();
        assert_eq!(content(&file), b"abcdef");
        file.set_len(2).unwrap();
        file.sync();
        file.crash(|| false).unwrap();
        assert_eq!(content(&file), b"ab");
    }

    #[test]
    fn a_torn_write_keeps_whole_sectors() {
        let mut file = synced(&[1; 600]);
        file.write(100, &[2; 1948]).unwrap();
        let mut survives = [true, false, true, false].into_iter();
        file.crash(|| survives.next().unwrap()).unwrap();
        let expected = [&[1; 100][..], &[2; 412], &[1; 88], &[0; 424], &[2; 512]];
        assert_eq!(content(&file), expected.concat());
    }
}
