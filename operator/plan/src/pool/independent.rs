//! How the operator repairs, upgrades and scales a StatefulSet without a Raft group: each pod serves alone, and at most one may
//! be down at a time.

use std::collections::BTreeMap;

use quorate_wire::{MemberRequest, MemberState};

use super::availability::{is_starting, unresponsive_members};
use super::canary::advance_canary;
use super::claims;
use super::data_risks::DataRisks;
use super::deleted_claims;
use super::first_revision;
use super::gate::{before_all, before_scaling};
use super::member_set::{Disruption, MemberSet, Outage};
use super::observed_members::{Member, ObservedMembers};
use super::predicates::{error_budget_allows, is_idle, may_create_pods};
use super::process_state::ProcessState;
use super::repair::{one_by_one, replace_if_stuck, restart, wipe};
use super::rollout;
use super::step::{Reason, ReasonMessage, RefusalMessage, Step, refuse};
use super::view::View;
use super::volumes;
use crate::plural::counted;
use crate::{Action, Refusal};

/// A pool of members without a group.
pub struct Independent<'a> {
    view: View<'a>,
    drain: Option<MemberRequest>,
    precondition: Result<(), RefusalMessage>,
    has_quorums: bool,
    risks: DataRisks,
}

impl<'a> Independent<'a> {
    /// `drain` is sent repeatedly to a leaving member until it reports no restart blockers. If the requests stop, the member
    /// stays, and must resume work by itself.
    pub fn new(view: View<'a>, drain: Option<MemberRequest>) -> Self {
        Self {
            view,
            drain,
            precondition: Ok(()),
            has_quorums: false,
            risks: DataRisks::default(),
        }
    }

    /// Sets a precondition, from outside this pool, for disrupting a serving member.
    #[must_use]
    pub fn with_precondition(self, precondition: Result<(), RefusalMessage>) -> Self {
        Self {
            precondition,
            ..self
        }
    }

    /// States whether the members replicate by quorums that tolerate the loss of one.
    #[must_use]
    pub fn with_quorums(self, has_quorums: bool) -> Self {
        Self {
            has_quorums,
            ..self
        }
    }

    /// Names the members that may hold the only copy of some data.
    #[must_use]
    pub(crate) fn with_risks(self, risks: DataRisks) -> Self {
        Self { risks, ..self }
    }

