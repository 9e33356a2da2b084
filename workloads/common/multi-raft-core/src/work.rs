//! The disk tasks (apply, flush and snapshot I/O) that a Raft group requests, and their results.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use quorate_raft::{CorrelationId, Entry, Index, MemberId, SnapshotMeta, Term};

use crate::offloaded_log::Block;
use crate::types::{GroupId, Outcome, SnapshotFile};

/// Which queue a task belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TaskQueue {
    /// Tasks that change the group's state. They run one at a time, in order. With data groups none
    /// may run in parallel with another group's, because an apply may write the state of a new group.
    State,
    /// File tasks, which may run concurrently with any other task.
    File,
}

/// A disk task that a group requests.
#[derive(Debug)]
pub enum Task {
    /// Apply committed entries to the state.
    Apply(Vec<Entry>),
    /// Make everything applied so far durable.
    Flush {
        /// The index that is applied already.
        applied: Index,
    },
    /// Make the applied state of all groups durable, while applies continue.
    FlushStore,
    /// Durably replace the replica's state with a tombstone.
    Destroy {
        /// The log index at which the replica was no longer a member.
        tombstone: Index,
    },
    /// Write a snapshot file of the state as it is now.
    TakeSnapshot,
    /// Read a chunk of a snapshot file.
    ReadChunk {
        /// The file.
        snapshot: Arc<SnapshotFile>,
        /// The follower that receives the chunk.
        to: MemberId,
        /// The offset in the file.
        offset: u64,
        /// The maximum length in bytes.
        len: usize,
    },
    /// Open or resume the part file of an offered snapshot.
    OpenPart {
        /// The sender.
        from: MemberId,
        /// The offered snapshot.
        snapshot: SnapshotFile,
    },
    /// Write a chunk into the part file.
    WritePart {
        /// The snapshot being received.
        snapshot: SnapshotFile,
        /// The offset in the file.
        offset: u64,
        /// The chunk.
        data: Bytes,
    },
    /// Verify a complete part file and make it this group's state, durably.
    Install {
        /// The received snapshot.
        snapshot: SnapshotFile,
    },
    /// Remove an unused snapshot file.
    RemoveSnapshot(Arc<SnapshotFile>),
    /// Write compacted entries that a follower still needs to a file.
    WriteOffloaded {
        /// The file's id.
        file: u64,
        /// Consecutive entries.
        entries: Vec<Entry>,
        /// The size of a block, which is sent as one append.
        block_bytes: usize,
        /// The size of all such files of the group, this one included.
        total_bytes: u64,
    },
    /// Read a block of offloaded entries.
    ReadOffloaded {
        /// The follower that receives them.
        to: MemberId,
        /// The file's id.
        file: u64,
        block: Block,
    },
    /// Remove a file of offloaded entries.
    RemoveOffloaded {
        /// The file's id.
        file: u64,
    },
    /// Durably mark this identity as removed. The next start quarantines its data.
    MarkRemoved,
    /// Like `MarkRemoved`, for damaged data. Fails if the disk has too little room left for a new member.
    Quarantine,
    /// Durably record a [`crate::Request::CutLog`].
    RequestCut(CorrelationId),
}

impl Task {
    /// Which queue of the group it belongs to.
    pub fn queue(&self) -> TaskQueue {
        match self {
            Task::Apply(_) | Task::Flush { .. } | Task::Install { .. } | Task::Destroy { .. } => {
                TaskQueue::State
            }
            _ => TaskQueue::File,
        }
    }

    /// The task's kind, for [`TaskResult::Failed`] and for metrics.
    pub fn kind(&self) -> TaskKind {
        match self {
            Task::Apply(_) => TaskKind::Apply,
            Task::Flush { .. } => TaskKind::Flush,
            Task::FlushStore => TaskKind::Flush,
            Task::Destroy { .. } => TaskKind::Destroy,
            Task::TakeSnapshot => TaskKind::TakeSnapshot,
            Task::ReadChunk { to, .. } => TaskKind::ReadChunk(*to),
            Task::OpenPart { .. } => TaskKind::OpenPart,
            Task::WritePart { .. } => TaskKind::WritePart,
            Task::Install { .. } => TaskKind::Install,
            Task::RemoveSnapshot(_) => TaskKind::RemoveSnapshot,
            Task::WriteOffloaded { file, .. } => TaskKind::WriteOffloaded(*file),
            Task::ReadOffloaded { to, file, .. } => TaskKind::ReadOffloaded(*to, *file),
            Task::RemoveOffloaded { .. } => TaskKind::RemoveOffloaded,
            Task::MarkRemoved => TaskKind::MarkRemoved,
            Task::Quarantine | Task::RequestCut(_) => TaskKind::Quarantine,
        }
    }
}

