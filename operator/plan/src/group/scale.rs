//! How the operator scales a Raft group, one membership change at a time. A new pod joins as a learner and is promoted. A leaving
//! member is removed from the group before its pod is deleted.

use quorate_wire::Suffrage;

use super::Group;
use super::predicates::{may_change, may_remove};
use crate::Refusal;
use crate::planted::planted;
use crate::plural::counted;
use crate::pool::{
    Disruption, MemberSet, Reason, Step, error_budget_allows, is_idle, may_create_pods,
};

impl Group<'_> {
    /// Scales first if there are two voters, because neither could restart without losing the quorum. An unwanted learner also
    /// leaves first: it would become the canary, and it serves no requests.
    pub fn scale_before_upgrading(&self) -> Step {
        let lead = self.leader_view.as_ref();
        let cannot_spare = lead.is_some_and(|lead| lead.voters().count() == 2);
        if (cannot_spare || self.unwanted_learner().is_some()) && !self.view.has_new_template {
            self.scale()
        } else {
            Step::default()
        }
    }

    /// The next step towards the wanted number.
    pub fn scale(&self) -> Step {
        let Some(lead) = &self.leader_view else {
            return Step::default();
        };
        let (view, pool) = (&self.view, self.view.pool.name.name);
        let (members, voters, wanted) = (self.min_replicas(), self.voters(), view.wanted());
        if members > voters {
            // Remove learners first: they block joins, and the last voter may have no successor for leadership.
            return self.scale_in(self.unwanted_learner().unwrap_or(members - 1));
        }
        let replicas = view.replicas().unwrap_or(wanted);
        if replicas > wanted {
            return self.remove_extra_pods(replicas);
        }
        let all_vote = lead.voters().count() == usize::try_from(replicas.min(voters)).unwrap_or(0);
        if replicas < wanted && all_vote {
            let allowed = may_change(self).and_then(|_| may_create_pods(view, replicas + 1));
            let is_allowed = allowed.is_ok();
            let message = format!("creating {}", view.pod_name(replicas));
            let step = Step::attempt(Reason::SCALING, allowed, message, None);
            return match is_allowed {
                false => step,
                // During an upgrade, start at the stable revision. The new one may fail to start.
                true if view.is_between_revisions() => step
                    .replicas(pool, replicas + 1)
                    .partition(pool, replicas + 1),
                true => step.replicas(pool, replicas + 1),
            };
        }
        if members < voters {
            return Step::waits(Reason::SCALING, "waiting for the new member to respond");
        }
        Step::default()
    }

    /// The last learner that will not be promoted.
    fn unwanted_learner(&self) -> Option<i32> {
        let learners = self.configured().filter(|(ordinal, member)| {
            *ordinal >= self.voters() && member.suffrage == Suffrage::Learner
        });
        learners.map(|(ordinal, _)| ordinal).max()
    }

    /// Removes pods that are certainly outside the configuration and hold no other data.
    fn remove_extra_pods(&self, replicas: i32) -> Step {
        let (view, pool, wanted) = (&self.view, self.view.pool.name.name, self.view.wanted());
        let mut beyond = (wanted..replicas).map(|ordinal| view.member(ordinal));
        if let Some(refused) =
            beyond.find_map(|member| self.may_disrupt(&member, Disruption::Leave).err())
        {
            return Step::attempt(Reason::SCALING, Err(refused), "", None);
        }
        // Once the pod is gone, only its claim's annotations show that the member has left.
        if !self.update_claims().actions.is_empty() {
            return Step::waits(
                Reason::SCALING,
                "waiting to observe the claims' annotations",
            );
        }
        let partition = view.base_stage(self.min_replicas()).partition.min(wanted);
        Step::waits(
            Reason::SCALING,
            format!("scaling in to {}", counted(wanted, "pod")),
        )
        .replicas(pool, wanted)
        .partition(pool, partition)
    }

    /// Transfers leadership away if needed, then removes the member. Its pod is deleted after the removal commits.
    fn scale_in(&self, ordinal: i32) -> Step {
        if planted!(ScaleInShrinksFirst) {
            let pool = self.view.pool.name.name;
            return Step::waits(Reason::SCALING, "removing its pod").replicas(pool, ordinal);
        }
        let Some(lead) = &self.leader_view else {
            return Step::default();
        };
        let Some((_, last)) = self
            .configured()
            .find(|(configured, _)| *configured == ordinal)
        else {
            return Step::default();
        };
        let pod = self.view.pod_name(ordinal);
        // A learner never served, so its restart blockers do not matter.
        let own = match last.suffrage {
            Suffrage::Learner => Ok(()),
            _ => is_idle(self, &self.view.member(ordinal))
                .and_then(|()| error_budget_allows(&self.view)),
        };
        let allowed = own.and_then(|()| may_remove(self, &pod, &last.id));
        if let Err(refused @ (Refusal::LeaderInPlace, _)) = &allowed
            && let Some(step) = self.transfer_leadership(ordinal, Reason::SCALING, refused)
        {
            return step;
        }
        let actions = self.remove(lead, ordinal, &last.id);
        let message = format!("removing {pod} from the group");
        Step::attempt(Reason::SCALING, allowed, message, actions)
    }
}
