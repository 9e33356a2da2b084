//! One Raft group's records in the shared WAL, and its part in freeing segments and memory.

use quorate_raft::{Index, Input as CoreInput, Write, WriteId};

use super::Group;
use crate::record::Record;
use crate::step_context::StepContext;

impl Group {
    /// Handles the WAL becoming durable up to write `up_to`.
    pub(crate) fn written(&mut self, up_to: WriteId, ctx: &mut StepContext<'_>) {
        let mut durable = None;
        while let Some((raft_write, _)) = self
            .writes
            .pop_front_if(|(_, wal_write)| *wal_write <= up_to)
        {
            durable = Some(raft_write);
        }
        while let Some((_, start)) = self
            .starts
            .pop_front_if(|(wal_write, _)| *wal_write <= up_to)
        {
            self.durable_start = start;
        }
        if let Some(raft_write) = durable
            && !self.self_removed
        {
            self.step_raft(CoreInput::Written(raft_write), ctx);
        }
    }

    /// Requests compaction up to `index` even if no threshold is reached, because the group pins a WAL segment.
    /// With `rewrite`, uncommitted entries are copied to the newest segment instead.
    pub(crate) fn request_compaction(&mut self, index: Index, rewrite: bool) {
        if index <= self.raft.applied() {
            self.compaction.request(index);
        } else {
            self.rewrite_wanted = rewrite && index > self.raft.commit();
        }
    }

    /// Adds a write of the Raft core to this input batch's WAL write.
    pub(super) fn write(&mut self, write: Write, ctx: &mut StepContext<'_>) {
        let Write {
            id,
            vote,
            reset,
            entries,
        } = write;
        let (group, wal_write) = (ctx.group, ctx.shared.write);
        self.writes.push_back((id, wal_write));
        let records = &mut ctx.shared.records;
        if let Some(start) = reset {
            records.push(Record::Start { group, start });
            self.starts.push_back((wal_write, start.index));
        }
        records.extend(vote.map(|vote| Record::Vote { group, vote }));
        if !entries.is_empty() {
            records.push(Record::Entries { group, entries });
        }
    }

    /// The WAL write that contains the core's write `raft_write`; `None` if it is already durable.
    pub(super) fn wal_write_id(&self, raft_write: WriteId) -> Option<WriteId> {
        self.writes
            .iter()
            .find(|(write, _)| *write >= raft_write)
            .map(|(_, wal_write)| *wal_write)
    }

    /// Writes the whole log again. A group without a quorum cannot compact, and would otherwise keep
    /// every later segment of all groups on disk.
    pub(super) fn rewrite_log(&self, ctx: &mut StepContext<'_>) {
        let (group, start, entries) = (ctx.group, self.raft.log_start(), self.raft.entries());
        ctx.log_start(start.index, start.term);
        if !entries.is_empty() {
            ctx.shared.records.push(Record::Entries { group, entries });
        }
        ctx.shared.rewritten.push(group);
    }

    /// Requests compaction of the older half of the applied entries.
    pub(crate) fn halve_log(&mut self) {
        let (start, applied) = (self.raft.log_start().index, self.raft.applied());
        let half = start + (applied - start).div_ceil(2);
        if half > start {
            self.compaction.request(half);
        }
    }
}
