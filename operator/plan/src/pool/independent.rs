//! Pools without a Raft group: each member serves alone, and at most one may be down at a time.

use std::collections::BTreeMap;

use quorate_wire::{MemberRequest, MemberState};

use super::census::{Census, Member};
use super::claims;
use super::crew::{Crew, Loss, Outage};
use super::gate::{before_all, before_scaling};
use super::pace::pace;
use super::predicates::{is_idle, may_populate, spares_clients};
use super::repair::{left_behind, one_by_one, restart, wipe};
use super::rollout;
use super::step::{Reason, Refusing, Step, Told, refuse};
use super::view::View;
use super::volumes;
use crate::planted::planted;
use crate::{Action, Refusal};

/// A pool of members without a group.
pub struct Independent<'a> {
    view: View<'a>,
    drain: Option<MemberRequest>,
    provided: Result<(), Refusing>,
}

impl<'a> Independent<'a> {
    /// `drain` is sent repeatedly to a leaving member until it reports no restart blockers. If the requests stop, the member
    /// stays, and must resume work by itself.
    pub fn new(view: View<'a>, drain: Option<MemberRequest>) -> Self {
        Self {
            view,
            drain,
            provided: Ok(()),
        }
    }

    /// Sets a precondition, from outside this pool, for disrupting a serving member.
    #[must_use]
    pub fn provided(self, provided: Result<(), Refusing>) -> Self {
        Self { provided, ..self }
    }

