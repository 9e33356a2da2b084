//! The entries that a leader has compacted but still holds for a follower (see [`crate::log_hold`]).
//!
//! Each compaction writes them to one file, as blocks of about one append. A block is a WAL record.
//! The files are a cache: a start deletes them, and a follower whose entries are lost gets a snapshot.

use std::collections::VecDeque;
use std::io;

use quorate_raft::{Entry, Index, MemberId, Payload};
use quorate_store::FileSystem;

use crate::paced_io::sync_if_due;
use crate::paths;
use crate::record::Record;
use crate::snapshot_file::check_space;
use crate::types::GroupId;

/// Approximate bytes per entry beyond its command.
const ENTRY_OVERHEAD_BYTES: u64 = 64;

/// The place of consecutive entries in a file of offloaded entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Block {
    last: Index,
    offset: u64,
    len: usize,
    crc: u32,
}

#[derive(Debug)]
enum Content {
    /// The file is being written, and these followers wait for the entry at that index.
    Writing(Vec<(MemberId, Index)>),
    Written(Vec<Block>),
}

#[derive(Debug)]
struct OffloadedFile {
    id: u64,
    last: Index,
    bytes: u64,
    content: Content,
}

/// The index of a group's files of offloaded entries, oldest first.
#[derive(Debug, Default)]
pub(crate) struct OffloadedLog {
    files: VecDeque<OffloadedFile>,
}

impl OffloadedLog {
    /// Registers the file to which `entries` are being written.
    pub(crate) fn push(&mut self, id: u64, entries: &[Entry]) {
        self.files.push_back(OffloadedFile {
            id,
            last: entries.last().expect("a file has entries").index,
            bytes: entries.iter().map(size).sum(),
            content: Content::Writing(Vec::new()),
        });
    }

    /// Completes a file. Returns the reads that waited for it, or `None` if it was released meanwhile.
    pub(crate) fn written(
        &mut self,
        id: u64,
        blocks: Vec<Block>,
    ) -> Option<Vec<(MemberId, Index)>> {
        let file = self.files.iter_mut().rfind(|file| file.id == id)?;
        match std::mem::replace(&mut file.content, Content::Written(blocks)) {
            Content::Writing(waiting) => Some(waiting),
            Content::Written(_) => unreachable!("a file is written once"),
        }
    }

    /// The file and block that hold `index`. If the file is not written yet, the follower waits for it.
    pub(crate) fn find(&mut self, follower: MemberId, index: Index) -> Option<(u64, Block)> {
        let at = self.files.partition_point(|file| file.last < index);
        let file = self.files.get_mut(at).expect("the entry is offloaded");
        match &mut file.content {
            Content::Writing(waiting) => {
                waiting.push((follower, index));
                None
            }
            Content::Written(blocks) => {
                let at = blocks.partition_point(|block| block.last < index);
                Some((file.id, blocks[at]))
            }
        }
    }

    /// Forgets the files that end at or before `index`. Returns the written ones, to be removed, and
    /// the followers that waited for the others.
    pub(crate) fn release(&mut self, index: Index) -> (Vec<u64>, Vec<MemberId>) {
        let (mut written, mut followers) = (Vec::new(), Vec::new());
        while let Some(file) = self.files.pop_front_if(|file| file.last <= index) {
            match file.content {
                Content::Writing(waiting) => followers.extend(waiting.iter().map(|(id, _)| id)),
                Content::Written(_) => written.push(file.id),
            }
        }
        (written, followers)
    }

    /// The last index in a file, unless it was released.
    pub(crate) fn last_of(&self, id: u64) -> Option<Index> {
        let file = self.files.iter().find(|file| file.id == id)?;
        Some(file.last)
    }

    /// The approximate size of the files that hold entries after `index`.
    pub(crate) fn bytes_after(&self, index: Index) -> u64 {
        let files = self.files.iter().filter(|file| file.last > index);
        files.map(|file| file.bytes).sum()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.files.is_empty()
    }
}

