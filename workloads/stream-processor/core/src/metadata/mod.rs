//! The state of the metadata group: the job, the owners of the key groups and the last checkpoint.
//!
//! # Invariants
//! - Each key group is in exactly one base, and in no delta of the same or an earlier epoch.
//! - Each key group has exactly one owner, unless there are no workers.
//! - Attempts, worker IDs, slots and the epochs of completed checkpoints are never reused.

mod machine;
mod segment;

use std::collections::BTreeMap;

use prost::Message;
use quorate_multi_raft_core::FIRST_LEVEL;
use quorate_stream_sql::EditHistory;
use quorate_wire::stream_processor::{CheckpointStatus, Job};

pub use machine::Machine;
pub(crate) use machine::{Change, Command, Completion, STATE_KEY};
pub(crate) use segment::Merge;
pub use segment::Segment;

use crate::group_set::GroupSet;
use crate::state::keys::CONNECTOR_SLOT;

/// The highest feature level of this version.
pub const FEATURE_LEVEL: u32 = 4;
/// The lowest feature level of the metadata group, and of a new assignment.
pub const MIN_FEATURE_LEVEL: u32 = 3;
/// The level from which workers exchange output for the topic of late rows.
pub(crate) const LATE_TOPIC_LEVEL: u32 = 4;
/// The level from which workers exchange and store the log positions of Debezium events.
pub(crate) const LOG_POSITION_LEVEL: u32 = 4;

/// Everything that the coordinator has decided.
#[derive(Clone, PartialEq, Message)]
pub struct Metadata {
    /// Number of changes so far.
    #[prost(uint64, tag = "1")]
    pub version: u64,
    /// A random number that tells this cluster's files and local state from another's.
    #[prost(fixed64, tag = "2")]
    pub cluster_id: u64,
    /// The [`Job`] as JSON, or nothing.
    #[prost(string, tag = "3")]
    pub job: String,
    /// Whether the job came from the operator, not from a savepoint.
    #[prost(bool, tag = "4")]
    pub is_configured: bool,
    /// Why the latest script was refused.
    #[prost(string, optional, tag = "5")]
    pub refusal: Option<String>,
    /// The key prefix (slot) of each stateful node, by fingerprint.
    #[prost(btree_map = "fixed64, uint32", tag = "6")]
    pub slots: BTreeMap<u64, u32>,
    /// The highest slot ever used.
    #[prost(uint32, tag = "7")]
    pub last_slot: u32,
    /// Number of starts from a checkpoint.
    #[prost(uint64, tag = "8")]
    pub attempt: u64,
    /// The workers of the epoch after `checkpoint`.
    #[prost(message, required, tag = "9")]
    pub assignment: Assignment,
    /// While a checkpoint is in progress, the workers behind its barrier.
    #[prost(message, optional, tag = "10")]
    pub barrier: Option<Assignment>,
    /// The newest completed checkpoint.
    #[prost(message, required, tag = "11")]
    pub checkpoint: Checkpoint,
    /// Its data, by ascending epoch.
    #[prost(message, repeated, tag = "12")]
    pub segments: Vec<Segment>,
    /// No segment of an earlier epoch is added any more.
    #[prost(uint64, tag = "13")]
    pub min_epoch: u64,
    /// The latest lowering of the watermark.
    #[prost(message, optional, tag = "14")]
    pub lowering: Option<Lowering>,
    /// The [`EditHistory`] as JSON, or nothing if it is the default.
    #[prost(string, tag = "15")]
    pub edit_history: String,
    /// The segments before this epoch may have the state of nodes that an edit has removed.
    #[prost(uint64, tag = "16")]
    pub obsolete_before: u64,
}

/// A lowering of the watermark. Workers apply it whenever they begin its epoch, so it is durable
/// with that epoch's checkpoint.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Lowering {
    /// The epoch. In a request, the earliest one that will do.
    #[prost(uint64, tag = "1")]
    pub epoch: u64,
    /// Watermarks later than this Unix time are forgotten.
    #[prost(sint64, tag = "2")]
    pub after_ms: i64,
}

impl Lowering {
    /// Whether it does all that `request` asks for.
    pub(crate) fn satisfies(self, request: Self) -> bool {
        self.epoch >= request.epoch && self.after_ms <= request.after_ms
    }
}

/// The owners of the key groups during an epoch.
#[derive(Clone, PartialEq, Message)]
pub struct Assignment {
    /// Each has at least one key group.
    #[prost(message, repeated, tag = "1")]
    pub owners: Vec<Owner>,
    /// The feature level that the workers use, so that all of them change it at the same barrier.
    /// It is 0 before the first attempt, and at level 1.
    #[prost(uint32, tag = "2")]
    pub level: u32,
}

