//! Tracks which WAL segments are still needed, by each Raft group's highest entry index in each segment.

use std::collections::BTreeMap;

use quorate_raft::Index;

use crate::types::GroupId;

/// The index over all segments.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LogIndex {
    segments: BTreeMap<u64, BTreeMap<GroupId, Index>>,
}

impl LogIndex {
    /// Records that the segment holds entries of `group` up to `index`.
    pub(crate) fn note(&mut self, segment: u64, group: GroupId, index: Index) {
        let highest = self
            .segments
            .entry(segment)
            .or_default()
            .entry(group)
            .or_default();
        *highest = (*highest).max(index);
    }

    /// Registers a segment, which may hold no entries. Returns true if it is new.
    pub(crate) fn touch(&mut self, segment: u64) -> bool {
        let before = self.segments.len();
        self.segments.entry(segment).or_default();
        self.segments.len() > before
    }

    /// How many segments there are.
    pub(crate) fn len(&self) -> usize {
        self.segments.len()
    }

    /// The first segment still needed, given that each group's log begins after `start(group)`. Segments are dropped
    /// oldest first, and the active segment is always kept.
    pub(crate) fn first_needed(&self, start: impl Fn(GroupId) -> Index) -> Option<u64> {
        let newest = self.segments.keys().next_back()?;
        let needed = |groups: &BTreeMap<GroupId, Index>| {
            groups.iter().any(|(group, index)| *index > start(*group))
        };
        let first = self
            .segments
            .iter()
            .find(|(segment, groups)| *segment == newest || needed(groups));
        first.map(|(segment, _)| *segment)
    }

    /// Forgets leading groups that no longer need the oldest segment, so that the check after each
    /// write does not visit them again.
    pub(crate) fn prune(&mut self, start: impl Fn(GroupId) -> Index) {
        if let Some(oldest) = self.segments.values_mut().next() {
            while oldest
                .first_key_value()
                .is_some_and(|(group, index)| *index <= start(*group))
            {
                oldest.pop_first();
            }
        }
    }

    /// Records that `segment` holds a group's whole log.
    pub(crate) fn rewritten(&mut self, segment: u64, group: GroupId) {
        for (_, groups) in self.segments.range_mut(..segment) {
            groups.remove(&group);
        }
    }

    /// The groups that need the oldest segment, and up to which index.
    pub(crate) fn holders(&self, start: impl Fn(GroupId) -> Index) -> Vec<(GroupId, Index)> {
        let oldest = self.segments.first_key_value().map(|(_, groups)| groups);
        let held = oldest
            .into_iter()
            .flatten()
            .filter(|(group, index)| **index > start(**group));
        held.map(|(group, index)| (*group, *index)).collect()
    }

    /// Forgets the segments below `segment`. Returns false if there were none.
    pub(crate) fn drop_below(&mut self, segment: u64) -> bool {
        let kept = self.segments.split_off(&segment);
        !std::mem::replace(&mut self.segments, kept).is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unneeded_segments_are_dropped_oldest_first() {
        let mut index = LogIndex::default();
        assert_eq!(index.first_needed(|_| 0), None);
        index.note(1, 1, 10);
        index.note(1, 2, 3);
        index.note(2, 1, 20);
        index.note(3, 1, 30);
        index.note(3, 1, 15);
        assert_eq!(
            index.first_needed(|group| if group == 1 { 20 } else { 2 }),
            Some(1)
        );
        assert_eq!(
            index.holders(|group| if group == 1 { 20 } else { 2 }),
            [(2, 3)]
        );
        assert_eq!(
            index.first_needed(|group| if group == 1 { 20 } else { 3 }),
            Some(3)
        );
        assert_eq!(index.first_needed(|_| 99), Some(3), "the newest stays");
        assert!(index.drop_below(3));
        assert!(!index.drop_below(3));
        assert_eq!(index.len(), 1);
        assert!(index.touch(4) && !index.touch(4));
    }
}
