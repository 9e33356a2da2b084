//! An external merge sort of keys and offsets, for compactions whose keys do not fit in memory.
//!
//! Sorted runs are written to one unlinked file and merged in one pass, so each entry is written
//! once and read once. A run is a sequence of checksummed blocks: a flipped bit must not make a
//! compaction remove the wrong record.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::Path;

use quorate_store::{Disk, File};

use crate::{Offset, PRODUCER_RESERVE};

/// A merge holds one block of each run. It stays within the memory limit up to this many runs.
const BLOCKS_PER_RUN: usize = 1024;
/// The length and the checksum of a block.
const BLOCK_HEADER_BYTES: usize = 12;
/// The key length and the offset of an entry.
const ENTRY_HEADER_BYTES: usize = 12;

/// Collects entries, and spills them as sorted runs.
pub struct Sorter {
    disk: Disk,
    file: Box<dyn File>,
    max_bytes: usize,
    /// The encoded entries of the next run, and where each begins.
    buffer: Vec<u8>,
    starts: Vec<usize>,
    runs: Vec<Range<u64>>,
}

/// The entries in the order of key and offset.
pub struct Sorted {
    file: Box<dyn File>,
    runs: Vec<Run>,
    /// The next entry of each run, with the run's index.
    heads: BinaryHeap<Reverse<(Vec<u8>, Offset, usize)>>,
}

struct Run {
    unread: Range<u64>,
    block: Vec<u8>,
    position: usize,
}

impl Sorter {
    /// Creates a sorter that buffers up to `max_bytes`. Its file is unlinked at once.
    pub fn new(disk: &Disk, path: &Path, max_bytes: usize) -> io::Result<Self> {
        disk.remove(path)?;
        let file = disk.create(path)?;
        disk.remove(path)?;
        Ok(Self {
            disk: Disk::clone(disk),
            file,
            max_bytes,
            // Growing by doubling could exceed the limit. Pages count only once they are used.
            buffer: Vec::with_capacity(max_bytes),
            starts: Vec::with_capacity(max_bytes / ENTRY_HEADER_BYTES),
            runs: Vec::new(),
        })
    }

    pub fn push(&mut self, key: &[u8], offset: Offset) -> io::Result<()> {
        let used = self.buffer.len() + size_of_val(&self.starts[..]);
        if used + ENTRY_HEADER_BYTES + key.len() > self.max_bytes {
            self.spill()?;
        }
        self.starts.push(self.buffer.len());
        encode(&mut self.buffer, key, offset);
        Ok(())
    }

    /// Frees the buffer and begins the merge.
    pub fn finish(mut self) -> io::Result<Sorted> {
        self.spill()?;
        drop((self.buffer, self.starts));
        let runs = self.runs.into_iter().map(|unread| Run {
            unread,
            block: Vec::new(),
            position: 0,
        });
        let mut sorted = Sorted {
            file: self.file,
            runs: runs.collect(),
            heads: BinaryHeap::new(),
        };
        (0..sorted.runs.len()).try_for_each(|run| sorted.advance(run))?;
        Ok(sorted)
    }

    fn spill(&mut self) -> io::Result<()> {
        // Producers would be refused for space that only this file takes.
        let needed = PRODUCER_RESERVE + self.buffer.len() as u64;
        if self.disk.available().is_ok_and(|free| free < needed) {
            return Err(ErrorKind::StorageFull.into());
        }
        let buffer = &self.buffer;
        self.starts
            .sort_unstable_by_key(|start| decode(&buffer[*start..]));
        let first = self.runs.last().map_or(0, |run| run.end);
        let mut end = first;
        let mut block = vec![0; BLOCK_HEADER_BYTES];
        for (number, start) in self.starts.iter().enumerate() {
            let (key, offset) = decode(&buffer[*start..]);
            encode(&mut block, key, offset);
            if block.len() >= self.max_bytes / BLOCKS_PER_RUN || number + 1 == self.starts.len() {
                let (header, entries) = block.split_at_mut(BLOCK_HEADER_BYTES);
                header[..8].copy_from_slice(&(entries.len() as u64).to_le_bytes());
                header[8..].copy_from_slice(&checksum(entries));
                self.file.write_at(end, &block)?;
                end += block.len() as u64;
                block.truncate(BLOCK_HEADER_BYTES);
            }
        }
        self.runs.push(first..end);
        self.buffer.clear();
        self.starts.clear();
        Ok(())
    }
}

impl Sorted {
    /// The offset of the next entry.
    pub fn peek_offset(&self) -> Option<Offset> {
        self.heads.peek().map(|Reverse((_, offset, _))| *offset)
    }

    pub fn pop(&mut self) -> io::Result<Option<(Vec<u8>, Offset)>> {
        let Some(Reverse((key, offset, run))) = self.heads.pop() else {
            return Ok(None);
        };
        self.advance(run)?;
        Ok(Some((key, offset)))
    }

    /// Moves a run's next entry to the heap.
    fn advance(&mut self, index: usize) -> io::Result<()> {
        let run = &mut self.runs[index];
        if run.position == run.block.len() {
            if run.unread.is_empty() {
                return Ok(());
            }
            run.read_block(&*self.file)?;
        }
        let (key, offset) = decode(&run.block[run.position..]);
        run.position += ENTRY_HEADER_BYTES + key.len();
        self.heads.push(Reverse((key.to_vec(), offset, index)));
        Ok(())
    }
}

impl Run {
    fn read_block(&mut self, file: &dyn File) -> io::Result<()> {
        let mut header = [0; BLOCK_HEADER_BYTES];
        file.read_at(self.unread.start, &mut header)?;
        let start = self.unread.start + BLOCK_HEADER_BYTES as u64;
        let length = u64::from_le_bytes(*header.first_chunk().expect("the header has a length"));
        self.block = file.read_vec(start, length.min(self.unread.end - start) as usize)?;
        if header[8..] != checksum(&self.block) {
            return Err(io::Error::other("a sorted run has a wrong checksum"));
        }
        self.unread.start = start + self.block.len() as u64;
        self.position = 0;
        Ok(())
    }
}

fn encode(bytes: &mut Vec<u8>, key: &[u8], offset: Offset) {
    bytes.extend((key.len() as u32).to_le_bytes());
    bytes.extend(offset.to_le_bytes());
    bytes.extend(key);
}

fn decode(bytes: &[u8]) -> (&[u8], Offset) {
    let (length, rest) = bytes.split_first_chunk().expect("an entry has a length");
    let (offset, rest) = rest.split_first_chunk().expect("an entry has an offset");
    let length = u32::from_le_bytes(*length) as usize;
    (&rest[..length], Offset::from_le_bytes(*offset))
}

fn checksum(bytes: &[u8]) -> [u8; 4] {
    crc32fast::hash(bytes).to_le_bytes()
}
