//! The records of the append-only log.

use serde::{Deserialize, Serialize};

use crate::encoding::{read_byte, read_varint, write_varint};

/// The version of a record's encoding.
const FORMAT: u8 = 1;

/// What a member's keys are a copy of.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Provenance {
    /// Nothing: the volume is new, or a resync has not finished.
    #[default]
    Incomplete,
    /// A standalone member or a backup. Such keys can seed a new shard.
    Standalone,
    /// A shard's replication stream up to an offset. No stream has epoch 0, so with that epoch the
    /// keys allow no partial resync.
    Shard { shard: u32, epoch: u64, offset: u64 },
}

impl Provenance {
    /// The provenance of keys of which some were evicted without replicating it.
    #[must_use]
    pub fn diverged(mut self) -> Self {
        if let Self::Shard { epoch, .. } = &mut self {
            *epoch = 0;
        }
        self
    }

    pub(super) fn stream(self) -> Option<(u32, u64)> {
        match self {
            Self::Shard { shard, epoch, .. } => Some((shard, epoch)),
            Self::Incomplete | Self::Standalone => None,
        }
    }
}

/// The end of a batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoint {
    /// The number of the latest snapshot that was saved without a log. It supersedes the batches of
    /// earlier generations, which may remain on the volume.
    pub generation: u64,
    /// Numbers the batches of a generation from 1.
    pub sequence: u64,
    pub provenance: Provenance,
}

impl Checkpoint {
    /// The place in the order of all batches.
    pub(super) fn index(self) -> (u64, u64) {
        (self.generation, self.sequence)
    }
}

/// The frames of one or more requests.
#[derive(Clone, Debug)]
pub struct Batch {
    pub end: Checkpoint,
    pub(super) frames: Vec<u8>,
    /// Whether it is synced whatever the setting.
    pub(super) needs_sync: bool,
}

impl Batch {
    pub(super) fn encode(&self) -> Vec<u8> {
        const MAX_HEADER_BYTES: usize = 48;
        let mut record = Vec::with_capacity(MAX_HEADER_BYTES + self.frames.len());
        record.push(FORMAT);
        write_varint(&mut record, self.end.generation);
        write_varint(&mut record, self.end.sequence);
        match self.end.provenance {
            Provenance::Incomplete => record.push(0),
            Provenance::Standalone => record.push(1),
            Provenance::Shard {
                shard,
                epoch,
                offset,
            } => {
                record.push(2);
                for number in [shard.into(), epoch, offset] {
                    write_varint(&mut record, number);
                }
            }
        }
        record.extend_from_slice(&self.frames);
        record
    }

    /// A record's end and frames; `None` if its format is unknown.
    pub(super) fn decode(mut record: &[u8]) -> Option<(Checkpoint, &[u8])> {
        let from = &mut record;
        read_byte(from).filter(|format| *format == FORMAT)?;
        let end = Checkpoint {
            generation: read_varint(from)?,
            sequence: read_varint(from)?,
            provenance: match read_byte(from)? {
                0 => Provenance::Incomplete,
                1 => Provenance::Standalone,
                2 => Provenance::Shard {
                    shard: read_varint(from)?.try_into().ok()?,
                    epoch: read_varint(from)?,
                    offset: read_varint(from)?,
                },
                _ => return None,
            },
        };
        Some((end, record))
    }
}
