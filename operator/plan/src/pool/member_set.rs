//! The [`MemberSet`] trait, which tells the operator whether a StatefulSet's pods are healthy and when one may be restarted or
//! removed.

use super::observed_members::Member;
use super::step::{Reason, ReasonMessage, RefusalMessage, Step};
use super::view::View;
use crate::Leadership;

/// A way to take a member out of service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disruption {
    /// It restarts and keeps its disk.
    Restart,
    /// Its data is deleted.
    Wipe,
    /// It is removed permanently.
    Leave,
}

/// Why no client is served.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outage {
    /// As a condition's reason.
    pub reason: Reason,
    /// A short message.
    pub summary: String,
    /// The message of the `Degraded` condition. `None` while the pool starts.
    pub degraded_message: Option<String>,
}

/// The members of a pool as a whole. Every action that disrupts a member is checked here.
pub trait MemberSet<'a> {
    /// The pool, as it was observed.
    fn view(&self) -> &View<'a>;

    /// One more than the highest ordinal that the pool depends on. The replica count never drops below it.
    fn min_replicas(&self) -> i32;

    /// Whether the pool still depends on this ordinal, even beyond the desired size.
    fn is_configured(&self, ordinal: i32) -> bool;

    /// Whether the member is healthy for its role: it is active, or will be once promoted.
    fn is_healthy(&self, member: &Member<'a>) -> bool;

    /// Whether an upgraded member is running but waits to join, and so is not healthy yet.
    fn waits_to_join(&self, member: &Member<'a>) -> bool;

    /// Whether the member is healthy and in its final role, for the rollout status.
    fn is_active(&self, member: &Member<'a>) -> bool;

    /// Whether a complete copy of its data is known to remain, or the user has accepted the loss.
    fn keeps_data(&self, member: &Member<'a>, disruption: Disruption)
    -> Result<(), RefusalMessage>;

    /// Whether its data survives, and the other members can continue without it. The caller checks
    /// the member's own restart blockers.
    fn may_disrupt(
        &self,
        member: &Member<'a>,
        disruption: Disruption,
    ) -> Result<(), RefusalMessage>;

    /// The step that resolves a refusal of `may_disrupt`: a leadership transfer or a drain. `None` if only waiting helps.
    fn prepare(
        &self,
        member: &Member<'a>,
        disruption: Disruption,
        refused: &RefusalMessage,
    ) -> Option<Step>;

    /// How its restart affects clients, if that is worth reporting.
    fn restart_impact(&self, member: &Member<'a>) -> Option<String>;

    /// Why this member holds the only reachable copy of some data, if it does. It counts like a restart blocker with `blocks_rollback`.
    fn sole_copy(&self, member: &Member<'a>) -> Option<&str>;

    /// Whether it is one of the members of which clients need a majority.
    fn is_in_quorum(&self, member: &Member<'a>) -> bool;

    /// The ordinal of the pool's leader, if it has one.
    fn leader(&self) -> Option<i32> {
        None
    }

    /// The state of the pool's Raft group, if it forms one and the observation proves it.
    fn leadership(&self) -> Option<Leadership> {
        None
    }

    /// Whether this member is eligible for leadership.
    fn may_lead(&self, _: &Member<'a>) -> bool {
        false
    }

    /// Asks the leader to transfer leadership to this member.
    fn transfer_leadership_to(&self, _: &Member<'a>) -> Step {
        Step::default()
    }

    /// Whether the StatefulSet may be deleted briefly. A pod that dies meanwhile is not recreated.
    fn may_orphan_pods(&self) -> Result<(), RefusalMessage>;

    /// Whether the restart blocker with this code is ignored, because it is evaluated from the other members' status.
    fn overrides_blocker(&self, blocker: &str) -> bool;

    /// Whether the other members' status shows if an unreachable member is needed.
    fn can_assess_unreachable(&self, member: &Member<'a>) -> bool;

    /// What to do about a damaged member that no other can replace.
    fn damage_advice(&self) -> Option<String> {
        None
    }

    /// The current outage, if any.
    fn outage(&self) -> Option<Outage>;

    /// A message that lists the unhealthy members, if any.
    fn unhealthy_members(&self) -> Option<String>;

    /// How the membership differs from the spec while no change is in progress.
    fn incomplete(&self) -> Option<ReasonMessage>;

    /// Why a member that responds is not healthy.
    fn unhealthy_reason(&self, member: &Member<'a>) -> &'static str;

    /// The message of a true `Ready` condition.
    fn ready_message(&self) -> String;

    /// Whether scaling is still to come.
    fn needs_scaling(&self) -> bool;
}
