//! Writes the cleaned copy of a partition's log segment during log compaction.

use std::collections::BTreeSet;
use std::io;

use quorate_kafka::{BatchHeader, NO_PRODUCER};
use quorate_store::File;

use crate::Offset;
use crate::log::index::Index;

/// Bytes per write.
const CHUNK_BYTES: usize = 1 << 20;

/// A buffered writer that also builds the segment's index.
pub struct SegmentWriter {
    file: Box<dyn File>,
    /// The bytes written so far.
    at: u64,
    bytes: Vec<u8>,
    index: Index,
    /// A pending empty batch that covers removed offsets.
    gap: Option<BatchHeader>,
}

impl SegmentWriter {
    /// Starts writing to an empty file.
    pub fn new(file: Box<dyn File>) -> Self {
        Self {
            file,
            at: 0,
            bytes: Vec::new(),
            index: Index::default(),
            gap: None,
        }
    }

    /// Appends a batch.
    pub fn put(&mut self, header: &BatchHeader, batch: &[u8]) -> io::Result<()> {
        if let Some(gap) = self.gap.take() {
            self.append(&gap, &gap.empty_batch());
        }
        // Copying a large batch would double its memory.
        if batch.len() >= CHUNK_BYTES {
            self.flush()?;
            self.index.append(self.at, header);
            self.file.write_at(self.at, batch)?;
            self.at += batch.len() as u64;
            return Ok(());
        }
        self.append(header, batch);
        match self.bytes.len() < CHUNK_BYTES {
            true => Ok(()),
            false => self.flush(),
        }
    }

    fn append(&mut self, header: &BatchHeader, batch: &[u8]) {
        let position = self.at + self.bytes.len() as u64;
        self.index.append(position, header);
        self.bytes.extend_from_slice(batch);
    }

    /// Skips a batch with no retained records. An empty batch preserves its sequence if the idempotent producer state still
    /// needs it.
    pub fn skip(
        &mut self,
        header: &BatchHeader,
        producer_batch_offsets: Option<&BTreeSet<Offset>>,
    ) -> io::Result<()> {
        let last = header.last_offset();
        let is_known = producer_batch_offsets.is_none_or(|known| known.contains(&last));
        if header.producer_id != NO_PRODUCER && is_known {
            return self.put(header, &header.empty_batch());
        }
        let gap = self.gap.filter(|gap| {
            let spans = last - gap.base_offset;
            gap.leader_epoch == header.leader_epoch && spans <= i32::MAX.into()
        });
        match gap {
            Some(gap) => self.gap = Some(gap.spanning_to(last)),
            None => {
                if let Some(gap) = self.gap.replace(header.spanning_to(last)) {
                    self.append(&gap, &gap.empty_batch());
                }
            }
        }
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.write_at(self.at, &self.bytes)?;
        self.at += self.bytes.len() as u64;
        self.bytes.clear();
        Ok(())
    }

    /// Syncs the file and returns its length and index.
    pub fn finish(mut self) -> io::Result<(u64, Index)> {
        if let Some(gap) = self.gap.take() {
            self.append(&gap, &gap.empty_batch());
        }
        self.flush()?;
        self.file.sync()?;
        self.index.entries.shrink_to_fit();
        Ok((self.at, self.index))
    }
}
