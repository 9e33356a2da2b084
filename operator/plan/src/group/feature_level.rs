//! How the operator raises a cluster's feature level (like Kafka's `metadata.version`) after an upgrade. It comes last, because
//! earlier versions cannot read the new formats and commands.

use quorate_wire::{GroupRequest, RaiseLevel};

use super::{Group, LeaderView};
use crate::planted::planted;
use crate::pool::{Reason, Step};

impl Group<'_> {
    /// Raises the level to the highest that all members support, once their revision is stable.
    pub(crate) fn raise_feature_level(&self) -> Step {
        self.raise_feature_level_if(self.view.is_settled() && !self.view.pool.is_held)
    }

    /// Raises the level of a new resource before it becomes Ready. It has no revision to return to.
    pub(crate) fn raise_initial_feature_level(&self) -> Step {
        let is_new = self
            .view
            .old_status
            .is_some_and(|old| old.stable.is_none() && old.rollout.is_none());
        let step = self.raise_feature_level_if(is_new);
        if step.actions.is_empty() {
            return step;
        }
        step.and(Step::waits(Reason::FORMING, "raising the feature level"))
    }

    fn raise_feature_level_if(&self, is_final: bool) -> Step {
        let Some(lead) = &self.leader_view else {
            return Step::default();
        };
        let known = match planted!(RaisesBeforePromotion) {
            true => self.level_supported_by(lead.ordinal),
            false => self.level_supported_by_all().filter(|_| is_final),
        };
        let Some(level) = known.filter(|known| *known > self.level(lead)) else {
            return Step::default();
        };
        let request = GroupRequest::RaiseLevel(RaiseLevel { level });
        let message = format!(
            "the group is raised to feature level {level}, which all members support. Earlier versions can no longer run on its data"
        );
        Step::with_actions(self.leader_request(lead, request))
            .and(Step::event(Reason::UPGRADING, message))
    }

    fn level(&self, lead: &LeaderView<'_>) -> u32 {
        let leader = self.view.member(lead.ordinal);
        let group = leader.group(self.spec.number);
        group.map_or(u32::MAX, |group| group.level)
    }

    fn level_supported_by(&self, ordinal: i32) -> Option<u32> {
        let member = self.view.member(ordinal);
        Some(member.status?.feature_level)
    }

    fn level_supported_by_all(&self) -> Option<u32> {
        let all = 0..self.view.replicas()?;
        let known: Option<Vec<_>> = all
            .map(|ordinal| {
                let is_new = self.view.is_updated(&self.view.member(ordinal));
                self.level_supported_by(ordinal).filter(|_| is_new)
            })
            .collect();
        known?.into_iter().min()
    }
}
