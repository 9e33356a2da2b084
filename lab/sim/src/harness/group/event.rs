//! The events that a simulated Raft member reports and handles.

use bytes::Bytes;
use quorate_multi_raft_core::{
    Effect, GroupId, Input, PeerMessage, Record, ReplicaChange, Reply, Task, TaskKind, TaskQueue,
    TaskResult,
};
use quorate_raft::{CorrelationId, MemberId};
use quorate_store::TornTail;

use super::machine::Applied;
use crate::queue::Time;

/// What a member did. A kind with a metadata group needs only the first four. The others are for checkers of Raft itself.
pub enum GroupEvent<'a> {
    /// The reply to a `World::group_request`.
    Reply(CorrelationId, Reply),
    /// The member's status or applied state has changed.
    Changed,
    /// A command was applied for the first time on any member. Commands come in log order, before a process can see them.
    Committed(&'a Applied),
    /// Replicas of a member with data groups have changed. It precedes the replies of the same round.
    Replicas(Vec<ReplicaChange>),
    /// The member applied a command.
    Applied(&'a Applied),
    /// The member has recovered from its disk. `Kind::start` follows.
    Recovered {
        /// The torn tail that was truncated from the WAL.
        torn: Option<TornTail>,
        /// The member has a new identity and no data.
        is_fresh: bool,
        /// The data of the previous identity was quarantined.
        quarantined: bool,
    },
    /// A round begins with these inputs.
    RoundStarted(&'a [Input]),
    /// The member is about to handle an input.
    Stepping(&'a Input),
    /// It has handled that input, or flushed after the last one. No effect was executed yet.
    Stepped,
    /// An effect is about to be executed.
    Effect(&'a Effect),
    /// All effects of a round were executed.
    RoundEnded,
    /// Records are about to be appended to the WAL.
    Appending(&'a [Record]),
    /// A sync of the WAL has started, which covers this many writes.
    SyncStarted(usize),
    /// All appended records are durable.
    Synced,
    /// A message is about to be sent to this member.
    Sending(MemberId, &'a PeerMessage),
    /// A disk task has finished.
    TaskDone(&'a TaskResult),
}

pub(in crate::harness) enum MemberEvent {
    /// The round that was scheduled for this time.
    Round(Time),
    Message(Envelope),
    /// A reply that the node has already received.
    Replay(Envelope),
    Unreachable(MemberId),
    SyncDue,
    TaskDue(GroupId, Box<Task>),
    /// A long task has advanced.
    Progress(GroupId, TaskKind, u64),
    /// A task that has read the state earlier ends.
    TaskEnded(GroupId, TaskQueue, Box<TaskResult>),
}

/// An encoded message between members.
#[derive(Clone)]
pub(in crate::harness) struct Envelope {
    /// The sender's node.
    pub sender: usize,
    pub from: MemberId,
    pub to: MemberId,
    pub bytes: Bytes,
}
