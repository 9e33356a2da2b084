//! A segment of a partition log: a file of consecutive record batches, named after its base offset.

use std::io;
use std::ops::{ControlFlow, Range};
use std::path::{Path, PathBuf};

use quorate_kafka::{Batch, BatchError};
use quorate_store::File;

use super::index::{INDEX_INTERVAL_BYTES, Index};
use super::transactions::AbortedTxn;
use crate::Offset;

/// The temporary file in which a compaction writes a segment.
pub const CLEANED_FILE: &str = "clean";
/// The name that a compaction's sort files have until they are unlinked.
pub const SORT_FILE: &str = "sort";
const SUFFIX: &str = ".log";
/// Bytes per read, unless a batch is larger.
const CHUNK_BYTES: u64 = 1 << 20;

/// The in-memory metadata of a segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Segment {
    /// The offset of its first record.
    pub base: Offset,
    /// Its size in bytes.
    pub bytes: u64,
    /// Its offset and time index.
    pub index: Index,
    /// Every batch starts less than this many bytes after an index entry.
    pub index_reach: u64,
    /// The aborted transactions whose markers it holds, in order.
    pub aborted: Vec<AbortedTxn>,
}

impl Segment {
    /// An empty segment.
    pub fn new(base: Offset) -> Self {
        Self {
            base,
            bytes: 0,
            index: Index::default(),
            index_reach: INDEX_INTERVAL_BYTES,
            aborted: Vec::new(),
        }
    }

    /// Whether index entries were dropped to save memory.
    pub fn is_thinned(&self) -> bool {
        self.index_reach > INDEX_INTERVAL_BYTES
    }
}

/// The file of the segment that begins with this offset.
pub fn path(dir: &Path, base: Offset) -> PathBuf {
    dir.join(format!("{base:020}{SUFFIX}"))
}

/// Parses the base offset from a segment's file name; `None` for other files.
pub fn base_of(name: &str) -> Option<Offset> {
    let digits = name.strip_suffix(SUFFIX)?;
    (digits.len() == 20).then(|| digits.parse().ok())?
}

/// Visits the valid batches in `range` with their positions. Returns where it stopped, and the reason if that is before the end.
pub fn scan(
    file: &dyn File,
    range: Range<u64>,
    visit: &mut dyn FnMut(u64, &Batch<'_>) -> ControlFlow<String>,
) -> io::Result<(u64, Option<String>)> {
    let (mut at, mut piece) = (range.start, CHUNK_BYTES);
    let mut bytes = Vec::new();
    while at < range.end {
        bytes.resize(piece.min(range.end - at) as usize, 0);
        let read = file.read_at(at, &mut bytes)?;
        let mut taken = 0;
        let bad = loop {
            match Batch::parse(&bytes[taken..read]) {
                Ok(batch) => {
                    if let ControlFlow::Break(reason) = visit(at + taken as u64, &batch) {
                        return Ok((at + taken as u64, Some(reason)));
                    }
                    taken += batch.bytes.len();
                }
                Err(bad) => break bad,
            }
        };
        at += taken as u64;
        match bad {
            // The batch extends past the buffer.
            BatchError::Truncated { needs }
                if at + needs as u64 <= range.end && (taken > 0 || needs > bytes.len()) =>
            {
                piece = CHUNK_BYTES.max(needs as u64);
            }
            _ if at == range.end => break,
            bad => return Ok((at, Some(bad.to_string()))),
        }
    }
    Ok((at, None))
}