/// The kind of a [`Task`], without its payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TaskKind {
    /// [`Task::Apply`].
    Apply,
    /// [`Task::Flush`] or [`Task::FlushStore`].
    Flush,
    /// [`Task::Destroy`].
    Destroy,
    /// [`Task::TakeSnapshot`].
    TakeSnapshot,
    /// [`Task::ReadChunk`], for this member.
    ReadChunk(MemberId),
    /// [`Task::OpenPart`].
    OpenPart,
    /// [`Task::WritePart`].
    WritePart,
    /// [`Task::Install`].
    Install,
    /// [`Task::RemoveSnapshot`].
    RemoveSnapshot,
    /// [`Task::WriteOffloaded`], of this file.
    WriteOffloaded(u64),
    /// [`Task::ReadOffloaded`], for this member and of this file.
    ReadOffloaded(MemberId, u64),
    /// [`Task::RemoveOffloaded`].
    RemoveOffloaded,
    /// [`Task::MarkRemoved`].
    MarkRemoved,
    /// [`Task::Quarantine`] or [`Task::RequestCut`].
    Quarantine,
}

/// A data group whose initial state an apply has written durably.
#[derive(Debug)]
pub struct CreatedGroup {
    /// The new group.
    pub group: GroupId,
    /// Its initial log position and configuration.
    pub applied: SnapshotMeta,
    /// Its feature level; 0 if never raised.
    pub level: u32,
}

/// The result of a [`Task`].
#[derive(Debug)]
pub enum TaskResult {
    /// Entries up to `index` are in the state (not necessarily durable).
    Applied {
        /// The new applied index.
        index: Index,
        /// The group's feature level; 0 if never raised.
        level: u32,
        /// Index, term and outcome of each applied command.
        outcomes: Vec<(Index, Term, Outcome)>,
        /// The groups that the commands created.
        created: Vec<CreatedGroup>,
        /// Whether a command called [`crate::Txn::notify`].
        notified: bool,
        /// The entries that were left for another task, because the outcomes are large.
        remaining: Vec<Entry>,
    },
    /// [`Task::FlushStore`] is done.
    StoreFlushed,
    /// The replica's tombstone is durable.
    Destroyed,
    /// Everything up to `applied` is durable in the state.
    Flushed {
        /// The index from the task.
        applied: Index,
    },
    /// A snapshot file was written.
    SnapshotTaken(SnapshotFile),
    /// A chunk was read.
    ChunkRead {
        /// The follower that receives the chunk.
        to: MemberId,
        /// The file.
        snapshot: Arc<SnapshotFile>,
        /// The offset in the file.
        offset: u64,
        /// The chunk.
        data: Bytes,
    },
    /// The part file is open.
    PartOpened {
        /// The sender.
        from: MemberId,
        /// The offered snapshot.
        snapshot: SnapshotFile,
        /// Bytes already in the file, where the transfer resumes.
        have: u64,
    },
    /// A chunk was written.
    PartWritten {
        /// The snapshot being received.
        snapshot: SnapshotFile,
        /// Bytes now in the file.
        have: u64,
    },
    /// The snapshot was installed durably.
    Installed {
        /// The snapshot's log position and configuration.
        meta: SnapshotMeta,
        /// The identities that were removed from the group until then.
        removed: BTreeSet<MemberId>,
        /// The group's feature level; 0 if never raised.
        level: u32,
    },
    /// A received snapshot failed verification and was discarded. The old state is intact.
    BadSnapshot {
        /// The discarded snapshot.
        snapshot: SnapshotFile,
        /// The verification error.
        why: String,
    },
    /// A file of offloaded entries was written.
    OffloadedWritten {
        /// The file's id.
        file: u64,
        /// Its blocks, in order.
        blocks: Vec<Block>,
    },
    /// A block of offloaded entries was read.
    OffloadedRead {
        /// The follower that receives them.
        to: MemberId,
        entries: Vec<Entry>,
    },
    /// The file was removed.
    Removed,
    /// The removal marker is durable.
    MarkedRemoved,
    /// The damaged data could not be quarantined, for the given reason.
    QuarantineFailed(String),
    /// The result of [`Task::RequestCut`].
    CutRequested(CorrelationId, Result<(), String>),
    /// A file could not be read or written, for example on a full disk. The task is retried later.
    Failed {
        /// The failed task.
        task: TaskKind,
        /// The error.
        why: String,
    },
    /// The state is corrupt. The member must stop serving and be replaced.
    Fatal(String),
    /// An I/O error on the state, such as a full disk. It does not imply corruption. The process must exit, and recovery
    /// checks the data.
    Unusable(String),
    /// This build does not understand a committed entry or the stored state. The process must end; the data is intact.
    Unsupported(String),
}
