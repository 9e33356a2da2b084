//! Rebuilds a Raft group in place, on the user's explicit request. No running member restarts and no
//! volume is deleted, because members may hold other data, on their volumes or only in memory.
//!
//! 1. `Stopping`: a sole member whose log is damaged restarts, and cuts the log at the damage.
//! 2. `Starting`: the voters that still have their data make themselves the only ones.
//! 3. The empty members join as usual.
//!
//! The cluster ID stays, so nothing would stop a majority of old voters from electing a second
//! leader. Every voter must therefore respond, and show that it has lost its data or takes part.

use kube::core::ObjectMeta;
use quorate_api::{Rebuild, RebuildPhase};
use quorate_wire::{CutLog, FollowedMetadata, ForceQuorum, MemberRequest, MemberState};
use serde::Deserialize as _;

use super::predicates::is_alone;
use super::rebuild::{has_damaged_log, is_running};
use super::{Group, marks};
use crate::planted::planted;
use crate::pool::repair::restart;
use crate::pool::{Member, Reason, Step, data_reset, may_reconcile};
use crate::{Action, KindStatus};

/// With more, the elected one might lack an entry that another has applied.
const MAX_SURVIVORS: usize = 2;

impl<'a> Group<'a> {
    /// The step of a rebuild, which accompanies the other phases. Without a leader, they change little.
    pub(crate) fn rebuild_in_place(&self, meta: &ObjectMeta, status: &mut impl KindStatus) -> Step {
        if may_reconcile(&self.view).is_err() || meta.deletion_timestamp.is_some() {
            return Step::default();
        }
        let record = &mut status.common().rebuild;
        let is_active =
            |it: &Rebuild| matches!(it.phase, RebuildPhase::Stopping | RebuildPhase::Starting);
        if let Some(step) = self.accept_rebuild(meta, record, |it| self.check_in_place(it)) {
            let cause = record.as_ref().map(|it| it.message.clone());
            let lost = self.voter_pods().filter(|it| !is_running(it));
            let lost = lost.map(|it| self.view.pod_name(it.ordinal)).collect();
            data_reset::record_rebuild(status, lost, cause, self.view.now);
            return step;
        }
        let active = record.as_mut().filter(|it| is_active(it));
        active.map_or_else(Step::default, |rebuild| self.advance(rebuild))
    }

    fn advance(&self, rebuild: &mut Rebuild) -> Step {
        if self.leader_view.is_some() {
            rebuild.phase = RebuildPhase::Completed;
            return Step::default();
        }
        let survivor = self.survivor(&rebuild.request).unwrap_or_default();
        let pod = self.view.pod_name(survivor.ordinal);
        let waits = |message: String| Step::waits(Reason::REBUILDING, message);
        // The consent is for one disk, and must not outlast it.
        let Some(id) = survivor.id() else {
            return waits(format!("waiting for {pod} to respond"));
        };
        let is_cut = rebuild.phase == RebuildPhase::Stopping
            && has_damaged_log(&survivor)
            && is_alone(self, &survivor);
        if Some(id) != rebuild.incarnation.as_deref() || !is_cut && !is_running(&survivor) {
            let reason = survivor.status.and_then(|it| it.reason.as_deref());
            rebuild.phase = RebuildPhase::Refused;
            rebuild.message = format!(
                "{pod} no longer has usable data: {}",
                reason.unwrap_or("it has another disk")
            );
            return Step::default();
        }
        if is_cut {
            let body = CutLog {
                incarnation: id.to_owned(),
            };
            let request = MemberRequest::new("CutLog", "cut-log", &body);
            let cut = Action::admin_request(&pod, &survivor, request);
            return waits(format!("restarting {pod} to cut its log")).and(Step::with_actions(
                cut.into_iter().chain(restart(&survivor)),
            ));
        }
        rebuild.phase = RebuildPhase::Starting;
        let survivors = match self.surviving_voters() {
            Ok(survivors) => survivors,
            Err(why) => return waits(why),
        };
        let ids = survivors.iter().filter_map(Member::id);
        let body = ForceQuorum {
            survivors: ids.map(str::to_owned).collect(),
        };
        let requests = survivors.iter().filter_map(|member| {
            let request = MemberRequest::new("ForceQuorum", "force-quorum", &body);
            Action::admin_request(&self.view.pod_name(member.ordinal), member, request)
        });
        waits(format!(
            "waiting for {} to form a quorum",
            self.names(&survivors)
        ))
        .and(Step::with_actions(requests))
    }

