//! Where a key is stored. Keys with the same hash tag share a partition.
//!
//! Releases up to 4 placed every key by the hash of its whole name. The partition that this gives
//! is a key's *source*. A replica moves the tagged keys of one source at a time (see
//! [`super::relocate`]), so a key's bucket depends on the set of sources that have *moved*.

use quorate_resp::hash_tag;
use quorate_store::Read;

use super::{KeyHash, Layout, Replica, keys};
use crate::api::Command;
use crate::causal::Partition;
use crate::partition_set::PartitionSet;

/// A scan's cursor holds a bucket below this bit, and the number of moved sources from it on.
const GENERATION_SHIFT: u32 = 24;

/// The bucket in a scan's cursor.
pub(crate) fn cursor_bucket(cursor: u32) -> u32 {
    cursor & ((1 << GENERATION_SHIFT) - 1)
}

/// The number of sources that had moved when a scan returned this cursor.
pub(crate) fn cursor_generation(cursor: u32) -> u32 {
    cursor >> GENERATION_SHIFT
}

/// The cursor that continues a scan at a bucket, or 0 at its end.
pub(super) fn cursor_at(bucket: u32, moved: PartitionSet) -> u32 {
    if bucket == 0 {
        return 0;
    }
    moved.count() << GENERATION_SHIFT | bucket
}

impl Layout {
    /// The partition and the Merkle leaf that a command reads, once these sources have moved. A
    /// scan starts there.
    #[must_use]
    pub fn locate(self, command: &Command, moved: PartitionSet) -> (Partition, u16) {
        self.split(match (KeyHash::of_command(command), command) {
            (Some(hash), _) => self.bucket_of_key(hash, moved),
            (None, Command::Scan { cursor, .. }) if cursor_generation(*cursor) == moved.count() => {
                (cursor_bucket(*cursor) % self.buckets()) as u16
            }
            // Keys may have moved to buckets that the scan has passed, so it starts again.
            (None, _) => 0,
        })
    }

    /// The partition of a key once all sources have moved.
    #[must_use]
    pub fn partition_of(self, key: &[u8]) -> Partition {
        self.split(self.bucket_of_key(KeyHash::of(key), PartitionSet::ALL))
            .0
    }

    fn source_of(self, hash: u64) -> Partition {
        self.split(self.bucket_of_hash(hash)).0
    }

    /// The bucket to which a key moves, unless it stays in its source.
    pub(super) fn tag_bucket(self, hash: KeyHash) -> Option<u16> {
        let partition = self.source_of(hash.tag?);
        // The top bits of the hash are the source, so its keys arrive in a few adjacent leaves, and
        // anti-entropy compares no others.
        let leaf = ((hash.key >> 48) >> (16 - self.leaf_bits)) as u16;
        (partition != self.source_of(hash.key)).then(|| self.bucket(partition, leaf) as u16)
    }

    pub(super) fn bucket_of_key(self, hash: KeyHash, moved: PartitionSet) -> u16 {
        self.tag_bucket(hash)
            .filter(|_| moved.contains(self.source_of(hash.key)))
            .unwrap_or_else(|| self.bucket_of_hash(hash.key))
    }

    /// The source of a row that is no longer in it.
    pub(super) fn source_of_moved_row(self, row: &[u8]) -> Option<Partition> {
        let hash = crate::ring::hash(keys::user_key(row)?);
        (keys::bucket_of(row) != self.bucket_of_hash(hash)).then(|| self.source_of(hash))
    }

    /// The bucket to which a row has yet to move.
    pub(super) fn destination_of_row(self, row: &[u8]) -> Option<u16> {
        let key = keys::user_key(row).filter(|key| hash_tag(key).is_some())?;
        self.tag_bucket(KeyHash::of(key))
            .filter(|bucket| *bucket != keys::bucket_of(row))
    }
}

impl<S: Read> Replica<S> {
    pub(crate) fn layout(&self) -> Layout {
        self.config.layout
    }

    /// The sources whose tagged keys this replica has moved.
    #[must_use]
    pub fn moved(&self) -> PartitionSet {
        self.table.moved
    }

    /// The partition and the Merkle leaf that a command reads on this replica.
    #[must_use]
    pub fn locate(&self, command: &Command) -> (Partition, u16) {
        self.config.layout.locate(command, self.moved())
    }

    /// The partition of a key, and its source if it has moved from there.
    pub(crate) fn place(&self, hash: KeyHash) -> (Partition, PartitionSet) {
        let layout = self.config.layout;
        let (partition, _) = layout.split(layout.bucket_of_key(hash, self.moved()));
        let source = PartitionSet::only(layout.source_of(hash.key));
        (partition, source - PartitionSet::only(partition))
    }

    /// The sources from which the keys of a command may have moved. Of a pipeline, only the first
    /// key counts.
    pub(crate) fn sources_of(&self, command: &Command) -> PartitionSet {
        KeyHash::of_command(command).map_or(self.moved(), |hash| self.place(hash).1)
    }
}
