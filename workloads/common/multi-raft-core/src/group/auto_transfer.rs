//! Automatic Raft leadership transfer. A degraded leader transfers to a healthier voter, and a degraded follower defers its
//! campaign. Transfers only go to a strictly healthier member and are rate-limited, so leadership cannot bounce between
//! two degraded members.

use std::cmp::Reverse;

use quorate_raft::{CorrelationId, Input as CoreInput, MemberId, Role, TransferOutcome};

use super::Group;
use crate::health::Degradation;
use crate::io::Effect;
use crate::planted::planted;
use crate::step_context::StepContext;

/// A group's automatic transfer state.
#[derive(Debug, Default)]
pub(super) struct AutoTransfer {
    /// The earliest time for the next transfer.
    not_before: quorate_raft::Now,
    /// The latest transfer started.
    correlation_id: Option<CorrelationId>,
    /// The value last passed to the Raft core.
    defers_campaign: bool,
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
        !self.self_removed && (raft.commit() > durable.min(raft.applied()) || others())
    }

    /// Runs before the Raft tick. Records how late the heartbeat is, and tells the core whether to defer campaigning.
    pub(super) fn observe_health(&mut self, ctx: &mut StepContext<'_>) {
        if self.raft.role() == Role::Leader
            && let Some(late) = ctx.now.checked_sub(self.raft.deadline())
        {
            ctx.shared.health.record_heartbeat_delay(late);
        }
        let is_degraded = ctx.shared.health.degradation().is_some();
        if std::mem::replace(&mut self.auto_transfer.defers_campaign, is_degraded) != is_degraded {
            self.step_raft(CoreInput::DeferCampaign(is_degraded), ctx);
        }
    }

    /// Transfers leadership if this member is degraded and a healthier voter exists.
    pub(super) fn transfer_if_degraded(&mut self, ctx: &mut StepContext<'_>) {
        let Some(degradation) = ctx.shared.health.degradation() else {
            return;
        };
        let too_soon =
            ctx.now < self.auto_transfer.not_before || self.raft.lead_transferee().is_some();
        // If every disk is stalled, no other quorum could make progress either.
        let pointless = degradation == Degradation::Stalled && !self.is_left_behind();
        if planted!(DegradedLeaderStays) {
            return;
        }
        if !self.raft.is_ready() || too_soon || pointless {
            return;
        }
        let Some((peer_degradation, to)) = self.best_transferee(ctx) else {
            return;
        };
        if peer_degradation >= Some(degradation) {
            return;
        }
        let (group, correlation_id) = (ctx.group, ctx.shared.next_request_id());
        self.auto_transfer.correlation_id = Some(correlation_id);
        self.auto_transfer.not_before = ctx.now + ctx.shared.config.min_transfer_interval;
        ctx.out.push(Effect::TransferStarted {
            group,
            to,
            degradation,
        });
        let to = Some(to);
        self.step_raft(CoreInput::Transfer { correlation_id, to }, ctx);
    }

    /// The healthiest active voter that holds all committed entries, with its degradation.
    pub(super) fn best_transferee(
        &self,
        ctx: &StepContext<'_>,
    ) -> Option<(Option<Degradation>, MemberId)> {
        let (raft, shared) = (&self.raft, &*ctx.shared);
        let voters = &raft.configuration().voters;
        let known = raft.progress().into_iter().filter(|known| {
            let holds_all = known.caught_up && known.matched >= raft.commit();
            known.active && holds_all && voters.contains(&known.id)
        });
        let best = known.filter_map(|known| {
            let peer_degradation = shared.health.peer_degradation(known.id, &shared.config)?;
            Some((peer_degradation, Reverse((known.matched, known.id))))
        });
        let (peer_degradation, Reverse((_, id))) = best.min()?;
        Some((peer_degradation, id))
    }

    /// Handles the end of a transfer. If `TimeoutNow` was never sent, the retry comes after a tenth of the interval.
    pub(super) fn on_transfer_finished(
        &mut self,
        correlation_id: CorrelationId,
        outcome: TransferOutcome,
        ctx: &StepContext<'_>,
    ) {
        if self.auto_transfer.correlation_id == Some(correlation_id)
            && outcome == TransferOutcome::Failed
        {
            self.auto_transfer.not_before = ctx.now + ctx.shared.config.min_transfer_interval / 10;
        }
    }
}
