//! The position at which an in-sync process stopped. It is stored outside the log, so it outlasts damage to the log.
//!
//! Nodes leave the in-sync set as they shut down, so after a full stop the set omits most of the complete copies. While the
//! map names a stopped process as in sync, a copy that has reached that process's final position is as good as its own.

use bytes::Bytes;

use super::Node;
use crate::cluster::bus::Position;
use crate::cluster::wire::{self, Malformed, wire};

/// Where a process's copy of a shard ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FinalPosition {
    /// Ties the record to an entry of the in-sync set, so that an outdated record is never used.
    incarnation: u64,
    shard: u32,
    position: Position,
}
wire!(struct FinalPosition { incarnation, shard, position });

impl FinalPosition {
    /// Encodes the record, followed by its checksum.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = wire::encode(self).to_vec();
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        bytes
    }

    /// Decodes the output of [`Self::encode`].
    ///
    /// # Errors
    /// The bytes are damaged.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let (body, checksum) = bytes.split_last_chunk().ok_or(Malformed("truncated"))?;
        if crc32c::crc32c(body) != u32::from_le_bytes(*checksum) {
            return Err(Malformed("wrong checksum"));
        }
        wire::decode(Bytes::copy_from_slice(body))
    }
}

impl Node {
    /// The record to store; `None` unless it is in sync. Call it after the log is closed, when nothing more is acknowledged.
    pub fn final_position(&self) -> Option<FinalPosition> {
        self.shard().filter(|it| it.has_in_sync(&self.id))?;
        Some(FinalPosition {
            incarnation: self.id.incarnation,
            shard: self.role.shard_number()?,
            position: self.replication.last_write()?,
        })
    }

    /// The position in a damaged node's heartbeat.
    pub(super) fn damage_report(&self) -> Position {
        // Once this process is registered, no other former process can take its name in an in-sync set.
        let is_current = |record: &FinalPosition| {
            let shards = (0u32..).zip(&self.map.shards);
            let entries = shards
                .filter_map(|(number, state)| Some((number, *state.in_sync.get(&self.id.name)?)));
            self.map.is_registered(&self.id) && entries.eq([(record.shard, record.incarnation)])
        };
        self.previous_stop
            .filter(is_current)
            .map_or(Position::DAMAGED, |it| it.position.to_damage_report())
    }
}
