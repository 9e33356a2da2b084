//! The index of a backup, and which chunks of an earlier one it can reuse.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_kafka::DecodeError;

use crate::Offset;
use crate::cluster::{ClusterMetadata, LogEnd, wire};
use crate::internal_apis::LogDescription;

/// A smaller last chunk is replaced when its log grows, so that frequent backups leave few objects.
const MIN_CHUNK_BYTES: i64 = 256 << 10;

quorate_kafka::message! {
    /// The index of a backup.
    struct BackupIndex {
        /// Topics, configs, ACLs, quotas and SCRAM users.
        metadata: ClusterMetadata,
        /// The logs by topic id and partition index. A missing one is empty.
        logs: BTreeMap<u128, BTreeMap<i32, LogBackup>>,
    }

    /// The copy of a partition.
    struct LogBackup {
        /// The log start offset.
        start: i64,
        /// Its batches, without gaps.
        chunks: Vec<Chunk>,
    }

    /// A run of batches in the backup store.
    struct Chunk {
        /// Its name in the store.
        name: String,
        /// Its size before compression.
        bytes: i64,
        /// Where it ends.
        log_end: LogEnd,
        /// The leader's tombstone horizon when it was read.
        tombstone_horizon: i64,
    }
}

impl BackupIndex {
    /// Encodes it with a format version.
    pub fn encode(&self) -> Bytes {
        wire::encode(self)
    }

    /// Decodes an index.
    ///
    /// # Errors
    /// It is malformed, or has a newer format.
    pub fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        wire::decode(bytes)
    }
}

impl LogBackup {
    /// The offset from which the copy continues.
    pub fn end(&self) -> Offset {
        self.chunks
            .last()
            .map_or(self.start, |last| last.log_end.end)
    }

    /// Prepares an earlier backup's copy to grow to the log at the cut.
    pub fn reuse_for(&mut self, log: &LogDescription) {
        self.chunks
            .retain(|it| it.log_end.end > log.start && it.log_end.end <= log.committed.end);
        self.start = self.start.max(log.start);
        self.chunks
            .pop_if(|it| it.bytes < MIN_CHUNK_BYTES && it.log_end.end < log.committed.end);
        // Chunks are never compacted, so they would grow for ever.
        if self.chunks.iter().map(|it| it.bytes).sum::<i64>() > 2 * log.bytes {
            self.chunks.clear();
        }
    }

    /// Drops the chunks that the leader's log does not continue. `log` must have been asked about the
    /// end of the last chunk.
    pub fn reconcile(&mut self, log: &LogDescription) {
        let is_stale = self.chunks.last().is_some_and(|last| {
            let has_missed_tombstones =
                last.log_end.end.max(last.tombstone_horizon) < log.tombstone_horizon;
            has_missed_tombstones || log.diverged.contains(&last.log_end)
        });
        if is_stale {
            self.chunks.clear();
        }
        self.chunks.retain(|it| it.log_end.end > log.start);
        // A new leader may still have records that the last one had deleted.
        self.start = if self.chunks.is_empty() {
            log.start
        } else {
            self.start.max(log.start)
        };
    }
}
