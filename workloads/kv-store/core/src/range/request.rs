//! Requests to a single range, and the Raft command that carries its writes.

use bytes::Bytes;
use quorate_multi_raft_core::GroupId;

use super::request_id::RequestId;
use super::response::Outcome;
use super::state::{
    BackupPosition, Commit, Descriptor, Entry, RangeState, RestorePosition, Row, TransactionId,
};
use crate::api::{Batch, LatchId, Scan};
use crate::keys;
use crate::planted::planted;

/// One entry of a range's log. Its result is an encoded [`super::Responses`].
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Command {
    /// The proposer's wall clock.
    #[prost(uint64, tag = "1")]
    pub now_ms: u64,
    /// Independent writes, applied in order.
    #[prost(message, repeated, tag = "2")]
    pub requests: Vec<Request>,
}

/// A request to the range that holds [`Request::key`].
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Request {
    /// Set by the router if [`Request::needs_id`], and kept for all retries.
    #[prost(message, optional, tag = "1")]
    pub id: Option<RequestId>,
    /// What to do.
    #[prost(
        oneof = "Op",
        tags = "2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24"
    )]
    pub op: Option<Op>,
}

/// The operation of a [`Request`]. Lists of keys are sorted, except in a fold.
#[derive(Clone, PartialEq, Eq, prost::Oneof)]
pub enum Op {
    /// Reads the leading keys that the range holds. Returns `Entries`, one for each.
    #[prost(message, tag = "2")]
    Get(Get),
    /// Reads up to the range's bound. Returns `Entries`.
    #[prost(message, tag = "3")]
    Scan(RangeScan),
    /// Returns `Committed`, `ConditionFailed` or `SpansRanges`.
    #[prost(message, tag = "4")]
    Write(Batch),
    /// Releases a latch. Returns `Done`.
    #[prost(message, tag = "5")]
    Unlatch(Unlatch),
    /// Locks the leading keys that the range holds. Returns `Prepared` or `ConditionFailed`, or
    /// `Locked` if the transaction has lost a latch and must start again.
    #[prost(message, tag = "6")]
    Prepare(Prepare),
    /// Decides a transaction unless it is decided, and resolves it here. Returns `Decided`.
    #[prost(message, tag = "7")]
    Decide(Decide),
    /// Resolves the leading keys that the range holds. Returns `Count`.
    #[prost(message, tag = "8")]
    Resolve(Resolve),
    /// Deletes the record of a resolved transaction. Returns `Done`.
    #[prost(message, tag = "9")]
    Forget(TransactionId),
    /// Reads a transaction's outcome. Returns `Decided` or `Undecided`.
    #[prost(message, tag = "10")]
    Status(TransactionId),
    /// Commits eventual writes. Returns the `Count` of those that lost to a higher stamp.
    #[prost(message, tag = "11")]
    Fold(Fold),
    /// Deletes expired values in this key's range. Returns `Done`.
    #[prost(bytes = "bytes", tag = "12")]
    Expire(Bytes),
    /// Deletes old tombstones. Returns `Done`.
    #[prost(message, tag = "13")]
    Purge(Purge),
    /// Returns `Done` or `Rejected`.
    #[prost(message, tag = "14")]
    Split(Split),
    /// Stops the range for a merge if this is its descriptor. Returns `Done` or `Rejected`.
    #[prost(message, tag = "15")]
    Freeze(Descriptor),
    /// Returns `Done` once the frozen range is merged, now or earlier.
    #[prost(message, tag = "16")]
    Merge(Box<Merge>),
    /// Starts to keep old values. Epoch 0 starts a new backup. Returns `Backup`.
    #[prost(message, tag = "17")]
    BeginBackup(BackupPosition),
    /// Reads values as of the backup. Returns `Entries` or `Rejected`.
    #[prost(message, tag = "18")]
    Export(BackupPosition),
    /// Deletes the old values. Returns `Backup`.
    #[prost(message, tag = "19")]
    EndBackup(BackupPosition),
    /// Makes a frozen range immutable and returns `Sealed`. If folds have made it too large to
    /// merge, unfreezes it and returns `Rejected`.
    #[prost(message, tag = "20")]
    Seal(Descriptor),
    /// Takes or releases the latches of the leading keys that the range holds. Returns their
    /// `Count`, or `Locked` at the first that another owner has.
    #[prost(message, tag = "21")]
    Latch(Latch),
    /// Goes to the last range. Returns `Restoring`, or `Done` if the restore is complete.
    #[prost(message, tag = "22")]
    Restore(RestoreBatch),
    /// Measures the span's records up to the range's bound. Returns `Size`.
    #[prost(message, tag = "23")]
    Measure(Span),
    /// Raises the fence of this key's range. Returns `Fenced` (feature level 5).
    #[prost(bytes = "bytes", tag = "24")]
    Fence(Bytes),
}

