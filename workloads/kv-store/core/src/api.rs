//! The client API of the core. HTTP, the DynamoDB API and the simulator all use it.
//!
//! Keys are complete keys from [`crate::keys`]. Times are milliseconds since the Unix epoch.

use std::collections::BTreeSet;
use std::ops::Range;

use bytes::Bytes;
use quorate_replication::timestamp_at;
use quorate_wire::RefusalCause;

use crate::keys::{self, Class};

/// The largest key, including its class and table.
pub const MAX_KEY_BYTES: usize = 8 << 10;
/// The largest value.
pub const MAX_VALUE_BYTES: usize = 1 << 20;
/// The largest entry of a changelog: a key with its old and its new value.
pub const MAX_LOG_ENTRY_BYTES: usize = MAX_KEY_BYTES + 2 * MAX_VALUE_BYTES;
/// The largest number of keys in a multi-key read or an HTTP batch.
pub const MAX_BATCH_KEYS: usize = 5_000;
/// The largest total of keys and values in a multi-key read or in one command. A larger batch
/// commits in two phases, even within one range.
pub const MAX_BATCH_BYTES: usize = 8 << 20;
/// The most that a multi-key read holds at once: its result, and requests that exceed it.
pub const MAX_READ_MEMORY_BYTES: usize = 2 * MAX_BATCH_BYTES;
/// The largest number of keys in a batch. A DynamoDB transaction can move 100 items in 25 indexes,
/// each with a stream record and two TTL timers.
pub const MAX_WRITE_KEYS: usize = 5_500;
/// The largest total of keys and values in a batch: a DynamoDB transaction with 25 full indexes.
pub const MAX_WRITE_BYTES: usize = 160 << 20;
/// The largest total of a batch's keys, which its first command lists for recovery.
const MAX_WRITE_KEY_BYTES: usize = 2 * MAX_BATCH_BYTES;
/// The largest [`Scan::max_items`].
pub const MAX_SCAN_ITEMS: u32 = 10_000;
/// The largest [`Scan::max_bytes`].
pub const MAX_SCAN_BYTES: u32 = 4 << 20;
/// A context further ahead is malformed. Without a limit, one could exhaust a key's stamps.
const MAX_CONTEXT_LEAD_MS: u64 = 100 * 365 * 24 * 3600 * 1000;

/// A key's version. It increases with every committed write and never repeats.
pub type Version = u64;
/// The version of a key that does not exist.
pub const ABSENT: Version = 0;
/// A range's count of [`Request::Fence`]s. It never falls for a key.
pub type Fence = u64;
/// The owner of advisory latches: a random number that the caller picks.
pub type LatchId = u64;

/// A client request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Reads one key. Returns [`Response::Item`].
    Get {
        key: Bytes,
        /// The consistency level.
        level: ReadLevel,
    },
    /// A strong read that first queues for the key's advisory latch. Returns [`Response::Item`].
    /// A batch with this key and latch, [`Request::Unlatch`] or a timeout releases the latch. The
    /// owner must hold no other latch.
    GetForUpdate {
        key: Bytes,
        /// The latch's owner.
        latch: LatchId,
    },
    /// Takes the latches of distinct keys, without deadlock. Returns [`Response::Done`]. They are
    /// released like that of [`Request::GetForUpdate`]. After an error, none is held.
    Latch {
        /// The keys, in any order.
        keys: Vec<Bytes>,
        /// The latches' owner.
        latch: LatchId,
    },
    /// Releases latches without a write. Returns [`Response::Done`].
    Unlatch {
        /// The latched keys.
        keys: Vec<Bytes>,
        /// The latches' owner.
        latch: LatchId,
    },
    /// Reads distinct keys atomically. Returns [`Response::Items`].
    GetMany(Vec<Bytes>),
    /// Reads keys in order. Returns [`Response::Page`].
    Scan(Scan, ReadLevel),
    /// An atomic, strong write. Returns [`Response::Committed`].
    Batch(Batch),
    /// Raises the fence of each range that holds these keys, so that no DynamoDB item is written any
    /// more on the basis of an earlier read, even of its absence. Returns [`Response::Done`]. It needs
    /// [`crate::level::FENCES`].
    Fence(Range<Bytes>),
    /// A write that needs no leader. Returns [`Response::Accepted`].
    EventualWrite(EventualWrite),
    /// A read whose caller has only this much memory for the result. Replicas keep a larger one
    /// to themselves, and the read fails with [`Error::OverBound`].
    Bounded {
        /// A [`Request::Get`], [`Request::GetMany`] or [`Request::Scan`], or a
        /// [`Request::GetForUpdate`], which keeps its latch if it exceeds the bound.
        read: Box<Request>,
        /// The largest total of keys and values.
        max_bytes: usize,
    },
}

