//! Raises the feature level after an upgrade. It comes last, because earlier versions cannot read the new formats and commands.

use quorate_wire::{GroupRequest, RaiseLevel};

use super::{Group, Lead};
use crate::planted::planted;
use crate::pool::{Reason, Step};

impl Group<'_> {
    /// Raises the level to the highest that all members support, once their revision is stable.
    pub(super) fn raise(&self) -> Step {
        let Some(lead) = &self.lead else {
            return Step::default();
        };
        let known = match planted!(RaisesBeforePromotion) {
            true => self.known_to(lead.ordinal),
            false => self.known_to_all().filter(|_| self.view.is_settled()),
        };
        let Some(level) = known.filter(|known| *known > self.level(lead)) else {
            return Step::default();
        };
        let request = GroupRequest::RaiseLevel(RaiseLevel { level });
        let words = format!(
            "the group is raised to feature level {level}, which all members support. Earlier versions can no longer run on its data"
        );
        Step::acts(self.ask_leader(lead, request)).and(Step::told(Reason::UPGRADING, words))
    }

    fn level(&self, lead: &Lead<'_>) -> u32 {
        let leader = self.view.member(lead.ordinal);
        let group = leader.group(self.spec.number);
        group.map_or(u32::MAX, |group| group.level)
    }

    fn known_to(&self, ordinal: i32) -> Option<u32> {
        let member = self.view.member(ordinal);
        Some(member.status?.feature_level)
    }

    fn known_to_all(&self) -> Option<u32> {
        let all = 0..self.view.replicas()?;
        let known: Option<Vec<_>> = all
            .map(|ordinal| {
                let is_new = self.view.is_at_update(&self.view.member(ordinal));
                self.known_to(ordinal).filter(|_| is_new)
            })
            .collect();
        known?.into_iter().min()
    }
}
