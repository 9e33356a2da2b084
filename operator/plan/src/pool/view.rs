//! A pool as it was observed, in the terms of what is wanted.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::{StatefulSet, StatefulSetSpec, StatefulSetStatus};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use quorate_api::{ConditionType, Status, condition};
use quorate_wire::CertificateFault;

use super::build;
use super::census::{Census, Member, is_ready, requested};
use super::course::Course;
use super::spec::Pool;
use super::spread;
use super::step::Reason;
use crate::planted::planted;
use crate::{Argo, Budget, Env, Observed, PoolStage, TEMPLATE_DIGEST, Template, template_digest};

/// One pool and what was seen of it.
pub struct View<'a> {
    /// As it is specified.
    pub pool: &'a Pool,
    /// What its objects are built in.
    pub env: &'a Env,
    /// When it was observed.
    pub now: Timestamp,
    /// The status of before.
    pub old: Option<&'a Status>,
    /// Our own writes that the observation does not show yet.
    pub behind: &'a [String],
    /// Why a missing pod could not be made.
    pub denial: Option<&'a str>,
    /// What is wrong with the Secret that holds the certificates.
    pub secret: Option<&'a CertificateFault>,
    /// How it stands with what the resource promises.
    pub budget: Option<Budget>,
    /// What members show Prometheus, by the pod's name.
    pub shown: &'a BTreeMap<String, String>,
    /// Whether Argo Rollouts can judge a revision.
    pub argo: &'a Argo,
    /// The living StatefulSet.
    pub set: Option<&'a StatefulSet>,
    /// Who is there.
    pub census: Census<'a>,
    /// The living StatefulSet carries another template than the wanted one, which takes its place now.
    pub publishes: bool,
}

/// Whether a StatefulSet's controller has seen the latest spec: until then its status speaks of another one.
pub(crate) fn is_synced(set: &StatefulSet) -> bool {
    let status = set.status.as_ref();
    status.and_then(|status| status.observed_generation) == set.metadata.generation
}

impl<'a> Deref for View<'a> {
    type Target = Census<'a>;

    fn deref(&self) -> &Census<'a> {
        &self.census
    }
}

impl<'a> View<'a> {
    /// Looks at one pool; `old` is the status that its resource has.
    pub fn of(
        pool: &'a Pool,
        env: &'a Env,
        old: Option<&'a Status>,
        observed: &'a Observed,
        now: Timestamp,
    ) -> Self {
        let set = observed.stateful_sets.get(&pool.set);
        let uid = pool.basics.owner.uid();
        let mut view = View {
            pool,
            env,
            now,
            old,
            behind: &observed.behind,
            denial: observed.denials.get(&pool.set).map(String::as_str),
            secret: observed.secret.as_ref(),
            budget: observed.budget,
            shown: &observed.shown,
            argo: &observed.argo,
            set,
            census: Census::of(
                pool.set.clone(),
                uid,
                pool.owner.cluster_id(),
                observed,
                now,
            ),
            publishes: false,
        };
        view.publishes = set.is_some_and(|set| !carries(set, &view));
        view
    }

    /// How many members are wanted.
    pub fn wanted(&self) -> i32 {
        self.pool.members
    }