    pub fn observed_members(&self) -> &ObservedMembers<'a> {
        &self.view.observed_members
    }

    /// Sets the claims' owner references by the retention policy.
    pub fn update_claims(&self) -> Step {
        claims::update(&self.view, |_| BTreeMap::new())
    }

    /// See [`first_revision::replace`].
    pub fn replace_failed_first_revision(&self) -> Step {
        first_revision::replace(&self.view)
    }

    /// Replaces stuck pods, and damaged members without volumes. A volume holds the only copy of its data, so only the
    /// user may delete it.
    pub fn repair(&self) -> Step {
        one_by_one(self.view.members.values(), |member| {
            let pod = self.view.pod_name(member.ordinal);
            let allowed = || self.may_disrupt(member, Disruption::Wipe);
            match member.state() {
                Some(MemberState::Damaged) if self.view.pool.storage.is_none() => {
                    let message =
                        format!("{pod} is damaged: replacing its disk and deleting its data");
                    Step::attempt(Reason::REPAIRING, allowed(), message, wipe(member))
                }
                Some(MemberState::Removed) => {
                    let message =
                        format!("restarting {pod} as an empty member; its old data is quarantined");
                    let allowed = self.keeps_data(member, Disruption::Restart);
                    Step::attempt(Reason::REPAIRING, allowed, message, restart(member))
                }
                _ => replace_if_stuck(self, member),
            }
        })
    }

    /// Scales out all at once, and in one member at a time.
    pub fn scale(&self) -> Step {
        let view = &self.view;
        let (wanted, pool) = (view.wanted(), view.pool.name.name);
        let replicas = view.replicas().unwrap_or(wanted);
        if replicas < wanted {
            let allowed = may_create_pods(view, wanted);
            let step = Step::attempt(
                Reason::SCALING,
                allowed.clone(),
                format!("scaling out to {}", counted(wanted, "pod")),
                None,
            );
            return match allowed {
                Ok(()) => step.replicas(pool, wanted),
                Err(_) => step,
            };
        }
        let leaving = view
            .members
            .range(replicas..)
            .find(|(_, m)| m.pod.is_some());
        if let Some((ordinal, _)) = leaving {
            let message = format!("waiting for {} to terminate", view.pod_name(*ordinal));
            return Step::waits(Reason::SCALING, message);
        }
        if replicas == wanted {
            return Step::default();
        }
        let last = view.member(replicas - 1);
        let pod = view.pod_name(last.ordinal);
        let allowed =
            error_budget_allows(view).and_then(|()| self.may_disrupt(&last, Disruption::Leave));
        match allowed {
            Ok(()) => Step::attempt(Reason::SCALING, Ok(()), format!("removing {pod}"), None)
                .replicas(pool, replicas - 1),
            Err(refused) => self
                .prepare(&last, Disruption::Leave, &refused)
                .unwrap_or_else(|| Step::attempt(Reason::SCALING, Err(refused), "", None)),
        }
    }

    /// The phases of a resource with only this pool: repair, upgrade, scale. Volume expansion runs alongside all of them.
    pub(crate) fn phases(&self) -> Step {
        let progress = Step::first_busy(&[
            &|_| self.update_claims(),
            &|_| self.replace_failed_first_revision(),
            &|_| before_all(&[self], self.repair()),
            &|_| before_scaling(&[self], advance_canary(&[self])),
            &|_| before_scaling(&[self], rollout::roll(self)),
            &|_| self.scale(),
            &|_| claims::release(self),
            &|before| volumes::recreate_set(self, before),
        ]);
        progress.and(volumes::grow(&self.view))
    }

    fn serves(&self, member: &Member<'_>) -> bool {
        member.status.is_some_and(|status| status.ready)
    }

    /// Whether the member reports ready. Falls back to pod readiness if the operator cannot reach it.
    fn is_up(&self, member: &Member<'_>) -> bool {
        let reported_ready = member.status.map(|status| status.ready);
        reported_ready.unwrap_or(member.is_ready())
    }

    /// Whether the member has no work that its removal would interrupt. With a drain, an unreachable member counts as busy,
    /// unless its process cannot run.
    fn is_drained(&self, member: &Member<'a>) -> Result<(), RefusalMessage> {
        let view = &self.view;
        let why = match member.process() {
            _ if self.drain.is_none() || view.pool.ignores_blockers => {
                return is_idle(self, member);
            }
            ProcessState::Responding(_) | ProcessState::NotRunning => return is_idle(self, member),
            ProcessState::Silent { why, .. } => why,
            ProcessState::Deleted => "its pod was deleted",
        };
        let pod = view.pod_name(member.ordinal);
        let message = format!("cannot tell whether {pod} has work in progress: {why}");
        refuse(Refusal::MemberSilent, message)
    }

    /// The desired ordinals that exist and do not serve. Scale-out waits for an upgrade, so an upgrade must not wait for it.
    fn missing(&self) -> Vec<i32> {
        let wanted = self.view.wanted();
        let made = self.view.replicas().unwrap_or(wanted);
        (0..wanted.min(made))
            .filter(|ordinal| !self.serves(&self.view.member(*ordinal)))
            .collect()
    }
}

