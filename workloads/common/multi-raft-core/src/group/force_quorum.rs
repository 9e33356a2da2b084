//! One group's part in [`crate::Request::ForceQuorum`].

use std::collections::BTreeSet;

use quorate_raft::MemberId;

use super::Group;
use crate::command::Command;
use crate::step_context::StepContext;

impl Group {
    /// See [`quorate_raft::Raft::force_quorum`].
    pub(crate) fn force_quorum(
        &mut self,
        survivors: &BTreeSet<MemberId>,
        ctx: &mut StepContext<'_>,
    ) -> bool {
        self.wake(ctx);
        self.raft.force_quorum(survivors, Command::rebuilt())
    }

    /// Whether this replica still has to apply a configuration in which the survivors are a quorum.
    pub(crate) fn awaits_quorum_of(&self, survivors: &BTreeSet<MemberId>) -> bool {
        let is_quorum = self.configuration.is_quorum(|id| survivors.contains(&id));
        let is_current = self.configuration_index == self.raft.configuration_index();
        let is_applied = is_quorum && is_current && !self.raft.is_quorum_forced();
        !self.is_uninitialized() && !self.self_removed && !is_applied
    }
}
