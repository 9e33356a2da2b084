//! The rows that a range stores.

use bytes::Bytes;
use quorate_multi_raft_core::GroupId;

use crate::api::{Fence, Item, Stamp, Version};

/// The number of a backup. It increases with each one.
pub type Epoch = u64;

/// A range's identity and bounds.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Descriptor {
    /// The range's Raft group. An ID is never reused.
    #[prost(uint64, tag = "1")]
    pub id: GroupId,
    /// The lower bound, inclusive. It never changes.
    #[prost(bytes = "bytes", tag = "2")]
    pub start: Bytes,
    /// The upper bound, exclusive; [`crate::keys::MAX`] for the last range.
    #[prost(bytes = "bytes", tag = "3")]
    pub end: Bytes,
    /// Higher than that of every earlier descriptor with overlapping bounds.
    #[prost(uint64, tag = "4")]
    pub generation: u64,
}

impl Descriptor {
    /// Whether the key lies within the bounds.
    pub fn contains(&self, key: &[u8]) -> bool {
        *self.start <= *key && *key < *self.end
    }
}

/// The row that describes a whole range.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct RangeState {
    /// The identity and bounds.
    #[prost(message, required, tag = "1")]
    pub descriptor: Descriptor,
    /// The range that starts where this one ends.
    #[prost(uint64, optional, tag = "2")]
    pub next: Option<GroupId>,
    /// Whether the range waits to be merged into its left neighbour.
    /// It only folds pending writes and finishes transactions.
    #[prost(bool, tag = "3")]
    pub is_frozen: bool,
    /// At least every version that a key of this range has ever had.
    #[prost(uint64, tag = "4")]
    pub version: Version,
    /// The size of all records, including tombstones.
    #[prost(uint64, tag = "5")]
    pub bytes: u64,
    /// The highest stamp of a purged tombstone. A key without a record counts as having it.
    #[prost(message, required, tag = "6")]
    pub stamp_floor: Stamp,
    /// The number of locked keys.
    #[prost(uint64, tag = "7")]
    pub intents: u64,
    /// The number of transaction records.
    #[prost(uint64, tag = "8")]
    pub transactions: u64,
    /// No value expires before this time.
    #[prost(uint64, optional, tag = "9")]
    pub next_expiry_ms: Option<u64>,
    /// No tombstone was written before this time.
    #[prost(uint64, optional, tag = "10")]
    pub oldest_tombstone_ms: Option<u64>,
    /// The latest backup that this range knows.
    #[prost(uint64, tag = "11")]
    pub backup_epoch: Epoch,
    /// Set while the range keeps old values for that backup.
    #[prost(uint64, optional, tag = "12")]
    pub backup_started_ms: Option<u64>,
    /// Whether the frozen range is immutable. This is final.
    #[prost(bool, tag = "13")]
    pub is_sealed: bool,
    /// Set while the range still lacks keys of the backup that the store is restored from.
    #[prost(message, optional, tag = "14")]
    pub restore: Option<RestoreState>,
    /// At least every fence that a key of this range has ever had (feature level 5).
    #[prost(uint64, tag = "15")]
    pub fence: Fence,
}

/// The state of a [restore](crate::restore), which the last range holds.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct RestoreState {
    /// Where the next batch begins.
    #[prost(message, required, tag = "1")]
    pub position: RestorePosition,
    /// The size at which the range starts the next one.
    #[prost(uint64, tag = "2")]
    pub range_bytes: u64,
    /// The highest range ID that is reserved for the restore.
    #[prost(uint64, tag = "3")]
    pub last_id: GroupId,
}

/// A position in a backup.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct RestorePosition {
    /// All keys below this one are restored.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The offset of the block that holds `key`.
    #[prost(uint64, tag = "2")]
    pub offset: u64,
}

/// A key's committed value, or the tombstone of a Mixed key.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Record {
    /// `None` in a tombstone.
    #[prost(bytes = "bytes", optional, tag = "1")]
    pub value: Option<Bytes>,
    /// The version of the write.
    #[prost(uint64, tag = "2")]
    pub version: Version,
    /// When the value expires. In a stored tombstone, the later of its write time and its stamp.
    #[prost(uint64, optional, tag = "3")]
    pub expires_at_ms: Option<u64>,
    /// Zero outside Mixed tables.
    #[prost(message, required, tag = "4")]
    pub stamp: Stamp,
}

impl Record {
    /// The client's view of the record; `None` for a tombstone.
    pub fn into_item(self, key: Bytes) -> Option<Item> {
        Some(Item {
            key,
            value: self.value?,
            version: self.version,
            expires_at_ms: self.expires_at_ms,
            stamp: self.stamp,
        })
    }
}

/// A key with its record.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Entry {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    #[prost(message, required, tag = "2")]
    pub record: Record,
}

impl Entry {
    /// The length of the key and the value.
    pub fn bytes(&self) -> usize {
        self.key.len() + self.record.value.as_ref().map_or(0, Bytes::len)
    }

    /// The client's view of the entry; `None` for a tombstone.
    pub fn into_item(self) -> Option<Item> {
        self.record.into_item(self.key)
    }
}

/// Identifies one attempt of a transaction, and locates its record.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, prost::Message)]
pub struct TransactionId {
    /// The transaction's lowest key. The range that holds it holds the record.
    #[prost(bytes = "bytes", tag = "1")]
    pub primary: Bytes,
    /// A random number.
    #[prost(fixed64, tag = "2")]
    pub nonce: u64,
}

/// A transaction's lock on a key, with its provisional write.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Intent {
    /// The owner.
    #[prost(message, required, tag = "1")]
    pub transaction: TransactionId,
    /// `None` if the transaction only reads the key.
    #[prost(message, optional, tag = "2")]
    pub write: Option<Record>,
    /// The range's backup epoch when the key was locked.
    #[prost(uint64, tag = "3")]
    pub backup_epoch: Epoch,
}

/// The position of a committed transaction: the maximum of what its ranges proposed.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Commit {
    /// The version of all its writes.
    #[prost(uint64, tag = "1")]
    pub version: Version,
    /// Backups up to this epoch exclude the transaction.
    #[prost(uint64, tag = "2")]
    pub backup_epoch: Epoch,
}

/// The outcome of a transaction. A transaction without a record has aborted (presumed abort).
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct TransactionRecord {
    /// The transaction.
    #[prost(message, required, tag = "1")]
    pub id: TransactionId,
    /// All its keys, in order.
    #[prost(bytes = "bytes", repeated, tag = "2")]
    pub keys: Vec<Bytes>,
    /// `None` while it is undecided.
    #[prost(message, optional, tag = "3")]
    pub commit: Option<Commit>,
    /// The whole batch's [`extra_timeouts`](crate::api::Batch::extra_timeouts). It only delays recovery.
    #[prost(uint32, tag = "4")]
    pub extra_timeouts: u32,
}

/// A stored row in its encoded form.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Row {
    /// The key, without the group's prefix.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub value: Bytes,
}

/// A position in one of a backup's passes over the keyspace.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct BackupPosition {
    /// The next key.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The backup.
    #[prost(uint64, tag = "2")]
    pub epoch: Epoch,
}
