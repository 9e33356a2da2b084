//! Messages between Raft members: the Raft protocol, forwarded commands, snapshot transfer and removal notices.

use bytes::Bytes;
use quorate_raft::{Message, Position};

use crate::health::NodeHealth;
use crate::request::Reply;
use crate::types::{GroupId, SnapshotFile};

/// A message of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerMessage {
    pub group: GroupId,
    /// The payload.
    pub body: PeerBody,
    /// The sender's health report, attached to one message per heartbeat interval.
    pub health: Option<NodeHealth>,
}

/// The payload of a [`PeerMessage`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerBody {
    /// A Raft message.
    Raft(Message),
    /// A client's command, forwarded to the leader. It is never resent.
    Forward {
        /// The term in which the sender believes the receiver leads. The receiver accepts the command only in this term,
        /// so a copy that arrives late or after a restart has no effect.
        term: u64,
        /// The sender's request id.
        id: u64,
        /// The encoded command.
        command: Bytes,
    },
    /// The reply to a forwarded command.
    ForwardReply {
        /// The request id from the `Forward`.
        id: u64,
        /// `Outcome`, `Refused` or `Unknown`.
        reply: Reply,
    },
    /// The leader has a snapshot for a member whose log is too old.
    SnapshotOffer {
        /// The leader's term.
        term: u64,
        /// The offered snapshot.
        snapshot: SnapshotFile,
    },
    /// Acknowledges snapshot data and requests more.
    SnapshotWant {
        snapshot: SnapshotFile,
        /// The next offset to send. `snapshot.size` means installed; `None` means the receiver does not need it.
        /// One less than the size also means that the installation advances.
        offset: Option<u64>,
    },
    /// A chunk of a snapshot file.
    SnapshotChunk {
        /// The leader's term.
        term: u64,
        snapshot: SnapshotFile,
        /// The chunk's offset in the file.
        offset: u64,
        /// The chunk's bytes.
        data: Bytes,
        /// Its CRC-32.
        crc: u32,
    },
    /// The receiver was removed from the group and must stop taking part.
    RemovalNotice,
    /// A data group's committed configuration lacks the receiver.
    ReplicaRemoved {
        /// A committed entry at which that is so. Its term is 0 if unknown.
        at: Position,
    },
    /// The leader of an idle data group stops its heartbeats.
    Quiesce {
        /// Its last entry, which is committed and of its own term.
        last: Position,
    },
    /// Wakes a data group's leader. Any replica responds if the sender was removed.
    Probe,
    /// One heartbeat for all quiescent groups that the sender leads and the receiver follows.
    MemberHeartbeat {
        /// A hash of these groups and their last entries.
        digest: u64,
    },
    /// The response to a `MemberHeartbeat`.
    MemberHeartbeatReply {
        /// Whether the follower has the same digest.
        matches: bool,
    },
}