/// The consistency level of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadLevel {
    /// Linearizable.
    Strong,
    /// The leader's state if it is reachable, else any replica's.
    Leader,
    /// The newest value among several replicas.
    Eventual {
        /// How many replicas must answer.
        r: u32,
    },
    /// One replica's value; this member's if it has a replica.
    Local,
}

/// An ordered read. The level applies to each key: a page is not a snapshot.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Scan {
    /// The lower bound, inclusive.
    #[prost(bytes = "bytes", tag = "1")]
    pub start: Bytes,
    /// The upper bound, exclusive.
    #[prost(bytes = "bytes", tag = "2")]
    pub end: Bytes,
    /// Whether to read downwards from `end`.
    #[prost(bool, tag = "3")]
    pub reverse: bool,
    /// The page ends after this many items.
    #[prost(uint32, tag = "4")]
    pub max_items: u32,
    /// The page ends with the item whose key and value reach this total.
    #[prost(uint32, tag = "5")]
    pub max_bytes: u32,
}

impl Scan {
    /// Narrows the scan to what follows a page with this [`Page::resume`].
    pub fn resume_at(&mut self, resume: Bytes) {
        if self.reverse {
            self.end = resume;
        } else {
            self.start = resume;
        }
    }
}

/// Operations on distinct keys. All of them take effect, or none.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Batch {
    /// The operations, in any order.
    #[prost(message, repeated, tag = "1")]
    pub operations: Vec<Operation>,
    /// The owner whose latches on these keys are released, also if a condition fails.
    #[prost(fixed64, optional, tag = "2")]
    pub latch: Option<LatchId>,
    /// The causal context of an earlier read, which the writes to Mixed keys supersede.
    #[prost(message, optional, tag = "3")]
    pub context: Option<Stamp>,
}

impl Batch {
    /// How many further request timeouts the batch gets: one for each [`MAX_BATCH_BYTES`].
    pub fn extra_timeouts(&self) -> u32 {
        (prost::Message::encoded_len(self) / MAX_BATCH_BYTES) as u32
    }
}

/// A condition on a key, a write to it, or both.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Operation {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The version that the key must have, or [`ABSENT`].
    #[prost(uint64, optional, tag = "2")]
    pub if_version: Option<Version>,
    /// `None` only checks the condition.
    #[prost(message, optional, tag = "3")]
    pub mutation: Option<Mutation>,
    /// The fence that the read of `if_version` returned. See [`Operation::is_behind`].
    #[prost(uint64, tag = "4")]
    pub fence: Fence,
}

/// A put or a delete.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Mutation {
    /// The new value. `None` deletes the key.
    #[prost(bytes = "bytes", optional, tag = "1")]
    pub value: Option<Bytes>,
    /// When the value expires.
    #[prost(uint64, optional, tag = "2")]
    pub expires_at_ms: Option<u64>,
}

impl Operation {
    /// An unconditional put without a TTL.
    pub fn put(key: Bytes, value: Bytes) -> Self {
        Self::write(key, Some(value), None)
    }

    /// An unconditional delete.
    pub fn delete(key: Bytes) -> Self {
        Self::write(key, None, None)
    }

    /// An unconditional put, or a delete if `value` is `None`.
    pub fn write(key: Bytes, value: Option<Bytes>, expires_at_ms: Option<u64>) -> Self {
        Self {
            key,
            if_version: None,
            mutation: Some(Mutation {
                value,
                expires_at_ms,
            }),
            fence: 0,
        }
    }

    /// A condition without a write.
    pub fn check(key: Bytes, version: Version) -> Self {
        Self {
            key,
            if_version: Some(version),
            mutation: None,
            fence: 0,
        }
    }

    /// Adds a condition.
    pub fn when(self, version: Version) -> Self {
        Self {
            if_version: Some(version),
            ..self
        }
    }

    /// Adds the fence that was read with the version.
    pub fn read_at(self, fence: Fence) -> Self {
        Self { fence, ..self }
    }

    /// Whether it is a condition on a DynamoDB item that was read before a range had this fence. It
    /// then fails.
    pub fn is_behind(&self, fence: Fence) -> bool {
        self.fence < fence && self.if_version.is_some() && keys::is_dynamodb_data(&self.key)
    }

    /// The value that a put writes.
    pub fn value(&self) -> Option<&Bytes> {
        self.mutation.as_ref()?.value.as_ref()
    }
}

