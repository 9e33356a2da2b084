//! The part of the append-only log that has not reached the disk.

use super::batch::{Batch, Checkpoint, Provenance};

/// Which writes the log's disk can take.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DiskState {
    /// All.
    #[default]
    Healthy,
    /// Those that add no data, because only the reserve is left.
    Full,
    /// None.
    Failed,
}

/// Collects frames into batches, and tracks which are committed.
#[derive(Clone, Debug)]
pub struct LogBuffer {
    /// The batches that wait for [`Self::take`].
    batches: Vec<Batch>,
    /// Whether the last of them may still grow.
    is_open: bool,
    end: Checkpoint,
    committed: u64,
    /// During a snapshot: the frames since its latest chunk.
    pub(crate) unsaved: Option<Vec<u8>>,
    pub disk: DiskState,
}

impl LogBuffer {
    /// The temporary copies of a write on its way to the disk: batch, record and segment frame.
    pub const WRITE_COPIES: usize = 3;

    pub(crate) fn after(end: Checkpoint) -> Self {
        Self {
            batches: Vec::new(),
            is_open: false,
            end,
            committed: end.sequence,
            unsaved: None,
            disk: DiskState::Healthy,
        }
    }

    fn open_batch(&mut self) -> &mut Batch {
        if !std::mem::replace(&mut self.is_open, true) {
            self.end.sequence += 1;
            self.batches.push(Batch {
                end: self.end,
                frames: Vec::new(),
                needs_sync: false,
            });
        }
        self.batches.last_mut().expect("a batch is open")
    }

    pub(crate) fn append(&mut self, frames: &[u8]) {
        if frames.is_empty() {
            return;
        }
        self.open_batch().frames.extend_from_slice(frames);
        if let Some(unsaved) = &mut self.unsaved {
            unsaved.extend_from_slice(frames);
        }
    }

    /// Describes the keyspace after the frames so far.
    pub(crate) fn set_provenance(&mut self, provenance: Provenance) {
        let before = std::mem::replace(&mut self.end.provenance, provenance);
        if before != provenance {
            let batch = self.open_batch();
            batch.end.provenance = provenance;
            // A power loss that took the end of a resync would cost all keys, not the last second.
            batch.needs_sync |= before.stream() != provenance.stream();
        }
    }

    /// Makes the frames so far count as committed only once they are synced.
    pub(crate) fn require_sync(&mut self) {
        self.open_batch().needs_sync = true;
    }

    /// Ends the open batch. In a cluster, call `Node::update_log` first.
    pub fn checkpoint(&mut self) -> Checkpoint {
        self.is_open = false;
        self.end
    }

    /// Ends the open batch like [`Self::checkpoint`], and returns the batches to write.
    pub fn take(&mut self) -> Vec<Batch> {
        self.is_open = false;
        std::mem::take(&mut self.batches)
    }

    /// Reports that the log file has the batches up to this one.
    pub fn commit(&mut self, sequence: u64) {
        assert!(
            (self.committed..=self.end.sequence).contains(&sequence),
            "batches are committed in order"
        );
        self.committed = sequence;
    }

    /// The sequence number of the latest committed batch.
    pub fn committed(&self) -> u64 {
        self.committed
    }

    /// The sequence number of the latest batch.
    pub fn end(&self) -> u64 {
        self.end.sequence
    }

    /// The batch that the reply to a request that changed the keyspace waits for. On a failed disk
    /// that is a read which found an expired key, and it need not wait.
    pub fn reply_sequence(&self) -> u64 {
        if self.disk == DiskState::Failed {
            0
        } else {
            self.end()
        }
    }

    /// Whether [`Self::take`] would return anything.
    pub fn has_batches(&self) -> bool {
        !self.batches.is_empty()
    }

    /// The size of those batches.
    pub fn bytes(&self) -> usize {
        self.batches.iter().map(|batch| batch.frames.len()).sum()
    }
}
