//! A range's responses.

use bytes::Bytes;

use super::state::{BackupPosition, Commit, Descriptor, Entry, RestoreState};
use crate::api::{Error, Fence, MAX_BATCH_BYTES, Version};

/// The result of a [`super::Command`].
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Responses {
    /// One for each request, in order.
    #[prost(message, repeated, tag = "1")]
    pub responses: Vec<Response>,
}

/// The response to a [`super::Request`].
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Response {
    /// `None` if a newer version sent an outcome that this one does not know.
    #[prost(
        oneof = "Outcome",
        tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19"
    )]
    pub outcome: Option<Outcome>,
}

/// The result of a request. The router retries after the first two, and the executor waits
/// after the third.
#[derive(Clone, PartialEq, Eq, prost::Oneof)]
pub enum Outcome {
    /// The key is outside the range's current bounds.
    #[prost(message, tag = "1")]
    WrongRange(Descriptor),
    /// The range is being merged into its left neighbour, or restored.
    #[prost(message, tag = "2")]
    Frozen(()),
    /// A transaction has an intent on this key.
    #[prost(bytes = "bytes", tag = "3")]
    Locked(Bytes),
    /// The request has no result.
    #[prost(message, tag = "4")]
    Done(()),
    /// The result of a read.
    #[prost(message, tag = "5")]
    Entries(Entries),
    /// The batch is written.
    #[prost(uint64, tag = "6")]
    Committed(Version),
    /// Nothing was written or locked.
    #[prost(message, tag = "7")]
    ConditionFailed(ConditionFailed),
    /// Nothing was written: the batch needs a transaction.
    #[prost(message, tag = "8")]
    SpansRanges(()),
    /// Keys are locked.
    #[prost(message, tag = "9")]
    Prepared(Prepared),
    /// The transaction's final outcome.
    #[prost(message, tag = "10")]
    Decided(Decided),
    /// The transaction is still running.
    #[prost(message, tag = "11")]
    Undecided(()),
    /// A number that the operation defines.
    #[prost(uint32, tag = "12")]
    Count(u32),
    /// The range's end and its backup epoch.
    #[prost(message, tag = "13")]
    Backup(BackupPosition),
    /// The request is outdated, or its precondition is false.
    #[prost(message, tag = "14")]
    Rejected(()),
    /// The values of a read have at least this many bytes.
    #[prost(uint64, tag = "15")]
    TooLarge(u64),
    /// The frozen range is ready to be merged.
    #[prost(message, tag = "16")]
    Sealed(()),
    /// The state of the unfinished restore, after the batch.
    #[prost(message, tag = "17")]
    Restoring(RestoreState),
    /// The result of a measurement.
    #[prost(message, tag = "18")]
    Size(SpanSize),
    /// The range has raised its fence, and ends at this key.
    #[prost(bytes = "bytes", tag = "19")]
    Fenced(Bytes),
}

/// The size of a span's records in one range.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct SpanSize {
    /// Counted like [`super::RangeState::bytes`].
    #[prost(uint64, tag = "1")]
    pub bytes: u64,
    /// Where the span continues in the next range.
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub resume: Option<Bytes>,
}

/// Records in the order of the read. A `Get` has a tombstone for each key that does not exist.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Entries {
    /// The records.
    #[prost(message, repeated, tag = "1")]
    pub entries: Vec<Entry>,
    /// The bound at which a scan continues.
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub resume: Option<Bytes>,
    /// The range's fence.
    #[prost(uint64, tag = "3")]
    pub fence: Fence,
}

/// The first condition that is false.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct ConditionFailed {
    /// The operation's position in the request.
    #[prost(uint32, tag = "1")]
    pub index: u32,
    /// The key's version.
    #[prost(uint64, tag = "2")]
    pub version: Version,
}

/// A range's vote to commit.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Prepared {
    /// How many leading keys are locked.
    #[prost(uint32, tag = "1")]
    pub count: u32,
    /// The earliest position at which the transaction may commit.
    #[prost(message, required, tag = "2")]
    pub commit: Commit,
}

/// A transaction's outcome.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Decided {
    /// `None` if it has aborted.
    #[prost(message, optional, tag = "1")]
    pub commit: Option<Commit>,
    /// How many of its leading keys this request has unlocked.
    #[prost(uint32, tag = "2")]
    pub resolved: u32,
}

impl From<Outcome> for Response {
    fn from(outcome: Outcome) -> Self {
        Self {
            outcome: Some(outcome),
        }
    }
}

impl Response {
    /// The outcome, or an error if this version does not know it.
    pub fn into_outcome(self) -> Result<Outcome, Error> {
        self.outcome
            .ok_or_else(|| Error::Unknown("a range's response cannot be decoded".into()))
    }
}

impl Outcome {
    /// The error for an outcome with which the caller cannot continue.
    pub(crate) fn into_error(self) -> Error {
        match self {
            Self::TooLarge(bytes) if bytes <= MAX_BATCH_BYTES as u64 => {
                Error::OverBound(bytes as usize)
            }
            Self::TooLarge(_) => Error::TooLarge(format!(
                "the items exceed {MAX_BATCH_BYTES} bytes; read fewer keys"
            )),
            _ => Error::Unknown("a range sent an unexpected response".into()),
        }
    }
}