/// A last-writer-wins put or delete of a key in a Mixed table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventualWrite {
    pub key: Bytes,
    /// The new value. `None` deletes the key.
    pub value: Option<Bytes>,
    /// When the value expires.
    pub expires_at_ms: Option<u64>,
    /// How many replicas must store the write durably.
    pub w: u32,
    /// The causal context of an earlier read or write, which this write supersedes.
    pub context: Option<Stamp>,
}

/// A hybrid-clock timestamp. It orders the writes to a Mixed key, and is the causal context.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, prost::Message)]
pub struct Stamp {
    /// Unix milliseconds shifted left by 16 bits, raised above the stamps that the write supersedes.
    #[prost(uint64, tag = "1")]
    pub time: u64,
    /// Breaks ties between writers. It is 0 for a strong write.
    #[prost(fixed64, tag = "2")]
    pub origin: u64,
}

/// The result of a successful [`Request`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// One key's state.
    Item {
        /// `None` if the key does not exist.
        item: Option<Item>,
        /// The causal context. A deleted Mixed key has one too.
        context: Stamp,
        /// The fence of the key's range; 0 after a read without a leader.
        fence: Fence,
    },
    /// The items, in the order of the request's keys.
    Items(Vec<Option<Item>>),
    /// A page of a scan.
    Page(Page),
    /// The batch is committed. Every key that it wrote has this version.
    Committed(Version),
    /// `w` replicas have stored the eventual write with this stamp.
    Accepted(Stamp),
    /// The request has no result.
    Done,
}

/// A key with its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    pub key: Bytes,
    pub value: Bytes,
    /// The version. It is 0 for an eventual write that is not yet in the range's log.
    pub version: Version,
    /// When the value expires.
    pub expires_at_ms: Option<u64>,
    /// The causal context; zero outside Mixed tables.
    pub stamp: Stamp,
}

/// A page of a scan. It may be short or empty although more items follow.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Page {
    /// The items, in the scan's direction.
    pub items: Vec<Item>,
    /// The argument of [`Scan::resume_at`] for the next page. `None` after the last page.
    pub resume: Option<Bytes>,
}

/// Why a request failed. Only after [`Error::Unknown`] can a write have taken effect.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The request is malformed.
    #[error("{0}")]
    Invalid(String),
    /// The request or its response exceeds a limit.
    #[error("{0}")]
    TooLarge(String),
    /// The result of a [`Request::Bounded`] has at least this size. It is exact for one key.
    #[error("the response needs {0} bytes of memory, which are not reserved")]
    OverBound(usize),
    /// A condition of a batch is false.
    #[error("the condition of operation {index} failed: the key's version is {version}")]
    ConditionFailed {
        /// The position in [`Batch::operations`].
        index: usize,
        /// The key's current version, or [`ABSENT`].
        version: Version,
    },
    /// No leader, or too few replicas, answered in time.
    #[error("{0}")]
    Unavailable(String),
    /// A queue is full.
    #[error("too many pending requests: {0}")]
    Busy(String),
    /// A replica's disk is nearly full.
    #[error("free space is below the reserve")]
    ReadOnly,
    /// The write may have taken effect, or may do so later.
    #[error("the outcome is unknown: {0}")]
    Unknown(String),
}

impl Error {
    /// Classifies the error for the member's count of refusals.
    pub fn cause(&self) -> RefusalCause {
        match self {
            Self::Invalid(_) | Self::TooLarge(_) | Self::ConditionFailed { .. } => {
                RefusalCause::Invalid
            }
            Self::Busy(_) | Self::OverBound(_) => RefusalCause::Overloaded,
            Self::ReadOnly => RefusalCause::DiskFull,
            Self::Unavailable(_) | Self::Unknown(_) => RefusalCause::Unavailable,
        }
    }
}

impl Request {
    /// Makes this read a [`Request::Bounded`], if there is a bound.
    pub fn within(self, bound: Option<usize>) -> Self {
        match bound {
            Some(max_bytes) => Self::Bounded {
                read: Box::new(self),
                max_bytes,
            },
            None => self,
        }
    }

    /// The request and its bound. A scan is shortened to end as soon as it exceeds the bound.
    pub fn into_bounded(self) -> (Self, Option<usize>) {
        let Self::Bounded {
            mut read,
            max_bytes,
        } = self
        else {
            return (self, None);
        };
        if let Self::Scan(scan, _) = &mut *read
            && max_bytes < scan.max_bytes as usize
        {
            scan.max_bytes = max_bytes as u32 + 1;
        }
        (*read, Some(max_bytes))
    }

    /// Whether the request needs no leader.
    pub(crate) fn is_leaderless(&self) -> bool {
        match self {
            Self::Get { level, .. } | Self::Scan(_, level) => {
                matches!(level, ReadLevel::Eventual { .. } | ReadLevel::Local)
            }
            Self::Bounded { read, .. } => read.is_leaderless(),
            request => matches!(request, Self::EventualWrite(_)),
        }
    }

