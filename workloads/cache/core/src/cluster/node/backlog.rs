//! The Cache's replication backlog, as in Redis: the tail of a shard's replication stream.
//!
//! Nodes divide the same stream into different blocks. Every offset that one of them reaches is between two frames, so a read
//! may start inside a block.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::slot::{SLOTS, Slots};

/// A block is sealed before a command would exceed this size. Blocks are copied per replica, and kept or dropped whole.
const MAX_BLOCK_BYTES: usize = 256 << 10;
/// Memory overhead per block. For a single small write it is ten times the payload.
const OVERHEAD: u64 = 256;
/// This many small blocks in a row are merged. Their overhead would otherwise take the place of writes.
const MERGED_BLOCKS: usize = 64;
/// Merged blocks stay below 1/N of the limit, because a block is dropped whole.
const MERGED_BYTES_DIVISOR: u64 = 8;
/// The total overhead that is allowed however small the limit is.
const MIN_OVERHEAD_LIMIT: u64 = 1 << 20;

/// A bounded queue of blocks, indexed by replication offset.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    blocks: VecDeque<(u64, Bytes)>,
    /// How many of the latest blocks may still be merged.
    unmerged: usize,
    open: Vec<u8>,
    end: u64,
    bytes: u64,
    limit: u64,
    /// Offset and length of the latest oversized block. It does not count against the limit, so that one large value does not
    /// displace what replicas still need.
    large: Option<(u64, u64)>,
    changes: Option<SlotOffsets>,
}

/// The offset of each slot's latest change. It determines what to resend to a replica that has fallen out of the backlog.
#[derive(Debug)]
struct SlotOffsets {
    /// The offset at which tracking started.
    since: u64,
    /// Per slot: the offset after its latest change.
    latest: Box<[u64]>,
}

impl Backlog {
    pub fn new(limit: u64) -> Self {
        Self {
            limit,
            ..Self::default()
        }
    }

    /// The current replication offset.
    pub fn end(&self) -> u64 {
        self.end
    }

    /// The memory in use.
    pub fn memory_bytes(&self) -> u64 {
        let changes = self
            .changes
            .as_ref()
            .map_or(0, |changes| changes.latest.len() * 8);
        self.bytes + self.overhead() + (self.open.len() + changes) as u64
    }

    fn overhead(&self) -> u64 {
        self.blocks.len() as u64 * OVERHEAD
    }

    fn is_too_long(&self) -> bool {
        let large = self.large.map_or(0, |(_, length)| length);
        self.bytes > self.limit + large || self.overhead() > self.limit.max(MIN_OVERHEAD_LIMIT)
    }

    /// Starts or stops tracking which slots change.
    pub fn track_slots(&mut self, enabled: bool) {
        self.changes = enabled.then(|| SlotOffsets {
            since: self.end,
            latest: vec![0; usize::from(SLOTS)].into(),
        });
    }

    /// The slots that have changed since an offset; `None` if tracking does not reach back that far.
    pub fn changed_since(&self, offset: u64) -> Option<Slots> {
        let changes = self.changes.as_ref()?;
        let latest = changes.latest.iter().enumerate();
        let changed = latest.filter(|(_, latest)| **latest > offset);
        (offset >= changes.since).then(|| changed.map(|(slot, _)| slot as u16).collect())
    }

    /// Clears the backlog and continues at an offset.
    pub fn restart(&mut self, offset: u64) {
        *self = Self::new(self.limit);
        self.end = offset;
    }

    /// Appends frames to the open block. `touched` lists the slots that they change.
    pub fn write(&mut self, frames: &[u8], touched: &[u16]) {
        if self.open.len() + frames.len() > MAX_BLOCK_BYTES {
            self.seal();
        }
        self.open.extend_from_slice(frames);
        self.end += frames.len() as u64;
        if let Some(changes) = &mut self.changes {
            for slot in touched {
                changes.latest[usize::from(*slot)] = self.end;
            }
        }
    }

    /// Closes the open block, so that it can be sent.
    pub fn seal(&mut self) {
        if !self.open.is_empty() {
            let block = std::mem::take(&mut self.open).into_boxed_slice().into();
            self.append_block(block);
        }
    }

    /// Appends a block that the primary sealed.
    pub fn push(&mut self, block: Bytes) {
        self.end += block.len() as u64;
        self.append_block(block);
    }

    fn append_block(&mut self, block: Bytes) {
        let length = block.len() as u64;
        self.bytes += length;
        if block.len() > MAX_BLOCK_BYTES {
            self.large = Some((self.end - length, length));
        }
        self.blocks.push_back((self.end - length, block));
        self.merge_small_blocks();
        // The latest block stays whatever its size: it has not been sent yet.
        while self.is_too_long()
            && self.blocks.len() > 1
            && let Some((start, oldest)) = self.blocks.pop_front()
        {
            self.bytes -= oldest.len() as u64;
            self.large.take_if(|(large, _)| *large == start);
        }
    }

    fn max_merged_bytes(&self) -> u64 {
        (self.limit / MERGED_BYTES_DIVISOR).min(MAX_BLOCK_BYTES as u64)
    }

