//! The checks at the start of every reconcile (deleted, paused, stale cache), and the operator's priorities between repair,
//! upgrade and scaling.

use super::adoption;
use super::canary;
use super::colocation;
use super::member_set::MemberSet;
use super::predicates::may_reconcile;
use super::rollout;
use super::step::{Reason, Step};
use super::volumes;
use crate::Refusal;
use crate::planted::planted;

/// The result of all phases in one reconcile.
#[derive(Clone, Debug)]
pub struct PhaseResult {
    /// The combined step.
    pub step: Step,
    /// Whether to apply the stage. Otherwise all objects stay unchanged.
    pub applies: bool,
}

/// Runs the phases, unless deletion, a pause, a stale observation, adoption or a missing StatefulSet comes first.
pub fn run_phases(
    member_sets: &[&dyn MemberSet<'_>],
    deleting: bool,
    phases: impl FnOnce() -> Step,
) -> PhaseResult {
    let views = || member_sets.iter().map(|member_set| member_set.view());
    let only = |step, applies| PhaseResult { step, applies };
    if deleting {
        // The garbage collector deletes the owned objects. No quorum needs protecting.
        let step = Step::waits(Reason::DELETING, "the resource is being deleted");
        return only(step, false);
    }
    if views().any(volumes::set_is_terminating) {
        let step = Step::waits(Reason::WAITING, "its StatefulSet is being deleted");
        return only(step, false);
    }
    if views().any(volumes::has_orphaned_pods) {
        // This applies even if the resource was paused meanwhile.
        let step = Step::waits(
            Reason::GROWING,
            "recreating the StatefulSet to adopt its pods",
        );
        return only(step, true);
    }
    if let Some(refused) = views().find_map(|view| may_reconcile(view).err()) {
        let reason = match refused.0 {
            Refusal::Paused => Reason::PAUSED,
            _ => Reason::WAITING,
        };
        return only(Step::attempt(reason, Err(refused), "", None), false);
    }
    if let Some(step) = views().find_map(adoption::adopt) {
        return only(step, false);
    }
    if let Some(step) = views().filter_map(adoption::start).reduce(Step::and) {
        return only(step, true);
    }
    if views().any(|view| view.lacks_set()) {
        let step = Step::waits(
            Reason::REPAIRING,
            "recreating the deleted StatefulSet to adopt its pods",
        );
        return only(step, true);
    }
    if let Some(step) = views().find_map(volumes::replace_refused_template) {
        return only(step, true);
    }
    let step = phases();
    if step.busy.is_some() || views().any(|view| view.pool.is_held) {
        return only(step, true);
    }
    if views().any(|view| view.pool.tls_state.is_changing()) {
        return only(
            step.and(Step::waits(Reason::CHANGING_TLS, "changing spec.tls")),
            true,
        );
    }
    only(step.and(colocation::spread(member_sets)), true)
}

/// Gives a repair or a join priority over upgrades: while it is busy, unused restart permissions are revoked.
pub fn before_upgrades(member_sets: &[&dyn MemberSet<'_>], step: Step) -> Step {
    if planted!(RollsBeforeRepair) {
        return step.yielding();
    }
    step.and_while_busy(|| {
        let fences = member_sets
            .iter()
            .map(|member_set| rollout::revoke_restart(member_set.view()));
        fences.fold(canary::roll_back_unhealthy(member_sets), Step::and)
    })
}

/// Gives a repair priority over upgrades and scaling, and reports that they wait.
pub fn before_all(member_sets: &[&dyn MemberSet<'_>], repair: Step) -> Step {
    let others_wait = member_sets
        .iter()
        .any(|member_set| rollout::is_needed(member_set.view()) || member_set.needs_scaling());
    let message = "upgrading and scaling wait for the repair".to_owned();
    let waits = Step::refused((Refusal::RepairFirst, message));
    let repair = repair.and_while_busy(|| if others_wait { waits } else { Step::default() });
    before_upgrades(member_sets, repair)
}

/// Gives an upgrade priority over scaling, and reports that scaling waits.
pub fn before_scaling(member_sets: &[&dyn MemberSet<'_>], upgrade: Step) -> Step {
    // The rollout phase also creates and repairs the StatefulSet, which is no upgrade.
    if let Some((Reason::FORMING | Reason::REPAIRING, _)) = upgrade.busy {
        return upgrade;
    }
    let scaling_waits = member_sets
        .iter()
        .any(|member_set| member_set.needs_scaling());
    let message = "scaling waits for the upgrade".to_owned();
    let waits = Step::refused((Refusal::UpgradeFirst, message));
    upgrade.and_while_busy(|| {
        if scaling_waits {
            waits
        } else {
            Step::default()
        }
    })
}
