//! The directory: a member's copy of the bounds, replicas and leaders of all ranges.
//!
//! It is soft state, rebuilt from the replicas. Entries are ordered by what their range has
//! committed, so copies converge in whichever order they exchange changes.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message as _;
use quorate_multi_raft_core::GroupId;

use crate::keys;
use crate::range::Descriptor;

/// A [`Delta`] ends with the entry that exceeds this size.
const MAX_DELTA_BYTES: usize = 256 * 1024;

/// What a replica reports about its range.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(super) struct RangeInfo {
    #[prost(message, required, tag = "1")]
    pub descriptor: Descriptor,
    /// Sorted. Includes both halves of a joint configuration.
    #[prost(fixed64, repeated, tag = "2")]
    pub voters: Vec<u64>,
    #[prost(fixed64, repeated, tag = "3")]
    pub learners: Vec<u64>,
    #[prost(uint64, tag = "4")]
    pub configuration_index: u64,
    #[prost(uint64, tag = "5")]
    pub term: u64,
    #[prost(fixed64, optional, tag = "6")]
    pub leader: Option<u64>,
    /// The leader raises it when `usage` changes. Followers report 0.
    #[prost(uint64, tag = "7")]
    pub revision: u64,
    #[prost(message, required, tag = "8")]
    pub usage: Usage,
}

/// A range's size and load relative to the thresholds. Unlike the figures, these rarely change.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(super) struct Usage {
    #[prost(bool, tag = "1")]
    pub wants_split: bool,
    #[prost(bool, tag = "2")]
    pub wants_merge: bool,
    /// Whether it can take its right neighbour without having to split soon.
    #[prost(bool, tag = "3")]
    pub accepts_merge: bool,
    #[prost(bool, tag = "4")]
    pub is_hot: bool,
    #[prost(bool, tag = "5")]
    pub is_frozen: bool,
}

impl RangeInfo {
    pub fn id(&self) -> GroupId {
        self.descriptor.id
    }

    /// Voters and learners.
    pub fn replicas(&self) -> impl Iterator<Item = u64> {
        self.voters.iter().chain(&self.learners).copied()
    }

    fn version(&self) -> (u64, u64, u64, bool, u64) {
        (
            self.descriptor.generation,
            self.configuration_index,
            self.term,
            self.leader.is_some(),
            self.revision,
        )
    }
}

/// A position in the changes of one copy of the directory.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(super) struct Cursor {
    /// Random for each start of the member.
    #[prost(fixed64, tag = "1")]
    epoch: u64,
    #[prost(uint64, tag = "2")]
    sequence: u64,
}

/// The entries that changed between two positions.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(super) struct Delta {
    #[prost(uint64, tag = "1")]
    after: u64,
    #[prost(message, required, tag = "2")]
    end: Cursor,
    #[prost(message, repeated, tag = "3")]
    pub ranges: Vec<RangeInfo>,
}

impl Cursor {
    /// Moves past a received delta, unless changes before it are missing.
    pub fn advance(&mut self, delta: &Delta) {
        if self.epoch != delta.end.epoch {
            *self = Self {
                sequence: 0,
                ..delta.end
            };
        }
        if delta.after <= self.sequence {
            self.sequence = self.sequence.max(delta.end.sequence);
        }
    }
}

/// Entries never overlap. There is a gap where only one half of a split is known.
#[derive(Debug, Default)]
pub(super) struct Directory {
    head: Cursor,
    /// The entries by the sequence number of their last change.
    entries: BTreeMap<u64, RangeInfo>,
    by_start: BTreeMap<Bytes, u64>,
}

impl Directory {
    pub fn new(epoch: u64) -> Self {
        Self {
            head: Cursor { epoch, sequence: 0 },
            ..Self::default()
        }
    }

    /// The position after the latest change.
    pub fn head(&self) -> Cursor {
        self.head
    }

    /// The entries in key order.
    pub fn iter(&self) -> impl Iterator<Item = &RangeInfo> {
        self.by_start.values().map(|at| &self.entries[at])
    }

    /// The range that holds a key.
    pub fn find(&self, key: &Bytes) -> Option<&RangeInfo> {
        let (_, at) = self.by_start.range::<Bytes, _>(..=key).next_back()?;
        Some(&self.entries[at]).filter(|range| range.descriptor.contains(key))
    }

    /// The current entry of the range that once had this descriptor.
    pub fn get(&self, descriptor: &Descriptor) -> Option<&RangeInfo> {
        self.find(&descriptor.start)
            .filter(|range| range.id() == descriptor.id)
    }

    /// The range that ends where this one starts.
    pub fn left_of(&self, descriptor: &Descriptor) -> Option<&RangeInfo> {
        self.before(&descriptor.start)
            .next()
            .filter(|left| left.descriptor.end == descriptor.start)
    }

    fn before(&self, key: &Bytes) -> impl Iterator<Item = &RangeInfo> {
        self.by_start
            .range::<Bytes, _>(..key)
            .rev()
            .map(|(_, at)| &self.entries[at])
    }

    /// Whether the range was merged away. A range keeps its start, so no later descriptor of another
    /// range covers that key while it exists.
    pub fn is_merged(&self, descriptor: &Descriptor) -> bool {
        self.find(&descriptor.start).is_some_and(|other| {
            other.id() != descriptor.id && other.descriptor.generation > descriptor.generation
        })
    }

    /// Number of key spans without an entry.
    pub fn gaps(&self) -> usize {
        let (min, max) = (keys::MIN, keys::MAX);
        let ends = std::iter::once(&min).chain(self.iter().map(|range| &range.descriptor.end));
        ends.zip(self.by_start.keys().chain([&max]))
            .filter(|(end, start)| end != start)
            .count()
    }

    /// Replaces the entries that `range` overlaps, if it is newer than all of them.
    pub fn insert(&mut self, range: &RangeInfo) -> bool {
        let Descriptor { start, end, .. } = &range.descriptor;
        let mut replaced = Vec::new();
        for other in self
            .before(end)
            .take_while(|other| other.descriptor.end > *start)
        {
            if other.version() >= range.version() {
                return false;
            }
            replaced.push(other.descriptor.start.clone());
        }
        for start in replaced {
            let at = self.by_start.remove(&start).expect("it was just found");
            self.entries.remove(&at);
        }
        self.head.sequence += 1;
        self.by_start.insert(start.clone(), self.head.sequence);
        self.entries.insert(self.head.sequence, range.clone());
        true
    }

    /// The changes that a member at `cursor` lacks.
    pub fn delta(&self, cursor: Cursor) -> Delta {
        let after = if cursor.epoch == self.head.epoch {
            cursor.sequence
        } else {
            0
        };
        let mut delta = Delta {
            after,
            end: self.head,
            ranges: Vec::new(),
        };
        let mut bytes = 0;
        for (&at, range) in self.entries.range(after.saturating_add(1)..) {
            delta.ranges.push(range.clone());
            bytes += range.encoded_len();
            if bytes > MAX_DELTA_BYTES {
                delta.end.sequence = at;
                break;
            }
        }
        delta
    }
}
