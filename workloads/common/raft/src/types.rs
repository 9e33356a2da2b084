//! Raft protocol types: entries, configurations, votes and messages.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use bytes::Bytes;

/// Monotonic time since an arbitrary origin, always supplied by the caller.
pub type Now = Duration;
/// A term; 0 before the first election.
pub type Term = u64;
/// A log index; the first entry is 1.
pub type Index = u64;

/// A member's identity, generated at random when its disk is first opened. It is never the pod ordinal and never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MemberId(pub u64);

impl fmt::Display for MemberId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl fmt::Debug for MemberId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", self.0)
    }
}

/// One entry of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The log index.
    pub index: Index,
    /// The term of the leader that created it.
    pub term: Term,
    /// The content.
    pub payload: Payload,
}

/// The content of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Payload {
    /// The no-op entry with which a leader starts its term (paper, section 8).
    Empty,
    /// A command of the state machine, opaque to consensus.
    Command(Bytes),
    /// A configuration, which takes effect as soon as it is in the log (paper, section 6).
    Configuration(Configuration),
}

/// The group's membership. Joint while `outgoing` is not empty: then a majority of `voters` and one of
/// `outgoing` must agree (paper, section 6).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Configuration {
    /// The voters; the new half of a joint configuration.
    pub voters: BTreeSet<MemberId>,
    /// The old half of a joint configuration, else empty.
    pub outgoing: BTreeSet<MemberId>,
    /// Members that replicate the log but do not vote.
    pub learners: BTreeSet<MemberId>,
    /// Name and address of everyone above.
    pub addresses: BTreeMap<MemberId, MemberAddress>,
}

/// A member's name and address. Raft replicates it but does not interpret it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberAddress {
    /// The member's name (its pod's).
    pub name: String,
    /// A DNS name and a port; never an IP address.
    pub address: String,
}

/// A log position: an index and the term of its entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    pub index: Index,
    /// The term of the entry at it.
    pub term: Term,
}

/// The persistent vote state (paper, figure 2): the current term and the vote cast in it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Vote {
    /// The latest term this member has seen.
    pub term: Term,
    /// Its vote in that term.
    pub voted_for: Option<MemberId>,
}

/// Snapshot metadata. The state includes all entries up to `index`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SnapshotMeta {
    /// The last index it covers.
    pub index: Index,
    /// The term of the entry at that index.
    pub term: Term,
    /// The latest configuration at or before that index, which may be joint.
    pub configuration: Configuration,
    /// The index of the entry that holds `configuration`.
    pub configuration_index: Index,
}

/// The sequence number of a write, starting at 1.
pub type WriteId = u64;
/// The caller's id for a request, returned with the reply.
pub type CorrelationId = u64;

/// A protocol message. Every message carries the sender's term (in [`Message::term`]).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The sender's term; of a pre-vote request and of its grant, the term that the candidate would have.
    pub term: Term,
    /// The payload.
    pub body: Body,
}

/// The payload of a [`Message`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body {
    /// RequestVote (paper, section 5.2), or with `pre` a pre-vote request (thesis, section 9.6).
    RequestVote {
        /// True for a pre-vote, which changes no state.
        pre: bool,
        /// The candidate's last index.
        last_index: Index,
        /// The term of the candidate's last entry.
        last_term: Term,
        /// Sent after `TimeoutNow`, so voters ignore the leader lease (thesis, section 4.2.3).
        transfer: bool,
    },
    /// The response to `RequestVote`.
    VoteReply {
        /// True if it answers a pre-vote.
        pre: bool,
        /// Whether the vote is given.
        granted: bool,
    },
    /// AppendEntries, which is a heartbeat if it has no entries (paper, section 5.3).
    Append {
        /// The index before the first entry.
        prev_index: Index,
        /// Its term.
        prev_term: Term,
        /// The entries, consecutive.
        entries: Vec<Entry>,
        /// The leader's commit index.
        commit: Index,
        /// Sequence number of the latest ReadIndex heartbeat round, to be echoed; 0 when none (thesis, section 6.4).
        read_round: u64,
        /// The receiver's match index in this term. A conflict at or below it means that the receiver's disk lost
        /// acknowledged entries.
        acknowledged: Index,
    },
    /// The response to `Append`.
    AppendReply {
        /// The match index if `prev` matched, and otherwise a conflict hint.
        result: Result<Index, Conflict>,
        /// The read round echoed: the sender still follows this leader.
        read_round: u64,
    },
    /// Tells the transferee to campaign at once (thesis, section 3.10).
    TimeoutNow,
    /// A follower asks for an index at which its reads are linearizable.
    ReadIndex {
        /// The follower's request id.
        correlation_id: CorrelationId,
    },
    /// The response to `ReadIndex`.
    ReadIndexReply {
        /// The request id.
        correlation_id: CorrelationId,
        /// Serve once this index is applied; `None` if the request was refused.
        index: Option<Index>,
    },
}

/// A hint at where a follower's log diverges, which lets the leader skip a whole term at a time
/// (paper, end of section 5.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Conflict {
    /// The `prev_index` that did not match. The leader uses it to detect stale responses.
    pub rejected: Index,
    /// The highest index at which the logs may still agree.
    pub hint_index: Index,
    /// The follower's term at `hint_index`.
    pub hint_term: Term,
}