/// The keys from `start` up to, but without, `end`.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Span {
    #[prost(bytes = "bytes", tag = "1")]
    pub start: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub end: Bytes,
}

/// All records of a backup between two keys. The default changes nothing, and so only reads the
/// restore's state.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct RestoreBatch {
    /// The batch is ignored unless the restore has reached exactly this key.
    #[prost(bytes = "bytes", tag = "1")]
    pub start: Bytes,
    /// The records in key order. The range assigns their versions.
    #[prost(message, repeated, tag = "2")]
    pub entries: Vec<Entry>,
    /// Where the next batch begins. [`keys::MAX`] completes the restore.
    #[prost(message, required, tag = "3")]
    pub end: RestorePosition,
}

/// An atomic read of keys in one range.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Get {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    pub keys: Vec<Bytes>,
    /// Whether the read may skip the ReadIndex round, and fall back to a follower.
    #[prost(bool, tag = "2")]
    pub allow_stale: bool,
    /// Takes the latch of the only key first. A member of release 0.6.0 sends this until it has
    /// learned the store's feature level.
    #[prost(fixed64, optional, tag = "3")]
    pub latch: Option<LatchId>,
    /// Whether the reader has locked the keys, so that pending writes cannot be folded.
    #[prost(bool, tag = "4")]
    pub holds_locks: bool,
    /// Above this total of keys and values, the result is `TooLarge`.
    #[prost(uint64, optional, tag = "5")]
    pub max_response_bytes: Option<u64>,
}

/// A scan within one range.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct RangeScan {
    /// The bounds and limits.
    #[prost(message, required, tag = "1")]
    pub scan: Scan,
    /// As [`Get::allow_stale`].
    #[prost(bool, tag = "2")]
    pub allow_stale: bool,
    /// As [`Get::max_response_bytes`].
    #[prost(uint64, optional, tag = "3")]
    pub max_response_bytes: Option<u64>,
}

/// A change to the latches of several keys.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Latch {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    pub keys: Vec<Bytes>,
    #[prost(fixed64, tag = "2")]
    pub owner: LatchId,
    /// What to do.
    #[prost(enumeration = "LatchMode", tag = "3")]
    pub mode: i32,
}

/// The action of a [`Latch`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum LatchMode {
    /// Takes the latches up to the first that is not free.
    Try = 0,
    /// Queues for the latch of the first key.
    Wait = 1,
    /// Releases the latches.
    Release = 2,
}

/// The release of a latch without a write.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Unlatch {
    /// The latched key.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The owner.
    #[prost(fixed64, tag = "2")]
    pub latch: LatchId,
}

/// The first phase of two-phase commit.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Prepare {
    #[prost(message, required, tag = "1")]
    pub transaction: TransactionId,
    /// The next operations.
    #[prost(message, required, tag = "2")]
    pub batch: Batch,
    /// Set in the first request, which creates the transaction record.
    #[prost(bytes = "bytes", repeated, tag = "3")]
    pub all_keys: Vec<Bytes>,
    /// The whole batch's [`extra_timeouts`](crate::api::Batch::extra_timeouts). It only delays recovery.
    #[prost(uint32, tag = "4")]
    pub extra_timeouts: u32,
}

/// The decision of two-phase commit.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Decide {
    #[prost(message, required, tag = "1")]
    pub transaction: TransactionId,
    /// `None` aborts it.
    #[prost(message, optional, tag = "2")]
    pub commit: Option<Commit>,
}

