//! Writes the cleaned copy of a segment during compaction.

use std::collections::BTreeSet;
use std::io;

use quorate_kafka::{BatchHead, NO_PRODUCER};
use quorate_store::File;

use crate::Offset;
use crate::log::index::Index;

/// Bytes per write.
const PIECE: usize = 1 << 20;

/// A buffered writer that also builds the segment's index.
pub struct Draft {
    file: Box<dyn File>,
    /// The bytes written so far.
    at: u64,
    bytes: Vec<u8>,
    index: Index,
    /// A pending empty batch that covers removed offsets.
    gap: Option<BatchHead>,
}

impl Draft {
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
    pub fn put(&mut self, head: &BatchHead, batch: &[u8]) -> io::Result<()> {
        if let Some(gap) = self.gap.take() {
            self.append(&gap, &gap.hollow());
        }
        self.append(head, batch);
        match self.bytes.len() < PIECE {
            true => Ok(()),
            false => self.flush(),
        }
    }

    fn append(&mut self, head: &BatchHead, batch: &[u8]) {
        let position = self.at + self.bytes.len() as u64;
        self.index.learn(position, head);
        self.bytes.extend_from_slice(batch);
    }

    /// Skips a batch with no retained records. An empty batch preserves its sequence if the producer state still needs it.
    pub fn skip(
        &mut self,
        head: &BatchHead,
        remembered: Option<&BTreeSet<Offset>>,
    ) -> io::Result<()> {
        let last = head.last_offset();
        let is_known = remembered.is_none_or(|known| known.contains(&last));
        if head.producer != NO_PRODUCER && is_known {
            return self.put(head, &head.hollow());
        }
        let gap = self.gap.filter(|gap| {
            let spans = last - gap.base_offset;
            gap.leader_epoch == head.leader_epoch && spans <= i32::MAX.into()
        });
        match gap {
            Some(gap) => self.gap = Some(gap.up_to(last)),
            None => {
                if let Some(gap) = self.gap.replace(head.up_to(last)) {
                    self.append(&gap, &gap.hollow());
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
    pub fn end(mut self) -> io::Result<(u64, Index)> {
        if let Some(gap) = self.gap.take() {
            self.append(&gap, &gap.hollow());
        }
        self.flush()?;
        self.file.sync()?;
        Ok((self.at, self.index))
    }
}
