//! Client and admin requests to a Raft group, and their replies.

use std::collections::BTreeSet;

use bytes::Bytes;
use quorate_raft::{Change, Index, MemberId};

use crate::types::{GroupId, Outcome};

/// A client or admin request. Every request gets exactly one [`Reply`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Proposes a command once, forwarding it to the leader if needed. The reply is `Outcome`, `Refused` or `Unknown`.
    Write(Write),
    /// A write that requires a feature level. Refused until the group has reached that level.
    VersionedWrite {
        /// The required feature level.
        level: u32,
        /// The command.
        write: Write,
    },
    /// Raises the group's feature level. The caller must know that all members support it. The reply is `Outcome`,
    /// `Refused` or `Unknown`.
    RaiseLevel {
        /// The new feature level.
        level: u32,
    },
    /// Opens a client session. The reply is `Outcome(Outcome::Opened)`, `Refused` or `Unknown`.
    OpenSession {
        /// How long the session lives after its last write.
        lifetime_ms: u64,
    },
    /// Closes a client session.
    CloseSession {
        /// The session id.
        session: u64,
    },
    /// Linearizable read (ReadIndex). After `Reply::Ready`, the caller may read this member's state.
    Read,
    /// Requests a bound on the staleness of this member's state.
    StaleRead,
    /// Creates a single-member group. Idempotent.
    Bootstrap {
        /// The member ID that must be on the disk.
        member_id: MemberId,
    },
    /// Changes the membership. The reply comes when the change is applied on this member.
    Change {
        /// The configuration index that the change is based on.
        expected: Index,
        change: Change,
    },
    /// Transfers leadership. The reply comes when another member leads or the transfer times out.
    Transfer {
        /// The transferee; `None` picks the best voter.
        to: Option<MemberId>,
    },
    /// Flushes the state, compacts the log and writes a snapshot file.
    Snapshot,
    /// Destroys this member's replica of a data group. The reply is `Done` or `Refused`.
    Destroy {
        /// The index of a committed configuration that lacks this member. `None` deletes the group on
        /// all members, for good.
        removed_at: Option<Index>,
    },
    /// Makes the survivors the only voters of each group in which they are no quorum. The reply is
    /// `Done` or `Refused`. The caller repeats it until the addressed group has a leader.
    ForceQuorum {
        /// The members that still have their data. No other member may ever return.
        survivors: BTreeSet<MemberId>,
    },
    /// Makes the next start of a sole member cut its damaged log at the damage. Idempotent.
    CutLog {
        /// The member ID that must be on the disk.
        member_id: MemberId,
    },
    /// Gives up a damaged member's data: the next start quarantines it and generates a new member ID. Idempotent.
    Quarantine {
        /// The member ID that must be on the disk.
        member_id: MemberId,
    },
}

impl Request {
    /// Whether it is a client's request for a log entry. Only these wait in the [`crate::BatchQueue`].
    pub fn is_proposal(&self) -> bool {
        matches!(
            self,
            Request::Write(_)
                | Request::VersionedWrite { .. }
                | Request::OpenSession { .. }
                | Request::CloseSession { .. }
        )
    }
}

/// A command, with an optional client session that deduplicates retries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Write {
    /// Session id and sequence number.
    pub session: Option<(u64, u64)>,
    /// The command, opaque to everything but the state machine.
    pub command: Bytes,
}

/// The reply to a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The command was applied.
    Outcome {
        /// The command's log index.
        index: Index,
        /// The command's result.
        outcome: Outcome,
    },
    /// A linearizable read may be served from the state now.
    Ready,
    /// A stale read may be served. `sent` is the time, on the groups' clock, at which this member sent its latest
    /// ReadIndex request that was confirmed and whose index is applied locally.
    Stale {
        /// `None`: no bound can be given.
        sent: Option<std::time::Duration>,
    },
    /// Done (bootstrap, change, snapshot).
    Done,
    /// Leadership was transferred (true), or the transfer timed out before `TimeoutNow` was sent (false).
    Transferred(bool),
    /// The request had no effect and will have none.
    Refused(Refused),
    /// The outcome is unknown: the request may have taken effect, or may do so later.
    Unknown,
}

/// Why a request was refused. A refused request has no effect.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// No leader is known, or the member that received the request is not the leader.
    #[error("no leader is available")]
    NoLeader {
        /// The probable leader.
        hint: Option<MemberId>,
    },
    /// A queue is full.
    #[error("too many pending requests: {0}")]
    Busy(String),
    /// A member that would have to store the write is below its free-space reserve.
    #[error("free space is below the reserve")]
    ReadOnly,
    /// The request needs a feature level that the group has not reached.
    #[error("it needs feature level {needed}, and the group is at {level}")]
    TooNew {
        /// The required level.
        needed: u32,
        /// The current level.
        level: u32,
    },
    /// This member does not host the group.
    #[error("this member has no group {0}")]
    NoGroup(GroupId),
    /// The disk holds a different identity or group than the bootstrap request names.
    #[error("{0}")]
    Bootstrap(String),
    /// The data on this disk cannot or must not be quarantined.
    #[error("{0}")]
    Quarantine(String),
    /// The identity to be added was removed before.
    #[error("{0} was removed from the group, and a member id cannot be reused")]
    Removed(MemberId),
    /// The member is damaged or was removed.
    #[error("{0}")]
    OutOfService(String),
    /// The Raft core refused a membership change or leadership transfer.
    #[error("{0}")]
    Raft(#[from] quorate_raft::Refusal),
}