/// The second phase of two-phase commit.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Resolve {
    #[prost(message, required, tag = "1")]
    pub transaction: TransactionId,
    /// `None` if it has aborted.
    #[prost(message, optional, tag = "2")]
    pub commit: Option<Commit>,
    /// The keys to unlock.
    #[prost(bytes = "bytes", repeated, tag = "3")]
    pub keys: Vec<Bytes>,
}

/// Pending eventual writes. Keys that are locked or out of bounds are skipped.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Fold {
    /// The writes. The range assigns their versions.
    #[prost(message, repeated, tag = "1")]
    pub entries: Vec<Entry>,
}

/// The deletion of old tombstones.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Purge {
    /// The range whose pending writes were folded. Any other rejects the request.
    #[prost(message, required, tag = "1")]
    pub descriptor: Descriptor,
    /// Tombstones written before this time are deleted.
    #[prost(uint64, tag = "2")]
    pub before_ms: u64,
}

/// Moves the upper part of a range to a new Raft group with the same replicas.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Split {
    /// The expected descriptor.
    #[prost(message, required, tag = "1")]
    pub descriptor: Descriptor,
    /// The start of the new range.
    #[prost(bytes = "bytes", tag = "2")]
    pub key: Bytes,
    /// The new range. No split of another descriptor may have named this ID.
    #[prost(uint64, tag = "3")]
    pub child: GroupId,
}

/// The contents of a frozen range, for its left neighbour.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Merge {
    /// The frozen range's state.
    #[prost(message, required, tag = "1")]
    pub state: RangeState,
    /// Its other rows.
    #[prost(message, repeated, tag = "2")]
    pub rows: Vec<Row>,
}

impl From<Op> for Request {
    fn from(op: Op) -> Self {
        Self {
            id: None,
            op: Some(op),
        }
    }
}

impl Command {
    /// The encoded command of one operation that needs no request ID.
    pub fn single(op: Op, now_ms: u64) -> Bytes {
        prost::Message::encode_to_vec(&Self {
            now_ms,
            requests: vec![op.into()],
        })
        .into()
    }
}

impl Request {
    /// The key by which the request is routed.
    pub fn key(&self) -> &[u8] {
        static MAX: Bytes = keys::MAX;
        let key = self.op.as_ref().and_then(|op| match op {
            Op::Get(Get { keys, .. })
            | Op::Latch(Latch { keys, .. })
            | Op::Resolve(Resolve { keys, .. }) => keys.first(),
            Op::Scan(RangeScan { scan, .. }) if scan.reverse => Some(&scan.end),
            Op::Scan(RangeScan { scan, .. }) => Some(&scan.start),
            Op::Write(batch) | Op::Prepare(Prepare { batch, .. }) => {
                batch.operations.first().map(|operation| &operation.key)
            }
            Op::Decide(Decide { transaction, .. })
            | Op::Forget(transaction)
            | Op::Status(transaction) => Some(&transaction.primary),
            Op::Fold(Fold { entries }) => entries.first().map(|entry| &entry.key),
            Op::Unlatch(Unlatch { key, .. }) | Op::Expire(key) | Op::Fence(key) => Some(key),
            Op::Purge(Purge { descriptor, .. })
            | Op::Split(Split { descriptor, .. })
            | Op::Freeze(descriptor)
            | Op::Seal(descriptor) => Some(&descriptor.start),
            Op::Merge(merge) => Some(&merge.state.descriptor.start),
            Op::BeginBackup(at) | Op::Export(at) | Op::EndBackup(at) => Some(&at.key),
            Op::Restore(_) => Some(&MAX),
            Op::Measure(span) => Some(&span.start),
        });
        key.map_or(&[], |key| key)
    }

    /// Whether the request goes to the range that holds the keys just below [`Self::key`].
    pub fn is_before_key(&self) -> bool {
        match &self.op {
            Some(Op::Scan(read)) => read.scan.reverse,
            op => matches!(op, Some(Op::Merge(_) | Op::Restore(_))),
        }
    }

