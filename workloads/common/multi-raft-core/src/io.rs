//! Inputs and effects of the multi-Raft core, [`crate::Groups`].

use quorate_raft::{CorrelationId, MemberAddress, MemberId, WriteId};

use crate::health::Degradation;
use crate::message::PeerMessage;
use crate::record::Record;
use crate::request::{Reply, Request};
use crate::types::GroupId;
use crate::work::{Task, TaskKind, TaskResult};

/// An event for [`crate::Groups::step`].
#[derive(Debug)]
pub enum Input {
    /// A timer tick, due at the latest at `Groups::deadline`.
    Tick,
    /// A message came from a member whose identity the transport has verified.
    Peer {
        /// The sender.
        from: MemberId,
        /// The sender's own address, so that a member without a configuration can reply.
        member_address: MemberAddress,
        message: PeerMessage,
    },
    /// The connection to a member failed. Messages sent to it may or may not have arrived.
    Unreachable(MemberId),
    /// Messages to a member were dropped before they were sent. The transport refuses each forwarded command among
    /// them, so the outcome of the others is still decided by the member's replies.
    Dropped(MemberId),
    /// These [`Effect::Log`] writes are durable. Returned by [`crate::LogWriter::sync`].
    Written(Durable),
    /// A task is done.
    Done {
        /// The task's group.
        group: GroupId,
        /// The task's result.
        result: TaskResult,
    },
    /// A running task has advanced; see [`crate::run_with_progress`].
    Progress {
        /// The task's group.
        group: GroupId,
        task: TaskKind,
        /// The bytes of the snapshot that are done.
        bytes: u64,
    },
    /// The size of the state store on disk, in bytes. It estimates what snapshots would cost.
    StoreSize(u64),
    /// A client or admin request.
    Request {
        /// The caller's request id, unique in the process and returned with the reply.
        correlation_id: CorrelationId,
        group: GroupId,
        request: Request,
    },
    /// Whether free space is below the reserve. While it is, this member refuses client writes as a leader.
    ReadOnly(bool),
    /// Frees the oldest WAL segment, unless it is the only one. There must be room for a flush.
    ReclaimLog,
    /// A reader of the state found that it fails its checksums.
    Damaged(String),
}

/// The writes that one fsync made durable.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Durable {
    /// Each write's id and WAL segment, in order.
    pub writes: Vec<(WriteId, u64)>,
}

/// An action for the runtime. Effects must be executed in order.
#[derive(Debug)]
pub enum Effect {
    /// Append these records to the shared WAL and make them durable. An input batch has at most one, so all groups
    /// share one write and one fsync. Completed by [`Input::Written`].
    Log {
        /// The write id, consecutive across all groups.
        id: WriteId,
        /// The records to append.
        records: Vec<Record>,
    },
    /// Send to a member, but not before the write `after` is durable.
    Send {
        /// The receiver.
        to: MemberId,
        /// The receiver's address.
        member_address: MemberAddress,
        message: PeerMessage,
        /// The write that must be durable first.
        after: Option<WriteId>,
    },
    /// Run a task; completed by [`Input::Done`]. A group's [`TaskQueue::State`] tasks run one at a time, in order.
    Task {
        group: GroupId,
        /// The task to pass to [`crate::run`].
        task: Task,
    },
    /// Reply to a request.
    Reply {
        /// The caller's request id.
        correlation_id: CorrelationId,
        reply: Reply,
    },
    /// This degraded leader started a leadership transfer. Only for logs and metrics.
    TransferStarted {
        group: GroupId,
        /// The transferee.
        to: MemberId,
        /// The reason for the transfer.
        degradation: Degradation,
    },
    /// Delete old WAL segments with [`crate::LogWriter::drop_below`].
    DropSegments {
        /// The first segment to keep.
        below: u64,
    },
    /// Role, term, leader, configuration or state changed: status and metrics should be read again.
    Changed,
}