    /// How the members come to the newest revision, where anything is said of that. Where nobody ever served there is nothing
    /// to be spared, and nothing to go back to.
    pub(super) fn course(&self) -> Option<&'a Course> {
        let course = self.pool.course.as_ref();
        let course = course.filter(|course| course.spec.is_some() && !course.is_rejected)?;
        let ran = self.old.is_some_and(|old| old.stable.is_some());
        (ran || self.members.values().any(Member::is_ready)).then_some(course)
    }

    /// Whether what the spec asks for was taken back, and the members run what ran before.
    pub fn is_taken_back(&self) -> bool {
        let course = self.pool.course.as_ref();
        course.is_some_and(|course| course.is_rejected)
    }

    /// How long ago that was.
    pub fn taken_back_for(&self) -> Option<Duration> {
        let rollout = self.old.and_then(|old| old.rollout.as_ref());
        let progress = rollout.and_then(|rollout| rollout.progress.as_ref());
        let since = &progress.filter(|_| self.is_taken_back())?.since;
        Duration::try_from(self.now.duration_since(since.0)).ok()
    }

    /// The digest of the living StatefulSet's template.
    pub(super) fn template(&self) -> Option<&'a str> {
        digest(self.set?)
    }

    /// Whether the members are to run again what they ran before the stable revision.
    pub(super) fn returns(&self) -> bool {
        let mut earlier = self.old.into_iter().flat_map(|old| &old.earlier_templates);
        earlier.any(|earlier| Some(earlier.as_str()) == self.template())
    }

    fn spec(&self) -> Option<&'a StatefulSetSpec> {
        self.set.and_then(|set| set.spec.as_ref())
    }

    /// How many pods the living StatefulSet is to have.
    pub fn replicas(&self) -> Option<i32> {
        self.spec().map(|spec| spec.replicas.unwrap_or(1))
    }

    /// The living StatefulSet's partition.
    pub fn partition(&self) -> i32 {
        let strategy = self.spec().and_then(|spec| spec.update_strategy.as_ref());
        strategy
            .and_then(|strategy| strategy.rolling_update.as_ref()?.partition)
            .unwrap_or(0)
    }

    /// The size that the living StatefulSet's claim template asks for.
    pub fn template_size(&self) -> Option<&'a Quantity> {
        let templates = self.spec()?.volume_claim_templates.as_ref()?;
        requested(templates.first()?)
    }

    /// How many pods there are. A StatefulSet that was made anew around its pods has not counted them yet.
    pub fn pods(&self) -> i32 {
        self.count_pods(|_| true)
    }

    /// Whether pods are gone that the StatefulSet's controller still counted: it is about to make them anew.
    pub fn lacks_pods(&self) -> bool {
        let counted = self.set_status().map(|status| status.replicas);
        counted.is_some_and(|counted| self.pods() < counted)
    }

    /// Whether somebody took the StatefulSet away from its pods, which may go on serving.
    pub fn lacks_set(&self) -> bool {
        self.set.is_none() && self.pods() > 0
    }

    /// How many of the pods the Services lead to: a kubelet learns later than the operator that its member serves.
    pub fn ready_pods(&self) -> i32 {
        self.count_pods(is_ready)
    }

    /// The revision at which pods below the partition come back.
    pub fn current_revision(&self) -> Option<&'a str> {
        self.set_status()?.current_revision.as_deref()
    }

    /// The newest revision.
    pub fn update_revision(&self) -> Option<&'a str> {
        self.set_status()?.update_revision.as_deref()
    }

    fn set_status(&self) -> Option<&'a StatefulSetStatus> {
        self.set?.status.as_ref()
    }

    /// Whether its controller has seen the latest spec.
    pub fn set_is_synced(&self) -> bool {
        planted!(TrustsUnseenSpec) || self.set.is_none_or(is_synced)
    }

    /// How many pods there can be without one that comes into the hands of an earlier resource's claim.
    pub fn room(&self) -> i32 {
        let mut taken = self.members.values();
        taken
            .find(|member| member.foreign_claim.is_some())
            .map_or(i32::MAX, |member| member.ordinal)
    }

    /// Whether a member's pod is of the newest revision.
    pub fn is_at_update(&self, member: &Member<'_>) -> bool {
        member.revision().is_some() && member.revision() == self.update_revision()
    }

    /// Whether a member runs what was overtaken by a newer revision before the cluster was well with it.
    pub fn is_overtaken(&self, member: &Member<'_>) -> bool {
        let revision = member.revision();
        let stable = self.old.and_then(|old| old.stable.as_ref());
        let both = member.image().zip(stable);
        let is_known = revision == self.current_revision()
            && both.is_none_or(|(image, stable)| image == stable.image);
        revision.is_some() && !is_known && !self.is_at_update(member)
    }

    /// Whether the pods are to be of two revisions.
    pub fn is_between_revisions(&self) -> bool {
        self.current_revision() != self.update_revision()
    }

    /// Whether the members run what the resource was well with last, and nothing else is on its way to them.
    pub fn is_settled(&self) -> bool {
        let stays = self.old.is_some_and(|old| {
            let is_over = old.rollout.is_none() || self.is_taken_back();
            is_over && old.stable.as_ref() == Some(&self.pool.release)
        });
        stays && !self.publishes && !self.is_between_revisions()
    }

    /// Whether the last status says that something is wrong, for one of these reasons.
    pub fn was_told(&self, reasons: &[Reason]) -> bool {
        let degraded = self
            .old
            .and_then(|old| condition(&old.conditions, ConditionType::Degraded));
        degraded.is_some_and(|told| {
            told.status == "True" && reasons.iter().any(|reason| told.reason == reason.0)
        })
    }

    /// Leaves everything as it is, but for what has drifted: pods that are counted on (there are `floor`) come back, and a
    /// template that is not the wanted one is replaced, fenced off in the same write (two writes would be a race that rolls
    /// pods).
    pub fn base(&self, floor: i32) -> PoolStage {
        let replicas = self
            .replicas()
            .unwrap_or_else(|| self.wanted())
            .min(self.room())
            .max(floor);
        let partition = match self.set {
            // Around pods that are there, of whatever revision: they are fenced off as from a new template.
            None if (self.lacks_set() || floor > 0) && !planted!(NoFence) => replicas,
            None => 0,
            Some(_) if !self.publishes || planted!(NoFence) => self.partition(),
            Some(_) => replicas,
        };
        let stable = self.old.and_then(|old| old.stable.clone());
        PoolStage {
            replicas,
            partition,
            // The first revision of a StatefulSet is the stable one, at which pods come back.
            template: stable
                .filter(|_| self.lacks_set())
                .map_or(Template::Target, Template::Stable),
            claim_size: self.template_size().map(|size| size.0.clone()),
            defers_anti_affinity: spread::defers_anti_affinity(self),
        }
    }
}

/// Whether the living StatefulSet was applied with the template that is wanted.
fn carries(set: &StatefulSet, view: &View<'_>) -> bool {
    let stage = PoolStage {
        defers_anti_affinity: spread::defers_anti_affinity(view),
        ..view.pool.specified()
    };
    let wanted = build::stateful_set(view.pool, &stage, view.env);
    digest(set).is_some_and(|digest| digest == template_digest(&wanted))
}

fn digest(set: &StatefulSet) -> Option<&str> {
    let annotations = set.metadata.annotations.as_ref()?;
    annotations.get(TEMPLATE_DIGEST).map(String::as_str)
}