    fn merge_small_blocks(&mut self) {
        self.unmerged = (self.unmerged + 1).min(self.blocks.len());
        let first = self.blocks.len() - self.unmerged;
        let start = self.blocks[first].0;
        if self.end - start > self.max_merged_bytes() {
            self.unmerged = 0;
        } else if self.unmerged == MERGED_BLOCKS {
            let merged = self.read(start).expect("a block starts there");
            self.blocks.truncate(first);
            self.blocks.push_back((start, merged));
            self.unmerged = 0;
        }
    }

    /// Whether a partial resync can start at this offset.
    pub fn covers(&self, offset: u64) -> bool {
        offset == self.end || self.find(offset).is_some()
    }

    /// The index of the block that contains an offset.
    fn find(&self, offset: u64) -> Option<usize> {
        let after = self.blocks.partition_point(|(start, _)| *start <= offset);
        let (start, block) = &self.blocks[after.checked_sub(1)?];
        (offset < start + block.len() as u64).then(|| after - 1)
    }

    /// The sealed frames from an offset on, for one message. Small blocks are joined, so that a receiver that lags is limited by
    /// its bandwidth and not by the number of messages in flight.
    pub fn read(&self, offset: u64) -> Option<Bytes> {
        let index = self.find(offset)?;
        let (start, first) = &self.blocks[index];
        let first = first.slice((offset - start) as usize..);
        let limit = offset + self.max_merged_bytes();
        let later = self.blocks.range(index + 1..);
        let mut later = later
            .take_while(|(start, block)| start + block.len() as u64 <= limit)
            .map(|(_, block)| &block[..])
            .peekable();
        if later.peek().is_none() {
            return Some(first);
        }
        let parts: Vec<&[u8]> = std::iter::once(&first[..]).chain(later).collect();
        Some(parts.concat().into())
    }

    /// The bytes from an offset to the end of its block; 0 if there is none.
    pub fn rest_of_block(&self, offset: u64) -> usize {
        self.find(offset).map_or(0, |index| {
            let (start, block) = &self.blocks[index];
            block.len().saturating_sub((offset - start) as usize)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_blocks_are_dropped_first() {
        let mut backlog = Backlog::new(8);
        backlog.restart(100);
        backlog.write(b"ab", &[]);
        backlog.write(b"c", &[]);
        assert!(!backlog.covers(100) && backlog.read(100).is_none());
        backlog.seal();
        backlog.seal();
        assert_eq!(backlog.read(100).unwrap(), &b"abc"[..]);
        backlog.push(Bytes::from_static(b"defgh"));
        assert!(backlog.covers(100) && backlog.covers(103) && !backlog.covers(109));
        backlog.push(Bytes::from_static(b"i"));
        assert!(!backlog.covers(100) && backlog.covers(103) && backlog.covers(109));
        assert_eq!(
            (backlog.end(), backlog.memory_bytes()),
            (109, 6 + 2 * OVERHEAD)
        );
    }

    #[test]
    fn one_large_block_displaces_nothing_but_many_small_ones_do() {
        let mut backlog = Backlog::new(1 << 20);
        backlog.write(b"a", &[]);
        backlog.write(&vec![0; 4 << 20], &[]);
        backlog.write(b"b", &[]);
        backlog.seal();
        assert!(backlog.covers(0) && backlog.covers(1));
        (0..20_000).for_each(|_| backlog.push(Bytes::from_static(&[0; 100])));
        assert!(backlog.memory_bytes() < 2 << 20);
    }

    #[test]
    fn small_writes_fill_the_whole_limit_and_are_read_from_any_offset() {
        let mut backlog = Backlog::new(1 << 20);
        let writes: Vec<_> = (0..10_000u32).map(|it| [it as u8; 100]).collect();
        for write in &writes {
            backlog.push(Bytes::copy_from_slice(write));
        }
        assert!(backlog.covers(0) && backlog.memory_bytes() < 1_100_000);
        let mut read = Vec::new();
        let mut messages = 0;
        while let Some(frames) = backlog.read(300 + read.len() as u64) {
            read.extend_from_slice(&frames);
            messages += 1;
        }
        assert!(read == writes[3..].concat() && messages == 8, "{messages}");
    }

    #[test]
    fn changed_slots_are_tracked_beyond_the_backlog() {
        let mut backlog = Backlog::new(1);
        backlog.restart(10);
        backlog.write(b"a", &[1]);
        assert_eq!(backlog.changed_since(10), None);
        backlog.track_slots(true);
        backlog.write(b"b", &[2, 3]);
        backlog.seal();
        backlog.write(b"c", &[3]);
        backlog.seal();
        assert!(!backlog.covers(11));
        assert_eq!(backlog.changed_since(10), None);
        assert_eq!(
            backlog.changed_since(11),
            Some([2, 3].into_iter().collect())
        );
        assert_eq!(backlog.changed_since(12), Some([3].into_iter().collect()));
        assert_eq!(backlog.changed_since(13), Some(Slots::none()));
    }
}
