//! How the operator scales in a cluster that must move data first. It sends the new member count to
//! the metadata group's leader, and removes a pod only once the leader no longer needs it. Each
//! request carries the resource's generation, so a delayed one is ignored and an old
//! acknowledgement is recognized.

use quorate_wire::MemberRequest;

use super::{Group, LeaderView};
use crate::Action;
use crate::pool::{Member, Pool, Reason, Step, View};

/// The wanted size of a cluster, in the kind's terms.
pub(crate) struct Drain {
    /// The number of the metadata group.
    pub group: u64,
    /// The resource's generation.
    pub generation: u64,
    /// Number of members that stay.
    pub members: i32,
    /// The request that carries both.
    pub request: MemberRequest,
    /// Reads the progress from the leader's status.
    pub progress: fn(&Member<'_>) -> Option<DrainProgress>,
    /// What the kind calls its members, in the plural.
    pub members_noun: &'static str,
    /// What the kind calls the units of data that move, in the plural.
    pub units_noun: &'static str,
}

/// The progress that the leader reports.
pub(crate) struct DrainProgress {
    /// The generation of the latest request.
    pub generation: u64,
    /// Number of members still in use.
    pub needed: u32,
    /// Number of units that leaving members still hold.
    pub remaining: u64,
}

impl Drain {
    /// The pool with the members needed now. All stay until the cluster has acknowledged the spec,
    /// and then those with data.
    pub fn pool(&self, pool: &Pool, view: &View<'_>) -> Pool {
        let needed = LeaderView::of(&view.observed_members, self.group)
            .and_then(|lead| (self.progress)(&view.member(lead.ordinal)))
            .filter(|progress| progress.generation == self.generation)
            .map(|progress| progress.needed);
        pool.keeping(view.replicas(), needed)
    }

    /// Sends the member count, and waits until the leaving members are drained.
    pub fn step(self, group: &Group<'_>, before: &Step) -> Step {
        let view = &group.view;
        let (stay, members, units) = (self.members, self.members_noun, self.units_noun);
        let Some(leader) = group.leader_view().map(|lead| view.member(lead.ordinal)) else {
            return Step::default();
        };
        let Some(progress) = (self.progress)(&leader) else {
            return Step::default();
        };
        if progress.generation == self.generation {
            return match progress.remaining {
                0 => Step::default(),
                count => Step::waits(
                    Reason::SCALING,
                    format!("{count} {units} are being reassigned"),
                )
                .with_remaining(count),
            };
        }
        let all_respond = (0..stay).all(|ordinal| view.member(ordinal).status.is_some());
        let is_scale_in = view.replicas().is_some_and(|current| current > stay);
        if !all_respond && is_scale_in {
            let message = format!("waiting for the remaining {members} to respond");
            return Step::waits(Reason::SCALING, message);
        }
        if !all_respond || before.is_busy() {
            return Step::default();
        }
        let action = Action::admin_request(&view.pod_name(leader.ordinal), &leader, self.request);
        if !is_scale_in {
            // Usually another part of the spec changed.
            return Step::with_actions(action);
        }
        let message = format!("reassigning all {units} to the {stay} remaining {members}");
        Step::attempt(Reason::SCALING, Ok(()), message, action)
    }
}
