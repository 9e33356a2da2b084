//! Gates: the checks that run before all phases, and the priorities between repair, upgrade and scaling.

use super::adoption;
use super::crew::Crew;
use super::pace;
use super::predicates::may_work;
use super::rollout;
use super::step::{Reason, Step};
use super::volumes;
use crate::Refusal;
use crate::planted::planted;

/// The result of all phases in one reconcile.
#[derive(Clone, Debug)]
pub struct Round {
    /// The combined step.
    pub step: Step,
    /// Whether to apply the stage. Otherwise all objects stay unchanged.
    pub applies: bool,
}

/// Runs the phases, unless deletion, a pause, a stale observation, adoption or a missing StatefulSet comes first.
pub fn round(crews: &[&dyn Crew<'_>], deleting: bool, phases: impl FnOnce() -> Step) -> Round {
    let views = || crews.iter().map(|crew| crew.view());
    let only = |step, applies| Round { step, applies };
    if deleting {
        // The garbage collector deletes the owned objects. No quorum needs protecting.
        let step = Step::waits(Reason::DELETING, "the resource is being deleted");
        return only(step, false);
    }
    if views().any(volumes::set_is_going) {
        let step = Step::waits(Reason::WAITING, "its StatefulSet is being deleted");
        return only(step, false);
    }
    if views().any(volumes::is_without_set) {
        // This applies even if the resource was paused meanwhile.
        let step = Step::waits(
            Reason::GROWING,
            "recreating the StatefulSet to adopt its pods",
        );
        return only(step, true);
    }
    if let Some(refused) = views().find_map(|view| may_work(view).err()) {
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
    only(phases(), true)
}

/// Gives a repair or a join priority over upgrades: while it is busy, unused restart permissions are revoked.
pub fn before_upgrades(crews: &[&dyn Crew<'_>], step: Step) -> Step {
    if planted!(RollsBeforeRepair) {
        return step.yielding();
    }
    step.and_while_busy(|| {
        let taken_back = crews.iter().map(|crew| rollout::take_back(crew.view()));
        taken_back.fold(pace::give_up_ailing(crews), Step::and)
    })
}

/// Gives a repair priority over upgrades and scaling, and reports that they wait.
pub fn before_all(crews: &[&dyn Crew<'_>], repair: Step) -> Step {
    let others_wait = crews
        .iter()
        .any(|crew| rollout::is_needed(crew.view()) || crew.is_to_scale());
    let words = "upgrading and scaling wait for the repair".to_owned();
    let waits = Step::refused((Refusal::RepairFirst, words));
    let repair = repair.and_while_busy(|| if others_wait { waits } else { Step::default() });
    before_upgrades(crews, repair)
}

/// Gives an upgrade priority over scaling, and reports that scaling waits.
pub fn before_scaling(crews: &[&dyn Crew<'_>], upgrade: Step) -> Step {
    let scaling_waits = crews.iter().any(|crew| crew.is_to_scale());
    let words = "scaling waits for the upgrade".to_owned();
    let waits = Step::refused((Refusal::UpgradeFirst, words));
    upgrade.and_while_busy(|| {
        if scaling_waits {
            waits
        } else {
            Step::default()
        }
    })
}
