//! The state of a simulated Raft group and of its members.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use quorate_multi_raft_core::{
    BatchQueue, CommitNotices, GroupId, Groups, Input, LogWriter, PeerMessage, Record, Task,
};
use quorate_raft::{CorrelationId, Entry, Index, MemberAddress, MemberId, Term, WriteId};
use quorate_store::MapStore;

use super::config::GroupConfig;
use super::machine::RecordingMachine;
use crate::queue::Time;

/// The state of the group that belongs to no member.
pub(in crate::harness) struct Group {
    pub(super) config: GroupConfig,
    pub(super) machine: Arc<RecordingMachine>,
    /// By group, the index of the last `GroupEvent::Committed`.
    pub(super) committed: BTreeMap<GroupId, Index>,
    /// The latest term that had a leader.
    pub(super) led_term: Term,
    pub(super) admin: Admin,
    pub(super) replay: Replay,
    pub(super) snapshots: Snapshots,
    /// The voters' nodes that have lost their volume.
    pub(super) replaced: BTreeSet<usize>,
    /// The index that every member must reach after the faults.
    pub(super) catch_up_index: Option<Index>,
}

impl Group {
    pub fn new(config: GroupConfig) -> Self {
        Group {
            machine: Arc::new(RecordingMachine::new(
                config.machine.clone(),
                config.max_apply_bytes,
            )),
            committed: BTreeMap::new(),
            led_term: 0,
            admin: Admin::default(),
            replay: Replay::default(),
            snapshots: Snapshots::default(),
            replaced: BTreeSet::new(),
            catch_up_index: None,
            config,
        }
    }
}

#[derive(Default)]
pub(super) struct Admin {
    pub(super) requests: u64,
    pub(super) is_scheduled: bool,
}

#[derive(Default)]
pub(super) struct Snapshots {
    /// By group, the size of its largest snapshot file so far.
    pub(super) largest: BTreeMap<GroupId, u64>,
    /// The receiver, the group, the index and the checksum of each file that was offered.
    pub(super) offered: BTreeSet<(MemberId, GroupId, Index, u32)>,
    /// Each chunk that was damaged in transit: its file's checksum, its offset and its bytes.
    pub(super) damaged_chunks: BTreeSet<(u32, u64, Vec<u8>)>,
}

#[derive(Default)]
pub(super) struct Replay {
    /// The state before the first entry. It is empty unless the group began with an import.
    pub(super) store: MapStore,
    pub(super) entries: BTreeMap<Index, Entry>,
    /// By applied index: the node, the time and the digest of its store.
    pub(super) samples: BTreeMap<Index, Vec<(usize, Time, u64)>>,
    /// The first digest of each data group at each sampled index.
    pub(super) data_digests: BTreeMap<(GroupId, Index), u64>,
    /// Committed entries were given up, so the states no longer follow from one log.
    pub(super) has_ended: bool,
}

impl Replay {
    pub fn record(&mut self, committed: &[Entry]) {
        for entry in committed {
            self.entries
                .entry(entry.index)
                .or_insert_with(|| entry.clone());
        }
    }
}

/// A running member.
pub struct Member {
    /// The sans-io state machine.
    pub groups: Groups,
    /// The WAL; `None` if the member was damaged when it started.
    pub log: Option<LogWriter>,
    pub io: IoQueues,
    /// The inputs of the next round.
    pub(super) inbox: Vec<Input>,
    /// The positions of the replayed replies in `inbox`.
    pub(super) replayed: Vec<usize>,
    pub(super) batch_queue: BatchQueue<Input>,
    /// The most proposals that one round takes from the queue.
    pub max_batch: usize,
    /// The unanswered proposals that have left the batch queue.
    pub(super) proposals: BTreeSet<CorrelationId>,
    pub(super) notices: CommitNotices,
    pub(super) round_at: Option<Time>,
    /// No round runs before this time.
    pub(super) stalled_until: Time,
    /// Messages that wait for a write to become durable.
    pub(super) held: Vec<(WriteId, MemberId, MemberAddress, PeerMessage)>,
    pub(super) durable: WriteId,
    /// The applied index and the time of the last `GroupEvent::Changed`.
    pub(super) published: (Index, Time),
}

/// A member's pending I/O.
#[derive(Default)]
pub struct IoQueues {
    /// Whether a sync of the WAL is in flight.
    pub is_syncing: bool,
    /// The number of tasks in flight.
    pub running_tasks: usize,
    /// Writes that wait for that sync to end.
    pub(super) writes: Vec<(WriteId, Vec<Record>)>,
    /// For each group with a running `TaskQueue::State` task, the tasks that wait for it.
    pub(super) state_queues: BTreeMap<GroupId, VecDeque<Task>>,
}