    /// The possible loss, or why the request is refused.
    fn check_in_place(&self, survivor: &Member<'_>) -> Result<String, String> {
        self.check_quorum_lost(survivor)?;
        let pod = self.view.pod_name(survivor.ordinal);
        if has_damaged_log(survivor) {
            // The metadata before the damage may be of any age, and disown the others' data.
            if !is_alone(self, survivor) {
                return Err(format!(
                    "{pod} is damaged, and only a sole member's log can be cut"
                ));
            }
            return Ok(format!(
                "the rebuild cuts the log of {pod} at its damage, and loses the writes after it"
            ));
        }
        let loss = self.spec.rebuild_loss?;
        let survivors = self.surviving_voters()?;
        self.check_other_data(&survivors)?;
        let names = self.names(&survivors);
        Ok(format!("the rebuild from {names} loses {loss}"))
    }

    /// The members that vote, or are meant to.
    fn voter_pods(&self) -> impl Iterator<Item = Member<'a>> + '_ {
        let known = self.view.members.range(self.voters()..).map(|(_, it)| *it);
        (0..self.voters())
            .map(|ordinal| self.view.member(ordinal))
            .chain(known.filter(|it| marks::is_counted(it) || it.group(self.spec.number).is_some()))
    }

    /// The voters that have their data, once all others have shown that they do not.
    fn surviving_voters(&self) -> Result<Vec<Member<'a>>, String> {
        let mut silent: Vec<_> = self.voter_pods().filter(|it| it.status.is_none()).collect();
        if planted!(RebuildsWithoutSilentVoter) {
            silent.clear();
        }
        if !silent.is_empty() {
            return Err(format!(
                "there is no response from {}, which may still have data: bring it back, or delete its claim and its pod \
                 if it is gone for good",
                self.names(&silent)
            ));
        }
        let is_in_group = |it: &Member<'_>| it.state() == Some(MemberState::Running);
        let survivors: Vec<_> = self.voter_pods().filter(is_in_group).collect();
        if survivors.len() > MAX_SURVIVORS {
            let names = self.names(&survivors);
            return Err(format!(
                "{names} have data, and a rebuild keeps at most two voters: delete the claims and the pods of the others"
            ));
        }
        for survivor in &survivors {
            let group = survivor.group(self.spec.number);
            let configured = || group.into_iter().flat_map(|it| &it.configuration.members);
            let is_known = |other: &&Member<'_>| configured().any(|it| other.id() == Some(&it.id));
            // Its identity would be removed, and can never be added again.
            let is_empty = |it: &Member<'_>| it.state() == Some(MemberState::Empty);
            if let Some(learner) = self.voter_pods().find(|it| is_empty(it) && is_known(&it)) {
                let pod = self.view.pod_name(learner.ordinal);
                return Err(format!(
                    "{pod} was joining, and has no data yet: delete its claim and its pod"
                ));
            }
            if let Some(unknown) = survivors.iter().find(|it| !is_known(it)) {
                return Err(format!(
                    "{} does not know {} as a member: delete the claim and the pod of the one that has older data",
                    self.view.pod_name(survivor.ordinal),
                    self.view.pod_name(unknown.ordinal)
                ));
            }
        }
        Ok(survivors)
    }

    /// Refuses if a member outside the group may hold data that the survivors' metadata does not
    /// assign to it. It would discard that data.
    fn check_other_data(&self, survivors: &[Member<'_>]) -> Result<(), String> {
        let versions = survivors.iter().filter_map(followed_metadata);
        let newest = versions.map(|it| it.version).max();
        let has_other_data = newest.is_some() || self.spec.other_data.is_some();
        if !has_other_data || self.view.pool.ignores_blockers {
            return Ok(());
        }
        let is_covered = |version| (1..=newest.unwrap_or(0)).contains(&version);
        let is_safe = |member: &Member<'_>| match followed_metadata(member) {
            // The election picks the survivor with the newest metadata.
            _ if survivors.iter().any(|it| it.ordinal == member.ordinal) => true,
            // A voter whose Raft log is damaged may still have its other data.
            Some(followed) => !followed.has_data || is_covered(followed.version),
            None => self.voter_pods().any(|it| it.ordinal == member.ordinal),
        };
        let members = self.view.members.values().filter(|it| it.pod.is_some());
        let at_risk: Vec<_> = members.filter(|it| !is_safe(it)).copied().collect();
        if at_risk.is_empty() {
            return Ok(());
        }
        Err(format!(
            "{} may follow newer metadata than {}, and would discard the data that it has received since. Copy its volume, \
             then accept that with the annotation quorate.dev/ignore-restart-blockers: \"true\"",
            self.names(&at_risk),
            self.names(survivors)
        ))
    }

    fn names(&self, members: &[Member<'_>]) -> String {
        let names = members.iter().map(|it| self.view.pod_name(it.ordinal));
        Vec::from_iter(names).join(", ")
    }
}

fn followed_metadata(member: &Member<'_>) -> Option<FollowedMetadata> {
    let kind_status = member.status?.kind_status.as_ref()?;
    FollowedMetadata::deserialize(kind_status.get(FollowedMetadata::KEY)?).ok()
}

#[cfg(test)]
mod tests;