    /// Whether the request belongs to this range.
    pub fn is_for(&self, range: &Descriptor) -> bool {
        let key = self.key();
        if self.is_before_key() {
            *range.start < *key && *key <= *range.end
        } else {
            range.contains(key)
        }
    }

    /// Whether the request goes through the log. The others go to [`super::read`].
    pub fn is_write(&self) -> bool {
        !matches!(
            self.op,
            None | Some(
                Op::Get(_)
                    | Op::Scan(_)
                    | Op::Latch(_)
                    | Op::Unlatch(_)
                    | Op::Status(_)
                    | Op::Export(_)
                    | Op::Measure(_)
            )
        )
    }

    /// Whether a retry must be deduplicated. All other requests are idempotent.
    pub fn needs_id(&self) -> bool {
        matches!(
            self.op,
            Some(Op::Write(_) | Op::Prepare(_) | Op::Decide(_) | Op::BeginBackup(_))
        )
    }

    /// Whether this read needs no ReadIndex round.
    pub fn allows_stale(&self) -> bool {
        match &self.op {
            Some(Op::Get(read)) => read.allow_stale,
            Some(Op::Scan(read)) => read.allow_stale,
            op => matches!(op, Some(Op::Unlatch(_))),
        }
    }

    /// Whether the request may remove intents, for which other requests wait.
    pub fn unlocks(&self) -> bool {
        matches!(self.op, Some(Op::Decide(_) | Op::Resolve(_)))
    }

    /// Whether the sender's transaction has intents, and cannot be decided without this request.
    pub fn holds_intents(&self) -> bool {
        match &self.op {
            Some(Op::Prepare(prepare)) => prepare.all_keys.is_empty(),
            Some(Op::Get(read)) => read.holds_locks,
            _ => false,
        }
    }

    /// The spans of Mixed keys in `range` whose pending writes must be folded before the request.
    pub fn mixed_spans(&self, range: &Descriptor) -> Vec<(Bytes, Bytes)> {
        let point = |key: &Bytes| {
            (keys::is_mixed(key) && range.contains(key))
                .then(|| (key.clone(), keys::successor(key)))
        };
        let span = |start: &Bytes, end: &Bytes| {
            let class = keys::Class::Mixed.key(b"");
            let start = start.max(&range.start).max(&class).clone();
            let end = end.min(&range.end).min(&keys::prefix_end(&class)).clone();
            Vec::from_iter((start < end).then_some((start, end)))
        };
        match &self.op {
            _ if self.allows_stale() => Vec::new(),
            Some(Op::Get(read)) if !read.holds_locks => {
                read.keys.iter().filter_map(point).collect()
            }
            Some(Op::Write(batch) | Op::Prepare(Prepare { batch, .. })) => batch
                .operations
                .iter()
                .filter_map(|op| point(&op.key))
                .collect(),
            Some(Op::Scan(read)) => span(&read.scan.start, &read.scan.end),
            Some(Op::BeginBackup(at)) => span(&at.key, &range.end),
            _ => Vec::new(),
        }
    }
}

impl RangeState {
    /// Why the request must be retried elsewhere or later, if it must.
    pub(super) fn redirect(&self, request: &Request) -> Option<Outcome> {
        if planted!(BoundsNotChecked) && matches!(request.op, Some(Op::Write(_))) {
            return None;
        }
        let is_fold = matches!(request.op, Some(Op::Fold(_)));
        if !is_fold && !request.is_for(&self.descriptor) {
            return Some(Outcome::WrongRange(self.descriptor.clone()));
        }
        if planted!(FrozenRangeServes) && matches!(request.op, Some(Op::Write(_) | Op::Get(_))) {
            return None;
        }
        let is_refused = match request.op {
            Some(Op::Freeze(_) | Op::Seal(_)) => false,
            // The merge waits for folds, and a fold waits for the intent on its key.
            Some(Op::Fold(_) | Op::Decide(_) | Op::Resolve(_) | Op::Status(_)) => self.is_sealed,
            _ => self.is_frozen,
        };
        let is_incomplete =
            self.restore.is_some() && !matches!(request.op, Some(Op::Restore(_) | Op::Expire(_)));
        (is_refused || is_incomplete).then_some(Outcome::Frozen(()))
    }
}
