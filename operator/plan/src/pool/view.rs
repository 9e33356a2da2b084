//! [`View`]: the desired and the observed state of one pool (one StatefulSet of a resource), from which the operator decides.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::{StatefulSet, StatefulSetSpec, StatefulSetStatus};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, PodSpec};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use quorate_api::{
    ConditionType, InheritedMetadata, Spread, Status, UNOBSERVED_GENERATION, condition,
};
use quorate_wire::CertificateProblem;

use super::observed_members::{Member, ObservedMembers, is_ready, requested};
use super::rollout_plan::RolloutPlan;
use super::spec::Pool;
use super::step::Reason;
use super::{VOLUME, build};
use crate::common::pods::has_anti_affinity;
use crate::common::{advice, inherited};
use crate::planted::planted;
use crate::{
    Argo, Env, ErrorBudget, Nodes, Observed, Platform, PoolStage, TEMPLATE_DIGEST, Template,
    template_digest,
};

/// The desired and the observed state of one pool (a StatefulSet of members).
#[derive(Clone)]
pub struct View<'a> {
    /// The pool as specified.
    pub pool: &'a Pool,
    /// The build environment.
    pub env: &'a Env,
    /// When it was observed.
    pub now: Timestamp,
    /// The status that the operator last wrote.
    pub old_status: Option<&'a Status>,
    /// The operator's writes that the observation does not reflect yet.
    pub unobserved_writes: &'a [String],
    /// Why a missing pod could not be created.
    pub denial: Option<&'a str>,
    /// What is wrong with the Secret that holds the certificates.
    pub certificate_problem: Option<&'a CertificateProblem>,
    /// The error budget.
    pub budget: Option<ErrorBudget>,
    /// Each member's Prometheus metrics text, by pod name.
    pub metrics: &'a BTreeMap<String, String>,
    /// Whether Argo Rollouts is available.
    pub argo: &'a Argo,
    pub nodes: &'a Nodes,
    /// The live StatefulSet.
    pub set: Option<&'a StatefulSet>,
    pub observed_members: ObservedMembers<'a>,
    /// The live StatefulSet's template differs from the desired one, which this reconcile applies.
    pub has_new_template: bool,
    /// The members of earlier pools that count towards a canary step. With 0, each pool has canaries of its own.
    pub earlier_members: i32,
}

/// Whether the StatefulSet controller has observed the latest generation. Until then its status is stale.
pub(crate) fn is_synced(set: &StatefulSet) -> bool {
    let status = set.status.as_ref();
    status.and_then(|status| status.observed_generation) == set.metadata.generation
}

impl<'a> Deref for View<'a> {
    type Target = ObservedMembers<'a>;

    fn deref(&self) -> &ObservedMembers<'a> {
        &self.observed_members
    }
}

impl<'a> View<'a> {
    /// Builds the view of one pool. `old` is the resource's stored status.
    pub fn of(
        pool: &'a Pool,
        env: &'a Env,
        old: Option<&'a Status>,
        observed: &'a Observed,
        now: Timestamp,
    ) -> Self {
        let set = observed.stateful_sets.get(&pool.set);
        let uid = pool.common.owner.label_uid();
        let mut view = View {
            pool,
            env,
            now,
            // A resource that was restored without its status has the CRD's default, but is not new.
            old_status: old.filter(|old| old.observed_generation != Some(UNOBSERVED_GENERATION)),
            unobserved_writes: &observed.unobserved_writes,
            denial: observed.denials.get(&pool.set).map(String::as_str),
            // An issued Secret is created together with the first pods, or after a change begins.
            certificate_problem: observed.certificate_problem.as_ref().filter(|_| {
                !pool.tls_state.awaits_issuer()
                    && (!observed.stateful_sets.is_empty()
                        || pool
                            .tls
                            .as_ref()
                            .is_none_or(|tls| tls.secret_name.is_some()))
            }),
            budget: observed.budget,
            metrics: &observed.metrics,
            argo: &observed.argo,
            nodes: &observed.nodes,
            set,
            observed_members: ObservedMembers::of(
                pool.set.clone(),
                uid,
                pool.owner.cluster_id(),
                observed,
                now,
            ),
            has_new_template: false,
            earlier_members: 0,
        };
        view.has_new_template =
            !pool.is_held && set.is_some_and(|set| !has_desired_template(set, &view));
        view
    }

    /// The message with its `quorate` commands adapted to this host and namespace.
    pub(crate) fn advice(&self, message: &str) -> String {
        advice::for_host(message, self.env.platform, self.pool.owner.namespace())
    }

    /// How many members are wanted.
    pub fn wanted(&self) -> i32 {
        self.pool.members
    }

