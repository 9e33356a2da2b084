//! Cuts a log that [`SegmentLog::open`](super::SegmentLog::open) reports as damaged. The cut loses
//! durable records, so it is only for a log that has no other copy, and needs the user's consent.
//!
//! A crash during the cut leaves a log that is still damaged, or that ends at the same place.

use std::io;
use std::path::{Path, PathBuf};

use super::recover::written_len;
use super::segment::{self, Header};
use super::{LogError, NEWEST, Position, RecoveryPointFile, frame, newest};
use crate::fs::Disk;

/// Everything in a log from its first unreadable or rejected record on.
pub struct DamagedTail {
    disk: Disk,
    dir: PathBuf,
    /// The end of the intact part, and its segment's size. `None` if no segment starts intact.
    intact: Option<(Position, u64)>,
    /// The segments that have nothing of the intact part.
    later: Vec<u64>,
    bytes: u64,
    checksum: u32,
}

impl DamagedTail {
    /// Passes the records to `accepts`, up to the first that is unreadable or that it rejects. The log is not changed.
    pub fn find(
        disk: Disk,
        dir: PathBuf,
        accepts: &mut dyn FnMut(&[u8]) -> bool,
    ) -> Result<Self, LogError> {
        let names = disk.list(&dir).map_err(|source| failed(&dir, source))?;
        let mut intact: Option<(Position, u64)> = None;
        let mut later = Vec::new();
        let mut tail_bytes = 0;
        let mut checksum = crc32fast::Hasher::new();
        for number in names.iter().filter_map(|name| segment::number_of(name)) {
            let path = segment::path(&dir, number);
            let bytes = match read(&disk, &path).map_err(|source| failed(&path, source)) {
                Err(error) if error.is_damage() => Vec::new(),
                read => read?,
            };
            let follows = |header: &Header| {
                header.number == number
                    && intact.is_none_or(|(end, _)| {
                        (end.segment + 1, end.offset) == (number, header.previous_end)
                    })
            };
            let header = Header::decode(&bytes).ok().filter(follows);
            let end = header
                .filter(|_| later.is_empty())
                .and_then(|header| Some((visit(&bytes, number, accepts)?, header.allocated)));
            if end.is_some() {
                intact = end;
            } else {
                later.push(number);
            }
            let start = end.map_or(0, |(end, _)| end.offset as usize);
            let rest = bytes.get(start..).unwrap_or_default();
            let rest = &rest[..written_len(rest) as usize];
            tail_bytes += rest.len() as u64;
            checksum.update(&number.to_le_bytes());
            checksum.update(&start.to_le_bytes());
            checksum.update(rest);
        }
        Ok(Self {
            disk,
            dir,
            intact,
            later,
            bytes: tail_bytes,
            checksum: checksum.finalize(),
        })
    }

    /// The size of what is left of the tail. More may be missing.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Identifies the place and the content of this damage.
    pub fn checksum(&self) -> u32 {
        self.checksum
    }

    /// Moves the tail to the folder `aside`. The log then opens with the records that were accepted.
    pub fn cut(self, aside: &Path) -> Result<(), LogError> {
        let (disk, dir) = (&self.disk, &self.dir);
        self.set_aside(aside)
            .map_err(|source| failed(aside, source))?;
        let end = self.intact.map(|(end, _)| end);
        let (mut recovery_point, _) = RecoveryPointFile::open(disk, dir)?;
        recovery_point.lower(end.unwrap_or_default())?;
        match end {
            Some(end) => newest::write(&**disk, dir, end.segment),
            None => disk
                .remove(&dir.join(NEWEST))
                .and_then(|()| disk.sync_dir(dir))
                .map_err(|source| failed(dir, source)),
        }
    }

    fn set_aside(&self, aside: &Path) -> io::Result<()> {
        let (disk, dir) = (&self.disk, &self.dir);
        disk.create_dir_all(aside)?;
        if let Some((end, _)) = self.intact {
            let path = segment::path(aside, end.segment);
            disk.remove(&path)?;
            let mut copy = disk.create(&path)?;
            copy.write_at(0, &read(disk, &segment::path(dir, end.segment))?)?;
            copy.sync()?;
        }
        for number in self.later.iter().rev() {
            disk.rename(&segment::path(dir, *number), &segment::path(aside, *number))?;
        }
        disk.sync_dir(aside)?;
        disk.sync_dir(dir)?;
        if let Some((end, allocated)) = self.intact {
            let mut file = disk.open(&segment::path(dir, end.segment))?;
            file.set_len(end.offset)?;
            file.sync()?;
            file.set_len(allocated.max(end.offset))?;
            file.sync()?;
        }
        Ok(())
    }
}

/// Returns the end of a segment's accepted frames; `None` if that excludes its checkpoint.
fn visit(bytes: &[u8], segment: u64, accepts: &mut dyn FnMut(&[u8]) -> bool) -> Option<Position> {
    let mut at = Position {
        segment,
        offset: segment::HEADER,
    };
    while let Some(frame) = frame::decode(bytes, at)
        && frame::records(frame.body).all(|record| record.is_ok_and(&mut *accepts))
    {
        at.offset = frame.next;
    }
    (at.offset > segment::HEADER).then_some(at)
}

fn read(disk: &Disk, path: &Path) -> io::Result<Vec<u8>> {
    let file = disk.open(path)?;
    file.read_vec(0, file.len()? as usize)
}

fn failed(path: &Path, source: io::Error) -> LogError {
    LogError::Io {
        file: path.display().to_string(),
        source,
    }
}
