//! Automatic leadership transfer. A degraded leader transfers to a healthier voter, and a degraded follower defers its
//! campaign. Transfers only go to a strictly healthier member and are rate-limited, so leadership cannot bounce between
//! two degraded members.

use std::cmp::Reverse;

use quorate_raft::{Handover, Input as CoreInput, MemberId, Role, Ticket};

use super::Group;
use crate::fitness::Ailment;
use crate::io::Effect;
use crate::planted::planted;
use crate::round::Round;

/// A group's automatic transfer state.
#[derive(Debug, Default)]
pub(super) struct Handovers {
    /// The earliest time for the next transfer.
    next: quorate_raft::Now,
    /// The latest transfer started.
    ticket: Option<Ticket>,
    /// The value last passed to the Raft core.
    stands_last: bool,
}

impl Group {
    /// Whether the group has advanced beyond this member's disk: a quorum has, or one follower holds more than this leader.
    /// In the second case, if the third member needs a snapshot from the stalled leader, nothing commits until that
    /// follower leads.
    pub(crate) fn is_left_behind(&self) -> bool {
        let raft = &self.raft;
        let durable = raft.durable();
        let others = || {
            raft.progress()
                .into_iter()
                .any(|other| other.matched > durable)
        };
        !self.gone && (raft.commit() > durable.min(raft.applied()) || others())
    }

    /// Runs before the Raft tick. Records how late the heartbeat is, and tells the core whether to defer campaigning.
    pub(super) fn examine(&mut self, round: &mut Round<'_>) {
        if self.raft.role() == Role::Leader
            && let Some(late) = round.now.checked_sub(self.raft.deadline())
        {
            round.shared.fitness.delayed(late);
        }
        let is_ill = round.shared.fitness.ailment().is_some();
        if std::mem::replace(&mut self.handovers.stands_last, is_ill) != is_ill {
            self.core(CoreInput::StandLast(is_ill), round);
        }
    }

    /// Transfers leadership if this member is degraded and a healthier voter exists.
    pub(super) fn yield_to_the_fit(&mut self, round: &mut Round<'_>) {
        let Some(ailment) = round.shared.fitness.ailment() else {
            return;
        };
        let too_soon = round.now < self.handovers.next || self.raft.lead_transferee().is_some();
        // If every disk is stalled, no other quorum could make progress either.
        let in_vain = ailment == Ailment::Still && !self.is_left_behind();
        if !self.raft.is_ready() || too_soon || in_vain || planted!(LeadsOnWhateverAilsIt) {
            return;
        }
        let Some((ails, to)) = self.successor(round) else {
            return;
        };
        if ails >= Some(ailment) {
            return;
        }
        let (group, ticket) = (round.group, round.shared.mark());
        self.handovers.ticket = Some(ticket);
        self.handovers.next = round.now + round.shared.config.hand_over_every;
        round.out.push(Effect::HandsOver { group, to, ailment });
        let to = Some(to);
        self.core(CoreInput::Transfer { ticket, to }, round);
    }

    /// The healthiest active voter that holds all committed entries, with its degradation.
    pub(super) fn successor(&self, round: &Round<'_>) -> Option<(Option<Ailment>, MemberId)> {
        let (raft, shared) = (&self.raft, &*round.shared);
        let voters = &raft.configuration().voters;
        let known = raft.progress().into_iter().filter(|known| {
            let holds_all = known.caught_up && known.matched >= raft.commit();
            known.active && holds_all && voters.contains(&known.id)
        });
        let best = known.filter_map(|known| {
            let ails = shared.fitness.ailment_of(known.id, &shared.config)?;
            Some((ails, Reverse((known.matched, known.id))))
        });
        let (ails, Reverse((_, id))) = best.min()?;
        Some((ails, id))
    }

    /// Handles the end of a transfer. If `TimeoutNow` was never sent, the retry comes after a tenth of the interval.
    pub(super) fn handed_over(&mut self, ticket: Ticket, handover: Handover, round: &Round<'_>) {
        if self.handovers.ticket == Some(ticket) && handover == Handover::Failed {
            self.handovers.next = round.now + round.shared.config.hand_over_every / 10;
        }
    }
}
