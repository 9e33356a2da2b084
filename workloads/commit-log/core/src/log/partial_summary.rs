//! A summary of the flushed part of the active segment. After a kill, recovery scans only what
//! follows it, and not the whole segment.
//!
//! The file is overwritten in place and never synced: a torn or missing one only costs a scan. It
//! may also be stale, because the log was truncated since, perhaps by a release that ignores the
//! file. It therefore counts only if the segment still has its last batch below the recovery
//! point. Two logs with the same offset and leader epoch agree up to that batch.
//!
//! ```text
//! 0  CRC-32 of the content
//! 4  length of the content (4 bytes)
//! 8  content, which bytes of an earlier and longer version may follow
//! ```

use std::io::{self, ErrorKind};
use std::path::Path;

use bytes::Bytes;
use quorate_kafka::BatchHeader;
use quorate_store::{File, FileSystem, Position};

use super::tail::Summary;
use super::{Log, position};
use crate::Offset;
use crate::cluster::wire;

const FILE: &str = "partial.summary";
/// The segment must grow by this multiple of the file's size, which bounds the cost of rewriting it.
const MIN_GROWTH_FACTOR: u64 = 32;

quorate_kafka::message! {
    /// The log state after a batch of the active segment.
    struct PartialSummary {
        /// The segment's base offset.
        base: i64,
        /// The byte position of that batch.
        last_position: i64,
        /// The CRC-32 of its header, which has its offset, leader epoch and checksum.
        last_header: i64,
        /// The state.
        summary: Summary,
    }
}

/// How far a log's partial summary reaches.
#[derive(Default)]
pub struct Summarized {
    /// The base offset of its segment, and the bytes that it covers.
    pub reach: (Offset, u64),
    /// The size of the file.
    pub file_bytes: u64,
}

impl PartialSummary {
    /// Reads the file, if it describes a durable prefix of this segment.
    pub fn read(
        disk: &dyn FileSystem,
        dir: &Path,
        (base, segment): (Offset, &dyn File),
        recovery_point: Position,
    ) -> Option<Summary> {
        let file = disk.open(&dir.join(FILE)).ok()?;
        let bytes = file.read_vec(0, file.len().ok()? as usize).ok()?;
        let (checksum, rest) = bytes.split_first_chunk()?;
        let (length, rest) = rest.split_first_chunk()?;
        let content = rest.get(..u32::from_le_bytes(*length) as usize)?;
        if crc32fast::hash(content) != u32::from_le_bytes(*checksum) {
            return None;
        }
        let found: Self = wire::decode(Bytes::copy_from_slice(content)).ok()?;
        let end = found.summary.bytes as u64;
        let is_current = found.base == base
            && position(base, end) <= recovery_point
            && end <= segment.len().ok()?
            && header_checksum(segment, found.last_position as u64).ok()? == found.last_header;
        is_current.then_some(found.summary)
    }

    /// Overwrites the file, and returns its size.
    fn write(&self, disk: &dyn FileSystem, dir: &Path) -> io::Result<u64> {
        let path = dir.join(FILE);
        let mut file = match disk.open(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => disk.create(&path)?,
            opened => opened?,
        };
        let content = wire::encode(self);
        let checksum = crc32fast::hash(&content).to_le_bytes();
        let length = (content.len() as u32).to_le_bytes();
        file.write_at(0, &[&checksum[..], &length, &content].concat())?;
        Ok(content.len() as u64)
    }
}

impl Log {
    /// Sets the least growth of the active segment between two partial summaries.
    pub fn set_summary_interval(&mut self, bytes: u64) {
        self.summary_interval = bytes;
    }

    /// The summary to write once the current records are durable, if one is due.
    pub(super) fn due_partial_summary(&self) -> Option<Box<PartialSummary>> {
        let active = &self.tail.segment;
        let (base, covered) = self.summarized.reach;
        let growth = active.bytes - if base == active.base { covered } else { 0 };
        let interval = MIN_GROWTH_FACTOR * self.summarized.file_bytes;
        if growth == 0 || growth < interval.max(self.summary_interval) {
            return None;
        }
        let last_position = self.last_position?;
        Some(Box::new(PartialSummary {
            base: active.base,
            last_position: last_position as i64,
            last_header: header_checksum(&*self.file, last_position).ok()?,
            summary: self.tail.summary(),
        }))
    }

    pub(super) fn write_partial_summary(&mut self, partial: &PartialSummary) {
        self.summarized = Summarized {
            reach: (partial.base, partial.summary.bytes as u64),
            // A failure only slows down recovery, and the next summary tries again.
            file_bytes: partial.write(&*self.disk, &self.dir).unwrap_or(0),
        };
    }
}

fn header_checksum(segment: &dyn File, position: u64) -> io::Result<i64> {
    let header = segment.read_vec(position, BatchHeader::BYTES)?;
    Ok(crc32fast::hash(&header).into())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_kafka::{Batch, NewRecord, ProducerStamp, build_batch};

    use super::*;
    use crate::counting_disk::CountingDisk;

    const SEGMENT_BYTES: u64 = 1 << 30;

    fn create() -> (Arc<CountingDisk>, Log) {
        let disk = Arc::new(CountingDisk::default());
        let log = Log::replace(disk.clone(), "t".into(), 0, SEGMENT_BYTES, 0).unwrap();
        (disk, log)
    }

    /// Appends and flushes batches of 10 KB, from a producer whose id is the leader epoch.
    fn append(log: &mut Log, batches: i32, epoch: i32) {
        for sequence in 0..batches {
            let record = NewRecord {
                value: Some(&[7; 10_000]),
                ..NewRecord::default()
            };
            let stamp = ProducerStamp {
                producer: epoch.into(),
                epoch: 0,
                sequence,
            };
            let batch = build_batch(&[record], stamp);
            log.append(&Batch::parse(&batch).unwrap(), epoch, 0)
                .unwrap();
            let mut flush = log.begin_flush(false).unwrap();
            let result = flush.run();
            log.end_flush(flush, result).unwrap();
        }
    }

    /// Recovers after a kill, checks the state, and returns the bytes read.
    fn recover(disk: &Arc<CountingDisk>, before: &Log) -> u64 {
        disk.fs.kill();
        disk.take_bytes_read();
        let (log, _) = Log::open(disk.clone(), "t".into(), SEGMENT_BYTES, 0).unwrap();
        assert_eq!(log.tail, before.tail);
        disk.take_bytes_read()
    }

    #[test]
    fn recovery_after_a_kill_reads_only_the_end_of_the_active_segment() {
        for batches in [100, 1000] {
            let (disk, mut log) = create();
            append(&mut log, batches, 1);
            let read = recover(&disk, &log);
            assert!(read < 160_000, "{read} of {}", log.bytes());
        }
    }

    #[test]
    fn a_damaged_summary_costs_one_scan() {
        let (disk, mut log) = create();
        append(&mut log, 100, 1);
        let mut file = disk.open(&Path::new("t").join(FILE)).unwrap();
        file.write_at(40, b"torn").unwrap();
        assert!(recover(&disk, &log) > log.bytes());
        assert!(recover(&disk, &log) < 10_000);
    }

    #[test]
    fn a_summary_from_before_a_truncation_is_ignored() {
        let (disk, mut log) = create();
        append(&mut log, 100, 1);
        log.truncate_to(5, 0).unwrap();
        log.set_summary_interval(u64::MAX);
        append(&mut log, 100, 2);
        assert!(recover(&disk, &log) > log.bytes());
    }
}