    /// The active rollout plan. `None` if no member has ever served: there are no clients to protect and no rollback target.
    pub(super) fn rollout_plan(&self) -> Option<&'a RolloutPlan> {
        let plan = self.pool.rollout_plan.as_ref();
        let plan = plan.filter(|plan| !plan.is_rolled_back)?;
        let ran = self.old_status.is_some_and(|old| old.stable.is_some());
        (ran || self.members.values().any(Member::is_ready)).then_some(plan)
    }

    /// Whether the resource has ever been Ready.
    pub fn has_been_ready(&self) -> bool {
        self.old_status.is_some_and(|old| old.stable.is_some())
    }

    /// Whether the specified revision was rolled back.
    pub fn is_rolled_back(&self) -> bool {
        let plan = self.pool.rollout_plan.as_ref();
        plan.is_some_and(|plan| plan.is_rolled_back)
    }

    pub fn time_since_rollback(&self) -> Option<Duration> {
        let rollout = self.old_status.and_then(|old| old.rollout.as_ref());
        let progress = rollout.and_then(|rollout| rollout.progress.as_ref());
        let since = &progress.filter(|_| self.is_rolled_back())?.since;
        Duration::try_from(self.now.duration_since(since.0)).ok()
    }

    /// The digest of the live StatefulSet's template.
    pub(super) fn template(&self) -> Option<&'a str> {
        digest(self.set?)
    }

    /// Whether the template reverts to the revision before the stable one.
    pub(super) fn is_reverting(&self) -> bool {
        let mut earlier = self
            .old_status
            .into_iter()
            .flat_map(|old| &old.internal.earlier_templates);
        earlier.any(|earlier| Some(earlier.as_str()) == self.template())
    }

    fn spec(&self) -> Option<&'a StatefulSetSpec> {
        self.set.and_then(|set| set.spec.as_ref())
    }

    /// The live StatefulSet's replica count.
    pub fn replicas(&self) -> Option<i32> {
        self.spec().map(|spec| spec.replicas.unwrap_or(1))
    }

    /// The live StatefulSet's partition.
    pub fn partition(&self) -> i32 {
        let strategy = self.spec().and_then(|spec| spec.update_strategy.as_ref());
        strategy
            .and_then(|strategy| strategy.rolling_update.as_ref()?.partition)
            .unwrap_or(0)
    }

    /// The size in the live StatefulSet's claim template.
    pub fn template_size(&self) -> Option<&'a Quantity> {
        requested(self.claim_template()?)
    }

    /// The inherited labels and annotations in the live StatefulSet's claim template.
    pub(crate) fn template_metadata(&self) -> Option<InheritedMetadata> {
        Some(inherited::of(&self.claim_template()?.metadata))
    }

    /// Whether the pool needs a volume that its StatefulSet, or without it a pod, lacks. It reads
    /// only immutable fields, so that an outside edit of the pod template cannot change the result.
    pub(crate) fn lacks_volume(&self) -> bool {
        let has_volume = |pod: &PodSpec| {
            let containers = pod.containers.iter();
            let mut mounts = containers.flat_map(|it| it.volume_mounts.iter().flatten());
            mounts.any(|it| it.name == VOLUME)
        };
        self.pool.storage.is_some()
            && match self.set {
                Some(_) => self.claim_template().is_none(),
                None => !self.pod_specs().all(has_volume),
            }
    }

    pub(crate) fn pod_specs(&self) -> impl Iterator<Item = &'a PodSpec> {
        self.members.values().filter_map(|it| it.pod?.spec.as_ref())
    }

    fn claim_template(&self) -> Option<&'a PersistentVolumeClaim> {
        self.spec()?.volume_claim_templates.as_ref()?.first()
    }

    /// The number of observed pods. The status of a recreated StatefulSet does not count them yet.
    pub fn pods(&self) -> i32 {
        self.count_pods(|_| true)
    }

    /// Whether the StatefulSet's status counts pods that are gone. Its controller is about to recreate them.
    pub fn lacks_pods(&self) -> bool {
        let counted = self.set_status().map(|status| status.replicas);
        counted.is_some_and(|counted| self.pods() < counted)
    }

    /// Whether the StatefulSet was deleted and left its pods, which may still serve.
    pub fn lacks_set(&self) -> bool {
        self.set.is_none() && self.pods() > 0
    }

    /// The number of Ready pods, which the Services route to. It lags behind the members' own status.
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
        if planted!(IgnoresObservedGeneration) {
            return true;
        }
        self.set.is_none_or(is_synced)
    }

    /// The highest replica count at which no pod mounts the claim of an earlier resource.
    pub fn max_replicas(&self) -> i32 {
        let mut taken = self.members.values();
        taken
            .find(|member| member.leftover_claim.is_some())
            .map_or(i32::MAX, |member| member.ordinal)
    }

    /// Whether a member's pod is of the newest revision.
    pub fn is_updated(&self, member: &Member<'_>) -> bool {
        member.revision().is_some() && member.revision() == self.update_revision()
    }

    /// Whether a member runs a revision that was superseded before it became stable.
    pub fn is_superseded(&self, member: &Member<'_>) -> bool {
        let revision = member.revision();
        let stable = self.old_status.and_then(|old| old.stable.as_ref());
        let both = member.image().zip(stable);
        let is_known = revision == self.current_revision()
            && both.is_none_or(|(image, stable)| image == stable.image);
        revision.is_some() && !is_known && !self.is_updated(member)
    }

    /// Whether the current and the update revision differ.
    pub fn is_between_revisions(&self) -> bool {
        self.current_revision() != self.update_revision()
    }

    /// Whether the members run the stable revision and no rollout is pending.
    pub fn is_settled(&self) -> bool {
        let stays = self.old_status.is_some_and(|old| {
            let is_over = old.rollout.is_none() || self.is_rolled_back();
            is_over && old.stable.as_ref() == Some(&self.pool.release)
        });
        stays && !self.has_new_template && !self.is_between_revisions()
    }

    /// Whether the stored status is `Degraded` for one of these reasons.
    pub fn was_degraded_by(&self, reasons: &[Reason]) -> bool {
        let degraded = self
            .old_status
            .and_then(|old| condition(&old.conditions, ConditionType::Degraded));
        degraded.is_some_and(|condition| {
            condition.status == "True"
                && reasons
                    .iter()
                    .any(|reason| condition.reason == reason.name())
        })
    }

    /// The stage that only corrects drift. It keeps at least `min_replicas` pods and applies the desired template. A new template
    /// raises the partition in the same write, because pods could roll between two writes.
    pub fn base_stage(&self, min_replicas: i32) -> PoolStage {
        // A recreated StatefulSet adopts all pods. It would delete surplus ones without a drain.
        let adopted = || {
            if planted!(RecreatesWithoutDraining) {
                return 0;
            }
            let mut members = self.members.values();
            let last = members.rfind(|member| member.pod.is_some() && !member.is_terminating());
            last.map_or(0, |member| member.ordinal + 1)
        };
        let replicas = self
            .replicas()
            .unwrap_or_else(|| self.wanted().max(adopted()))
            .min(self.max_replicas())
            .max(min_replicas);
        let partition = match self.set {
            None if planted!(NoFence) => 0,
            Some(_) if planted!(NoFence) => self.partition(),
            // Existing pods may be at any revision, so fence them as for a new template.
            None if self.lacks_set() || min_replicas > 0 => replicas,
            None => 0,
            Some(_) if !self.has_new_template => self.partition(),
            Some(_) => replicas,
        };
        let stable = self.old_status.and_then(|old| old.stable.clone());
        PoolStage {
            replicas,
            partition,
            // The first revision of a StatefulSet is the stable one, at which pods come back.
            template: stable
                .filter(|_| self.lacks_set())
                .map_or(Template::Target, Template::Stable),
            claim_size: self.template_size().map(|size| size.0.clone()),
            claim_metadata: self.template_metadata(),
            defers_anti_affinity: self.defers_anti_affinity(),
        }
    }
}