fn size(entry: &Entry) -> u64 {
    match &entry.payload {
        Payload::Command(command) => ENTRY_OVERHEAD_BYTES + command.len() as u64,
        Payload::Empty | Payload::Configuration(_) => ENTRY_OVERHEAD_BYTES,
    }
}

/// Writes a file. It fails unless `total_bytes`, the size of all the group's files, are still free,
/// so that the files take at most about half of the space that they found.
pub(crate) fn write(
    disk: &dyn FileSystem,
    group: GroupId,
    id: u64,
    entries: Vec<Entry>,
    block_bytes: usize,
    total_bytes: u64,
) -> io::Result<Vec<Block>> {
    check_space(disk, total_bytes)?;
    disk.create_dir_all(&paths::snapshots(group))?;
    let mut file = disk.create(&paths::offloaded(group, id))?;
    let mut blocks = Vec::new();
    let mut offset = 0;
    let mut rest = entries.into_iter().peekable();
    while let Some(first) = rest.next() {
        let mut bytes = size(&first);
        let mut last = first.index;
        let mut entries = vec![first];
        while let Some(entry) = rest.next_if(|entry| bytes + size(entry) <= block_bytes as u64) {
            bytes += size(&entry);
            last = entry.index;
            entries.push(entry);
        }
        let record = Record::Entries { group, entries }.encode();
        file.write_at(offset, &record)?;
        sync_if_due(&mut *file, offset, record.len())?;
        blocks.push(Block {
            last,
            offset,
            len: record.len(),
            crc: crc32fast::hash(&record),
        });
        offset += record.len() as u64;
    }
    Ok(blocks)
}

/// Reads and verifies a block.
pub(crate) fn read(
    disk: &dyn FileSystem,
    group: GroupId,
    id: u64,
    block: Block,
) -> io::Result<Vec<Entry>> {
    let file = disk.open(&paths::offloaded(group, id))?;
    let record = file.read_vec(block.offset, block.len)?;
    if crc32fast::hash(&record) == block.crc
        && let Ok(Record::Entries { entries, .. }) = Record::decode(&record)
    {
        return Ok(entries);
    }
    let why = format!("the offloaded entries up to {} are damaged", block.last);
    Err(io::Error::new(io::ErrorKind::InvalidData, why))
}

#[cfg(test)]
mod tests {
    use quorate_store::MemFs;

    use super::*;

    const FOLLOWER: MemberId = MemberId(2);

    fn entries(range: std::ops::RangeInclusive<Index>) -> Vec<Entry> {
        let entry = |index| Entry {
            index,
            term: 1,
            payload: Payload::Command(vec![7; 36].into()),
        };
        range.map(entry).collect()
    }

    #[test]
    fn a_read_waits_for_its_file_and_returns_one_verified_block() {
        let (disk, mut log) = (MemFs::default(), OffloadedLog::default());
        log.push(9, &entries(5..=12));
        assert_eq!(log.find(FOLLOWER, 9), None);
        let blocks = write(&disk, 1, 9, entries(5..=12), 300, 800).unwrap();
        assert_eq!(log.written(9, blocks), Some(vec![(FOLLOWER, 9)]));
        let (file, block) = log.find(FOLLOWER, 9).unwrap();
        assert_eq!(read(&disk, 1, file, block).unwrap(), entries(8..=10));
        let mut damaged = disk.open(&paths::offloaded(1, 9)).unwrap();
        damaged.write_at(block.offset + 20, b"damage").unwrap();
        assert!(read(&disk, 1, file, block).is_err());
    }

    #[test]
    fn a_release_returns_written_files_and_waiting_followers() {
        let mut log = OffloadedLog::default();
        log.push(1, &entries(1..=2));
        log.push(2, &entries(3..=4));
        log.written(1, Vec::new());
        log.find(FOLLOWER, 3);
        assert_eq!(log.release(1), (vec![], vec![]));
        assert_eq!(log.release(4), (vec![1], vec![FOLLOWER]));
        assert_eq!(log.written(2, Vec::new()), None);
    }
}