    /// The observed members.
    pub fn census(&self) -> &Census<'a> {
        &self.view.census
    }

    /// Sets the claims' owner references by the retention policy.
    pub fn mark(&self) -> Step {
        claims::update(&self.view, |_| BTreeMap::new())
    }

    /// Recreates all pods if the first revision never served and was superseded. Pods below the partition return at the
    /// StatefulSet's current revision, which must be one that works. The controller may take seconds to act, so this first
    /// waits for members that are only starting or briefly down.
    pub fn form(&self) -> Step {
        let view = &self.view;
        let served = view.old.is_some_and(|old| old.stable.is_some());
        let mut members = view.members.values();
        let given_up = view.is_between_revisions() && !view.publishes;
        let ran = |member: &Member<'_>| {
            self.is_up(member) || member.has_served() && !planted!(GivesUpWhoIsDown)
        };
        if served || !given_up || members.any(ran) {
            return Step::default();
        }
        let mut pods = view.members.values().filter(|member| member.pod.is_some());
        let is_late = |member: &Member<'_>| {
            let age = member.age(view.now);
            member.does_not_start()
                || age.is_some_and(|age| age > rollout::PATIENCE)
                || planted!(GivesUpWhoIsDown)
        };
        if view.lacks_pods() || !pods.all(is_late) {
            let words = "waiting to see whether the first revision runs";
            return Step::waits(Reason::FORMING, words);
        }
        let words = "recreating the pods, because their revision never ran and was superseded";
        Step::waits(Reason::FORMING, words)
            .replicas(view.pool.name.name, 0)
            .partition(view.pool.name.name, 0)
    }

    /// Replaces stranded pods, and damaged members without volumes. A volume holds the only copy of its data, so only the
    /// user may delete it.
    pub fn repair(&self) -> Step {
        one_by_one(self.view.members.values(), |member| {
            let pod = self.view.pod_name(member.ordinal);
            let allowed = || self.may_lose(member, Loss::Wipe);
            match member.state() {
                Some(MemberState::Damaged) if self.view.pool.storage.is_none() => {
                    let words =
                        format!("{pod} is damaged: replacing its disk and deleting its data");
                    Step::attempt(Reason::REPAIRING, allowed(), words, wipe(member))
                }
                Some(MemberState::Removed) => {
                    let words =
                        format!("restarting {pod} as an empty member; its old data is quarantined");
                    Step::attempt(Reason::REPAIRING, Ok(()), words, restart(member))
                }
                _ => left_behind(self, member),
            }
        })
    }

    /// Scales out all at once, and in one member at a time.
    pub fn scale(&self) -> Step {
        let view = &self.view;
        let (wanted, pool) = (view.wanted(), view.pool.name.name);
        let replicas = view.replicas().unwrap_or(wanted);
        if replicas < wanted {
            let allowed = may_populate(view, wanted);
            let step = Step::attempt(
                Reason::SCALING,
                allowed.clone(),
                format!("scaling out to {wanted} pods"),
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
            let words = format!("waiting for {} to terminate", view.pod_name(*ordinal));
            return Step::waits(Reason::SCALING, words);
        }
        if replicas == wanted {
            return Step::default();
        }
        let last = view.member(replicas - 1);
        let pod = view.pod_name(last.ordinal);
        let allowed = spares_clients(view).and_then(|()| self.may_lose(&last, Loss::Leave));
        match allowed {
            Ok(()) => Step::attempt(Reason::SCALING, Ok(()), format!("removing {pod}"), None)
                .replicas(pool, replicas - 1),
            Err(refused) => self
                .prepare(&last, Loss::Leave, &refused)
                .unwrap_or_else(|| Step::attempt(Reason::SCALING, Err(refused), "", None)),
        }
    }

    /// The phases of a resource with only this pool: repair, upgrade, scale. Volume expansion runs alongside all of them.
    pub(crate) fn phases(&self) -> Step {
        let progress = Step::first_busy(&[
            &|_| self.mark(),
            &|_| self.form(),
            &|_| before_all(&[self], self.repair()),
            &|_| before_scaling(&[self], pace(&[self])),
            &|_| before_scaling(&[self], rollout::roll(self)),
            &|_| self.scale(),
            &|_| claims::release(self),
            &|before| volumes::renew(self, before),
        ]);
        progress.and(volumes::grow(&self.view))
    }

    fn serves(&self, member: &Member<'_>) -> bool {
        member.status.is_some_and(|status| status.ready)
    }

    /// Whether the member reports ready. Falls back to pod readiness if the operator cannot reach it.
    fn is_up(&self, member: &Member<'_>) -> bool {
        let said = member.status.map(|status| status.ready);
        said.unwrap_or(member.is_ready())
    }

    /// Whether the member has no work that its removal would interrupt. With a drain, an unreachable member counts as busy,
    /// unless its process cannot run.
    fn has_nothing_left(&self, member: &Member<'a>) -> Result<(), Refusing> {
        let view = &self.view;
        let needs_no_answer = self.drain.is_none() || view.pool.heedless;
        if needs_no_answer || member.status.is_some() || member.cannot_run() {
            return is_idle(self, member);
        }
        let pod = view.pod_name(member.ordinal);
        let why = member.silence.unwrap_or("it has no pod");
        let words = format!("cannot tell whether {pod} has work in progress: {why}");
        refuse(Refusal::MemberSilent, words)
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

impl<'a> Crew<'a> for Independent<'a> {
    fn view(&self) -> &View<'a> {
        &self.view
    }

    fn floor(&self) -> i32 {
        0
    }

    fn stays(&self, _: i32) -> bool {
        false
    }

    fn is_healthy(&self, member: &Member<'a>) -> bool {
        self.serves(member)
    }

    fn waits_to_join(&self, _: &Member<'a>) -> bool {
        false
    }

    fn counts(&self, member: &Member<'a>) -> bool {
        self.serves(member)
    }

    /// A member that is down may always restart, or two of them would wait for each other forever. Its data is still protected.
    fn may_lose(&self, member: &Member<'a>, loss: Loss) -> Result<(), Refusing> {
        let is_up = self.is_up(member);
        if is_up || matches!(loss, Loss::Wipe | Loss::Leave) {
            self.provided.clone()?;
        }
        if !is_up && loss != Loss::Leave {
            return Ok(());
        }
        let missing = self.missing();
        if let Some(other) = missing.iter().find(|other| **other != member.ordinal) {
            let words = format!(
                "{} is not serving, so no other member may be disrupted",
                self.view.pod_name(*other)
            );
            return refuse(Refusal::MembersMissing, words);
        }
        match loss {
            Loss::Leave => self.has_nothing_left(member),
            Loss::Restart | Loss::Wipe => Ok(()),
        }
    }

    fn prepare(&self, member: &Member<'a>, loss: Loss, refused: &Refusing) -> Option<Step> {
        let request = self.drain.clone()?;
        if loss != Loss::Leave || refused.0 != Refusal::RestartBlocked {
            return None;
        }
        let pod = self.view.pod_name(member.ordinal);
        let ask = Action::ask(&pod, member, request)?;
        let words = format!("draining {pod} before its removal");
        let step = Step::attempt(Reason::SCALING, Ok(()), words, [ask]);
        Some(Step::refused(refused.clone()).and(step))
    }

    fn price(&self, _: &Member<'a>) -> Option<String> {
        None
    }

    fn may_be_without_set(&self) -> Result<(), Refusing> {
        match self.missing().first() {
            None => Ok(()),
            Some(missing) => {
                let pod = self.view.pod_name(*missing);
                let words = format!(
                    "recreating the StatefulSet needs all members serving, and {pod} is not"
                );
                refuse(Refusal::MembersMissing, words)
            }
        }
    }

    fn judges_itself(&self, _: &str) -> bool {
        false
    }

    fn vouches_for(&self, _: &Member<'a>) -> bool {
        self.drain.is_none()
    }

    fn outage(&self) -> Option<Outage> {
        let mut members = self.view.members.values();
        let nobody = !members.any(|member| self.serves(member));
        nobody.then(|| Outage {
            reason: Reason::FORMING,
            brief: "no member is serving yet".to_owned(),
            trouble: None,
        })
    }

    fn weakness(&self) -> Option<String> {
        let missing = self.missing().into_iter();
        let names: Vec<_> = missing.map(|ordinal| self.view.pod_name(ordinal)).collect();
        (!names.is_empty()).then(|| format!("not serving: {}", names.join(", ")))
    }

    fn incomplete(&self) -> Option<Told> {
        let words = self.weakness()?;
        Some((Reason::MEMBER_UNAVAILABLE, words))
    }

    fn lacks(&self, _: &Member<'a>) -> &'static str {
        "it does not become ready"
    }

    fn whole(&self) -> String {
        format!("{} members are serving", self.view.wanted())
    }

    fn is_to_scale(&self) -> bool {
        self.view.replicas() != Some(self.view.wanted())
    }
}
