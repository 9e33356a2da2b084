//! Types shared across the multi-Raft layer: Raft group ids, snapshot files and command outcomes.

use bytes::Bytes;
use quorate_raft::SnapshotMeta;

/// The id of a group within its cluster.
pub type GroupId = u64;

/// A snapshot file on this member's disk (or on the sender's).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotFile {
    /// The log position and configuration that it covers.
    pub meta: SnapshotMeta,
    /// Its length in bytes.
    pub size: u64,
    /// The CRC-32 of the whole file.
    pub crc: u32,
}

/// The result of an applied command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The state machine's response. Retries get the response of the first attempt.
    Response(Bytes),
    /// A session was opened.
    Opened {
        /// The session id.
        session: u64,
        /// How long the session lives after its last write.
        lifetime_ms: u64,
    },
    /// A session was closed.
    Closed,
    /// The session is unknown or has expired; nothing was applied.
    SessionGone,
    /// The sequence number is lower than the session's last; nothing was applied.
    SequenceTooLow {
        /// The session's last sequence number.
        last: u64,
    },
    /// The sequence number was used for a different request; nothing was applied.
    SequenceReused,
    /// The table of sessions is full; nothing was applied.
    SessionsFull,
}
