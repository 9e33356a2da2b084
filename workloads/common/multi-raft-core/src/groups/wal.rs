//! The shared WAL as the groups see it: one write per input batch, and the release of segments.

use std::collections::BTreeMap;

use quorate_raft::{Index, Now, WriteId};

use super::Groups;
use crate::io::{Durable, Effect};
use crate::record::Record;
use crate::types::GroupId;

/// A WAL write that is not yet durable.
#[derive(Debug)]
pub(super) struct PendingWrite {
    id: WriteId,
    /// When the write was issued, on the health monitor's clock.
    at: Now,
    /// The highest index of each group's entries in it; 0: none.
    groups: BTreeMap<GroupId, Index>,
    /// The groups whose whole log is in it.
    rewritten: Vec<GroupId>,
}

impl Groups {
    pub(super) fn written(&mut self, durable: Durable, now: Now, out: &mut Vec<Effect>) {
        let mut new_segment = false;
        let mut up_to = 0;
        for (id, segment) in durable.writes {
            up_to = up_to.max(id);
            while let Some(written) = self.writes.pop_front_if(|written| written.id <= id) {
                self.shared.health.write_finished(written.at);
                new_segment |= self.index.touch(segment);
                for group in written.rewritten {
                    self.index.rewritten(segment, group);
                }
                for (group, index) in written.groups {
                    self.index.note(segment, group, index);
                    self.touched.insert(group);
                }
            }
        }
        let groups: Vec<GroupId> = self.touched.iter().copied().collect();
        for group in groups {
            self.with_group(group, now, out, |group, ctx| group.written(up_to, ctx));
        }
        self.bootstrapped(up_to, now, out);
        let max_segments = if new_segment {
            self.shared.config.max_segments
        } else {
            usize::MAX
        };
        self.drop_segments(max_segments, out);
    }

    /// Drops WAL segments that no group needs. If too many remain, compacts the groups that pin the oldest.
    pub(super) fn drop_segments(&mut self, max_segments: usize, out: &mut Vec<Effect>) {
        let (groups, config) = (&self.groups, &self.shared.config);
        let start = |group: GroupId| match groups.get(&group) {
            Some(replica) if !replica.is_uninitialized() => replica.durable_start(),
            // The entries are a destroyed replica's.
            _ if config.is_data_group(group) => Index::MAX,
            _ => 0,
        };
        self.index.prune(start);
        if let Some(below) = self.index.first_needed(start)
            && self.index.drop_below(below)
        {
            out.push(Effect::DropSegments { below });
        }
        if self.index.len() > max_segments {
            for (group, index) in self.index.holders(start) {
                if let Some(holder) = self.groups.get_mut(&group) {
                    holder.request_compaction(index, config.metadata_group.is_some());
                    self.touched.insert(group);
                }
            }
        }
    }

    /// Emits the input batch's records as one WAL write.
    pub(super) fn write(&mut self, out: &mut Vec<Effect>) {
        let records = std::mem::take(&mut self.shared.records);
        if records.is_empty() {
            return;
        }
        let mut groups: BTreeMap<GroupId, Index> = BTreeMap::new();
        for record in &records {
            let highest = groups.entry(record.group()).or_default();
            if let Record::Entries { entries, .. } = record {
                *highest = entries
                    .last()
                    .map_or(*highest, |last| last.index.max(*highest));
            }
        }
        let id = self.shared.write;
        self.shared.write += 1;
        let at = self.shared.health.write_started();
        let rewritten = std::mem::take(&mut self.shared.rewritten);
        self.writes.push_back(PendingWrite {
            id,
            at,
            groups,
            rewritten,
        });
        out.push(Effect::Log { id, records });
    }
}