    /// Checks a write's causal context against the wall clock.
    pub(crate) fn validate_context(&self, now_ms: u64) -> Result<(), Error> {
        if let Self::Batch(Batch { context, .. })
        | Self::EventualWrite(EventualWrite { context, .. }) = self
            && context.is_some_and(|it| it.time > timestamp_at(now_ms + MAX_CONTEXT_LEAD_MS))
        {
            return Err(Error::Invalid(
                "the context is not valid; send the one that a read returned".into(),
            ));
        }
        Ok(())
    }

    /// Checks the keys and the limits.
    pub fn validate(&self) -> Result<(), Error> {
        match self {
            Self::Get { key, .. } | Self::GetForUpdate { key, .. } => validate_pair(key, None),
            Self::Bounded { read, .. } => match **read {
                Self::Get { .. }
                | Self::GetForUpdate { .. }
                | Self::GetMany(_)
                | Self::Scan(..) => read.validate(),
                _ => Err(Error::Invalid("only a read can have a bound".into())),
            },
            Self::GetMany(keys) | Self::Latch { keys, .. } | Self::Unlatch { keys, .. } => {
                validate_pairs(
                    keys.iter().map(|key| (key, None)),
                    MAX_BATCH_KEYS,
                    MAX_BATCH_BYTES,
                )
            }
            Self::Batch(batch) => {
                let pairs = batch.operations.iter().map(|op| (&op.key, op.value()));
                let key_bytes = pairs.clone().map(|(key, _)| key.len()).sum();
                at_most("bytes of keys in a batch", key_bytes, MAX_WRITE_KEY_BYTES)?;
                validate_pairs(pairs, MAX_WRITE_KEYS, MAX_WRITE_BYTES)
            }
            Self::Fence(keys) => validate_pair(&keys.start, None),
            Self::EventualWrite(write) if !keys::is_mixed(&write.key) => Err(Error::Invalid(
                "this table accepts only strong writes".into(),
            )),
            Self::EventualWrite(write) => validate_pair(&write.key, write.value.as_ref()),
            Self::Scan(scan, _) => {
                if scan.max_items == 0 || scan.max_bytes == 0 {
                    return Err(Error::Invalid("a scan's limits must be at least 1".into()));
                }
                if scan.end > keys::MAX {
                    return Err(Error::Invalid("the scan ends outside the keyspace".into()));
                }
                // A bound may be the successor of the longest key.
                at_most(
                    "bytes in a scan's bound",
                    scan.start.len().max(scan.end.len()),
                    MAX_KEY_BYTES + 1,
                )?;
                at_most(
                    "items in a page",
                    scan.max_items as usize,
                    MAX_SCAN_ITEMS as usize,
                )?;
                at_most(
                    "bytes in a page",
                    scan.max_bytes as usize,
                    MAX_SCAN_BYTES as usize,
                )
            }
        }
    }
}

fn validate_pair(key: &[u8], value: Option<&Bytes>) -> Result<(), Error> {
    if Class::of(key).is_none() {
        return Err(Error::Invalid("the key belongs to no table".into()));
    }
    at_most("bytes in a key", key.len(), MAX_KEY_BYTES)?;
    let limit = if keys::is_in_changelog(key) {
        MAX_LOG_ENTRY_BYTES
    } else {
        MAX_VALUE_BYTES
    };
    at_most("bytes in a value", value.map_or(0, Bytes::len), limit)
}

fn validate_pairs<'a>(
    pairs: impl ExactSizeIterator<Item = (&'a Bytes, Option<&'a Bytes>)>,
    max_keys: usize,
    max_bytes: usize,
) -> Result<(), Error> {
    let count = pairs.len();
    if count == 0 {
        return Err(Error::Invalid("a batch needs at least one key".into()));
    }
    at_most("keys in a batch", count, max_keys)?;
    let (mut seen, mut bytes) = (BTreeSet::new(), 0);
    for (index, (key, value)) in pairs.enumerate() {
        validate_pair(key, value)?;
        if count > 1 && !seen.insert(key) {
            return Err(Error::Invalid(format!(
                "operation {index} repeats a key; a batch may name each key once"
            )));
        }
        bytes += key.len() + value.map_or(0, Bytes::len);
    }
    at_most("bytes in a batch", bytes, max_bytes)
}

pub(crate) fn at_most(what: &str, actual: usize, limit: usize) -> Result<(), Error> {
    if actual > limit {
        return Err(Error::TooLarge(format!(
            "{actual} {what} exceed the limit of {limit}"
        )));
    }
    Ok(())
}
