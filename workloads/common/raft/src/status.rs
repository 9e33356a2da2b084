//! Status types of a Raft node: role, follower progress and reasons for ignoring a message.

use crate::types::*;

/// A member's role in its term (paper, figure 4; thesis, section 9.6).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// Follows a leader or waits for one. Learners always have this role.
    Follower,
    /// Runs a pre-vote.
    PreCandidate,
    /// Runs an election.
    Candidate,
    /// Leads the term.
    Leader,
}

/// The leader's replication progress for another member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberProgress {
    /// The member.
    pub id: MemberId,
    /// The highest index that it is known to hold durably.
    pub matched: Index,
    /// Within [`crate::Config::lag_bound`] entries of the leader's last.
    pub caught_up: bool,
    /// Responded within an election timeout.
    pub active: bool,
    /// It needs compacted entries, or is being sent a snapshot.
    pub needs_snapshot: bool,
}

/// Why a message was ignored. No peer message may stop this member, so unusable ones are only counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Ignored {
    /// A message of an earlier term, or a response to an obsolete request.
    Stale,
    /// A vote request within the leader lease (thesis, section 4.2.3).
    LeaderHeard,
    /// A message from a non-member that only members may send.
    NotMember,
    /// A message that does not apply to the receiver's current role.
    WrongRole,
    /// Malformed, or against an invariant of the protocol: the sender is broken.
    Impossible,
}