impl<'a> MemberSet<'a> for Independent<'a> {
    fn view(&self) -> &View<'a> {
        &self.view
    }

    fn min_replicas(&self) -> i32 {
        0
    }

    fn is_configured(&self, _: i32) -> bool {
        false
    }

    fn is_healthy(&self, member: &Member<'a>) -> bool {
        self.serves(member)
    }

    fn waits_to_join(&self, _: &Member<'a>) -> bool {
        false
    }

    fn is_active(&self, member: &Member<'a>) -> bool {
        self.serves(member)
    }

    fn keeps_data(
        &self,
        member: &Member<'a>,
        disruption: Disruption,
    ) -> Result<(), RefusalMessage> {
        if disruption == Disruption::Restart {
            // No member reports which of its data the others have.
            deleted_claims::may_restart(&self.view, member, || false)?;
        }
        self.risks.check(&self.view, member, disruption)
    }

    /// A member that is down waits for no other, or two of them would wait for each other forever. Its data is still protected.
    fn may_disrupt(
        &self,
        member: &Member<'a>,
        disruption: Disruption,
    ) -> Result<(), RefusalMessage> {
        self.keeps_data(member, disruption)?;
        let is_up = self.is_up(member);
        if is_up || matches!(disruption, Disruption::Wipe | Disruption::Leave) {
            self.precondition.clone()?;
        }
        if !is_up && disruption != Disruption::Leave {
            return Ok(());
        }
        let missing = self.missing();
        if let Some(other) = missing.iter().find(|other| **other != member.ordinal) {
            let message = format!(
                "{} is not serving, so no other member may be disrupted",
                self.view.pod_name(*other)
            );
            return refuse(Refusal::MembersMissing, message);
        }
        match disruption {
            Disruption::Leave => self.is_drained(member),
            Disruption::Restart | Disruption::Wipe => Ok(()),
        }
    }

    fn prepare(
        &self,
        member: &Member<'a>,
        disruption: Disruption,
        refused: &RefusalMessage,
    ) -> Option<Step> {
        let request = self.drain.clone()?;
        if disruption != Disruption::Leave || refused.0 != Refusal::RestartBlocked {
            return None;
        }
        let pod = self.view.pod_name(member.ordinal);
        let action = Action::admin_request(&pod, member, request)?;
        let message = format!("draining {pod} before its removal");
        let step = Step::attempt(Reason::SCALING, Ok(()), message, [action]);
        Some(Step::refused(refused.clone()).and(step))
    }

    fn restart_impact(&self, _: &Member<'a>) -> Option<String> {
        None
    }

    /// Such members report it themselves, as a restart blocker.
    fn sole_copy(&self, _: &Member<'a>) -> Option<&str> {
        None
    }

    fn is_in_quorum(&self, _: &Member<'a>) -> bool {
        self.has_quorums
    }

    fn may_orphan_pods(&self) -> Result<(), RefusalMessage> {
        match self.missing().first() {
            None => Ok(()),
            Some(missing) => {
                let pod = self.view.pod_name(*missing);
                let message = format!(
                    "recreating the StatefulSet needs all members serving, and {pod} is not"
                );
                refuse(Refusal::MembersMissing, message)
            }
        }
    }

    fn overrides_blocker(&self, _: &str) -> bool {
        false
    }

    fn can_assess_unreachable(&self, _: &Member<'a>) -> bool {
        self.drain.is_none()
    }

    fn outage(&self) -> Option<Outage> {
        let view = &self.view;
        if view.wanted() == 0 || view.members.values().any(|member| self.serves(member)) {
            return None;
        }
        let mut missing = self.missing().into_iter();
        let (reason, degraded_message) = if !view.has_been_ready() {
            (Reason::FORMING, None)
        } else if missing.all(|ordinal| is_starting(view, &view.member(ordinal))) {
            (Reason::WAITING, None)
        } else {
            let unresponsive = unresponsive_members(view).map(|(_, message)| message);
            let message = unresponsive.or_else(|| self.unhealthy_members());
            (Reason::MEMBER_UNAVAILABLE, message)
        };
        Some(Outage {
            reason,
            summary: "no member is serving".to_owned(),
            degraded_message,
        })
    }

    fn unhealthy_members(&self) -> Option<String> {
        let missing = self.missing().into_iter();
        let names: Vec<_> = missing.map(|ordinal| self.view.pod_name(ordinal)).collect();
        (!names.is_empty()).then(|| format!("not serving: {}", names.join(", ")))
    }

    fn incomplete(&self) -> Option<ReasonMessage> {
        let message = self.unhealthy_members()?;
        Some((Reason::MEMBER_UNAVAILABLE, message))
    }

    fn unhealthy_reason(&self, _: &Member<'a>) -> &'static str {
        "it does not become ready"
    }

    fn ready_message(&self) -> String {
        match self.view.wanted() {
            1 => "1 member is serving".to_owned(),
            members => format!("{members} members are serving"),
        }
    }

    fn needs_scaling(&self) -> bool {
        self.view.replicas() != Some(self.view.wanted())
    }
}
