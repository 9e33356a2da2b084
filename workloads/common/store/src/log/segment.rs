//! Segment files of the write-ahead log (WAL): naming, header format and creation.
//!
//! ```text
//! 0   magic "QUORATEL"
//! 8   format version (4 bytes)
//! 12  CRC-32 of bytes 0..12 and 16..40
//! 16  number of the segment
//! 24  where the segment before it ends
//! 32  bytes allocated
//! 40  frames; the first is the checkpoint
//! ```

use std::io;
use std::path::{Path, PathBuf};

use super::{LogError, LogOptions, Position, frame};
use crate::bytes_le::{le32, le64};
use crate::fs::{Disk, File};

pub(super) const HEADER: u64 = 40;
const MAGIC: [u8; 8] = *b"QUORATEL";
const VERSION: u32 = 1;
const SUFFIX: &str = ".log";
/// On a nearly full disk, a segment may be smaller by up to this factor.
const MAX_SHRINK_FACTOR: u64 = 64;
/// The temporary name of a segment being created. Recovery deletes it.
pub(super) const UNFINISHED: &str = "next.tmp";

/// The segment header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    pub number: u64,
    pub previous_end: u64,
    pub allocated: u64,
}

/// A segment ready for appending.
pub(super) struct Open {
    pub file: Box<dyn File>,
    pub first: u64,
    pub end: u64,
    pub allocated: u64,
    /// The durable offset recorded in an intact, durable frame.
    pub recorded_durable: u64,
}

pub(super) fn path(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("{number:020}{SUFFIX}"))
}

/// The segment's number, if `name` is a segment's.
pub(super) fn number_of(name: &str) -> Option<u64> {
    let digits = name.strip_suffix(SUFFIX)?;
    (digits.len() == 20).then(|| digits.parse().ok())?
}

impl Header {
    pub(super) fn encode(&self) -> [u8; HEADER as usize] {
        let mut out = [0; HEADER as usize];
        out[..8].copy_from_slice(&MAGIC);
        out[8..12].copy_from_slice(&VERSION.to_le_bytes());
        out[16..24].copy_from_slice(&self.number.to_le_bytes());
        out[24..32].copy_from_slice(&self.previous_end.to_le_bytes());
        out[32..40].copy_from_slice(&self.allocated.to_le_bytes());
        let crc = checksum(&out);
        out[12..16].copy_from_slice(&crc.to_le_bytes());
        out
    }

    /// Decodes and verifies a header.
    pub(super) fn decode(bytes: &[u8]) -> Result<Self, String> {
        let Some(head) = bytes.first_chunk::<{ HEADER as usize }>() else {
            return Err(format!(
                "the file has {} bytes, too few for a header",
                bytes.len()
            ));
        };
        if head[..8] != MAGIC || le32(&head[12..16]) != checksum(head) {
            return Err("the header's checksum is wrong".to_owned());
        }
        let version = le32(&head[8..12]);
        if version != VERSION {
            return Err(format!(
                "format version {version} is not supported; a newer build wrote it"
            ));
        }
        Ok(Header {
            number: le64(&head[16..24]),
            previous_end: le64(&head[24..32]),
            allocated: le64(&head[32..40]),
        })
    }
}

fn checksum(head: &[u8; HEADER as usize]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&head[..12]);
    hasher.update(&head[16..]);
    hasher.finalize()
}

/// Creates a segment. The header and checkpoint are durable before the rename, and the name is durable before use.
/// Any later damage to them is therefore corruption and never a torn write.
pub(super) fn create(
    disk: &Disk,
    dir: &Path,
    options: &LogOptions,
    number: u64,
    previous_end: u64,
    checkpoint: &[Vec<u8>],
) -> Result<Open, LogError> {
    let records: Vec<&[u8]> = checkpoint.iter().map(Vec::as_slice).collect();
    // Leave room for several checkpoints, or a large one would make every batch roll a new segment.
    let checkpoint_room = 4 * (HEADER + frame::frame_len(&records)?);
    let min_size = checkpoint_room.max(options.segment_bytes / MAX_SHRINK_FACTOR);
    // A segment must not take the space that the state store needs to flush.
    let share = disk.available().map_or(u64::MAX, |free| free / 4);
    let mut allocated = options.segment_bytes.min(share).max(min_size);
    let temporary = dir.join(UNFINISHED);
    loop {
        let header = Header {
            number,
            previous_end,
            allocated,
        };
        let mut bytes = header.encode().to_vec();
        let at = Position {
            segment: number,
            offset: HEADER,
        };
        frame::encode(&mut bytes, at, 0, &records)?;
        let first = bytes.len() as u64;
        match write_durably(disk, dir, &temporary, &path(dir, number), &bytes, allocated) {
            Ok(file) => {
                return Ok(Open {
                    file,
                    first,
                    end: first,
                    allocated,
                    recorded_durable: first,
                });
            }
            // A member that is low on space refuses client writes, but must still vote and replicate.
            Err(full) if full.kind() == io::ErrorKind::StorageFull && allocated > min_size => {
                allocated = (allocated / 4).max(min_size);
            }
            Err(source) => {
                return Err(LogError::Io {
                    file: temporary.display().to_string(),
                    source,
                });
            }
        }
    }
}

fn write_durably(
    disk: &Disk,
    dir: &Path,
    temporary: &Path,
    name: &Path,
    bytes: &[u8],
    allocated: u64,
) -> io::Result<Box<dyn File>> {
    disk.remove(temporary)?;
    let mut file = disk.create(temporary)?;
    file.set_len(allocated)?;
    file.write_at(0, bytes)?;
    file.sync()?;
    disk.rename(temporary, name)?;
    disk.sync_dir(dir)?;
    Ok(file)
}