/// A worker's part in an attempt.
#[derive(Clone, PartialEq, Message)]
pub struct Owner {
    /// The worker ID, which fences its messages. A member gets a new one each time it joins.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// The member.
    #[prost(string, tag = "2")]
    pub name: String,
    /// The member's process.
    #[prost(fixed64, tag = "3")]
    pub incarnation: u64,
    /// Its key groups.
    #[prost(message, required, tag = "4")]
    pub groups: GroupSet,
}

/// A completed checkpoint.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Checkpoint {
    /// Its number.
    #[prost(uint64, tag = "1")]
    pub epoch: u64,
    /// The attempt that took it, or 0 if it is empty or was restored.
    #[prost(uint64, tag = "2")]
    pub attempt: u64,
    /// When it completed, in Unix milliseconds.
    #[prost(int64, tag = "3")]
    pub time_ms: i64,
    /// How long it took.
    #[prost(uint64, tag = "4")]
    pub duration_ms: u64,
    /// The size of its deltas.
    #[prost(uint64, tag = "5")]
    pub bytes: u64,
}

impl Checkpoint {
    pub(crate) fn status(self) -> CheckpointStatus {
        CheckpointStatus {
            epoch: self.epoch,
            time_ms: self.time_ms,
            duration_ms: self.duration_ms,
            bytes: self.bytes,
        }
    }
}

impl Assignment {
    /// Whether this version can join its workers. At feature level 1 they exchange output in
    /// another format. What level 3 adds to level 2 is understood by every worker of release 0.6.0.
    pub(crate) fn is_supported(&self) -> bool {
        self.level > FIRST_LEVEL
    }

    /// The key groups of a member.
    pub fn groups_of(&self, name: &str) -> GroupSet {
        self.owners
            .iter()
            .filter(|owner| owner.name == name)
            .map(|owner| owner.groups)
            .collect()
    }

    /// The owner of a key group.
    pub fn owner_of(&self, group: usize) -> Option<&Owner> {
        self.owners
            .iter()
            .find(|owner| owner.groups.contains(group))
    }
}

impl Metadata {
    /// Decodes and validates the metadata.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, String> {
        let metadata = Self::decode(bytes).map_err(|error| error.to_string())?;
        if !metadata.job.is_empty() {
            serde_json::from_str::<Job>(&metadata.job).map_err(|error| error.to_string())?;
        }
        if !metadata.edit_history.is_empty() {
            serde_json::from_str::<EditHistory>(&metadata.edit_history)
                .map_err(|error| error.to_string())?;
        }
        metadata.validate()?;
        Ok(metadata)
    }

    /// Checks the invariants.
    pub fn validate(&self) -> Result<(), &'static str> {
        let is_partition = |sets: Vec<GroupSet>| {
            sets.iter().map(|set| set.len()).sum::<u32>() == GroupSet::ALL.len()
                && GroupSet::from_iter(sets) == GroupSet::ALL
        };
        for Assignment { owners, .. } in self.barrier.iter().chain([&self.assignment]) {
            if !owners.is_empty() && !is_partition(owners.iter().map(|it| it.groups).collect()) {
                return Err("a key group does not have exactly one owner");
            }
        }
        let bases = self.segments.iter().filter(|segment| segment.is_base);
        if !self.job.is_empty() && !is_partition(bases.map(|it| it.groups).collect()) {
            return Err("a key group does not have exactly one base");
        }
        if !self.segments.is_sorted_by_key(|segment| segment.epoch) {
            return Err("the segments are out of order");
        }
        Ok(())
    }

    /// The job, which has no script before the first one is stored.
    pub fn parse_job(&self) -> Job {
        if self.job.is_empty() {
            return Job::default();
        }
        serde_json::from_str(&self.job).expect("`parse` has checked the job")
    }

    pub(crate) fn parse_edit_history(&self) -> EditHistory {
        if self.edit_history.is_empty() {
            return EditHistory::default();
        }
        serde_json::from_str(&self.edit_history).expect("`parse` has checked the history")
    }

    /// Whether a slot belongs to the connectors or to a node of the script.
    pub(crate) fn uses_slot(&self, slot: u32) -> bool {
        slot == CONNECTOR_SLOT || self.slots.values().any(|it| *it == slot)
    }

    /// The workers on either side of the barrier. Those on both appear twice.
    pub fn participants(&self) -> impl Iterator<Item = &Owner> {
        let next = self.barrier.iter().flat_map(|next| &next.owners);
        self.assignment.owners.iter().chain(next)
    }
}

/// The ordinal in a member's name.
pub(crate) fn ordinal(name: &str) -> Option<u32> {
    name.rsplit_once('-')?.1.parse().ok()
}