impl<'a> View<'a> {
    /// Whether the template must still go without the required anti-affinity. Once the StatefulSet or a pod has it, it stays.
    fn defers_anti_affinity(&self) -> bool {
        if !self.requires_spread() || self.set.is_none() && self.pods() == 0 {
            return false;
        }
        let selector = self.pool.selector();
        let template = self.set.and_then(|set| set.spec.as_ref());
        let template = template.and_then(|set| set.template.spec.as_ref());
        let pods = self.members.values();
        let pods = pods.filter_map(|member| member.pod?.spec.as_ref());
        let mut specs = pods.chain(template);
        if specs.any(|spec| has_anti_affinity(spec, &selector)) {
            return false;
        }
        // A StatefulSet that is recreated around its pods must get their template, and a rollout must keep its revision.
        let replicas = self.replicas().filter(|_| !self.is_between_revisions());
        let replicas = replicas.and_then(|replicas| usize::try_from(replicas).ok());
        let nodes = self.pods_by_node();
        let are_apart = nodes.values().all(|pods| pods.len() == 1);
        !(are_apart && replicas.is_some_and(|replicas| nodes.len() >= replicas))
    }

    pub(super) fn requires_spread(&self) -> bool {
        self.pool.pods.spread == Spread::Required && self.env.platform != Platform::Local
    }

    /// The names of the scheduled pods that are not terminating.
    pub(super) fn pods_by_node(&self) -> BTreeMap<&'a str, Vec<String>> {
        let mut nodes = BTreeMap::<_, Vec<_>>::new();
        for member in self.members.values() {
            let node = member.pod.and_then(|pod| pod.spec.as_ref());
            let node = node.and_then(|spec| spec.node_name.as_deref());
            if let Some(node) = node.filter(|_| !member.is_terminating()) {
                let pod = self.pod_name(member.ordinal);
                nodes.entry(node).or_default().push(pod);
            }
        }
        nodes
    }
}

/// Whether the live StatefulSet was applied with the desired template.
fn has_desired_template(set: &StatefulSet, view: &View<'_>) -> bool {
    let stage = PoolStage {
        defers_anti_affinity: view.defers_anti_affinity(),
        ..view.pool.specified()
    };
    let wanted = build::stateful_set(view.pool, &stage, view.env);
    digest(set).is_some_and(|digest| digest == template_digest(&wanted))
}

fn digest(set: &StatefulSet) -> Option<&str> {
    let annotations = set.metadata.annotations.as_ref()?;
    annotations.get(TEMPLATE_DIGEST).map(String::as_str)
}
