//! What each write of a reconcile depends on. A write that fails or is skipped leaves a
//! [`Prerequisite`] missing, and only the later writes that need it are skipped.

use k8s_openapi::api::apps::v1::StatefulSet;
use quorate_api::Status;
use quorate_plan::{Action, Object, Observed, TEMPLATE_DIGEST};
use quorate_wire::{BACKUP_REQUEST, GroupRequest};

/// A result of the earlier writes of the same reconcile.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Prerequisite {
    /// No write has met a conflict, and failed calls have not taken long.
    FreshObservation,
    /// The generated tokens, an application's bindings, and the overlap that precedes authentication.
    Credentials,
    Certificates,
    /// The ServiceAccounts, ConfigMaps and NetworkPolicies.
    Configuration,
    Services,
    /// The StatefulSets, or an application's Deployment, have the decided template and size.
    Workloads,
    /// No StatefulSet restarts or removes a pod against the decision. `Workloads` implies it.
    RestartLimits,
    /// No write or drift check of a workload has failed, so it could be created again.
    AdmittedWorkloads,
    /// Every object and Secret is as specified.
    AllObjects,
    /// The decision orders its actions: a mark on a claim precedes the request that it records.
    EarlierActions,
}

use Prerequisite::*;

/// What a pod needs in order to start as specified.
const POD_INPUTS: &[Prerequisite] = &[
    FreshObservation,
    Credentials,
    Certificates,
    Configuration,
    Workloads,
];

/// A new template may rely on a Service's new ports, or on its no longer being public.
const NEW_TEMPLATE: &[Prerequisite] = &[
    FreshObservation,
    Credentials,
    Certificates,
    Configuration,
    Workloads,
    Services,
];

/// A repair works on the members as they run. It must only not coincide with a restart.
const REPAIR: &[Prerequisite] = &[FreshObservation, RestartLimits, EarlierActions];

/// A step towards the spec needs pods that can run it.
pub(crate) const SPEC_CHANGE: &[Prerequisite] = &[
    FreshObservation,
    Credentials,
    Certificates,
    Configuration,
    Workloads,
    EarlierActions,
];

/// Pods are orphaned only if their new StatefulSet can follow.
const RECREATION: &[Prerequisite] = &[
    FreshObservation,
    Credentials,
    Certificates,
    Configuration,
    AdmittedWorkloads,
    EarlierActions,
];

/// An object is deleted only once its replacement exists.
const REMOVAL: &[Prerequisite] = &[FreshObservation, AllObjects, EarlierActions];

/// What an object needs before it is applied.
pub(crate) fn of_object(
    object: &Object,
    observed: &Observed,
    status: &Status,
) -> &'static [Prerequisite] {
    match object {
        // Neither may announce or expose authentication that the members cannot provide.
        Object::ConfigMap(_) | Object::Service(_) => &[Credentials],
        Object::StatefulSet(set) => {
            of_stateful_set(set, observed.stateful_sets.get(object.name()), status)
        }
        Object::Unstructured(_) if is_workload(object) => POD_INPUTS,
        // Autoscalers and routes refer to the workload.
        Object::Unstructured(_) => &[Workloads],
        Object::ServiceAccount(_)
        | Object::NetworkPolicy(_)
        | Object::PodDisruptionBudget(_)
        | Object::PrometheusRule(_) => &[],
    }
}

fn of_stateful_set(
    wanted: &StatefulSet,
    live: Option<&StatefulSet>,
    status: &Status,
) -> &'static [Prerequisite] {
    let new = Shape::of(wanted);
    let Some(old) = live.map(Shape::of) else {
        // Recreating a StatefulSet is a repair.
        let has_served = status.stable.is_some();
        return if has_served { POD_INPUTS } else { NEW_TEMPLATE };
    };
    if new.template != old.template {
        let is_rollback = new
            .template
            .is_some_and(|it| status.internal.stable_templates.contains(it));
        // A rebuild changes the template while there are no pods.
        return if is_rollback || old.replicas == 0 {
            POD_INPUTS
        } else {
            NEW_TEMPLATE
        };
    }
    // Raising the partition only revokes the permission to restart.
    if new.replicas == old.replicas && new.partition >= old.partition {
        &[]
    } else {
        POD_INPUTS
    }
}

/// What is missing if an object was not applied. `is_unchanged` says that it was applied earlier,
/// and only the check for drift has failed.
pub(crate) fn provided_by(
    object: &Object,
    observed: &Observed,
    is_unchanged: bool,
) -> &'static [Prerequisite] {
    match object {
        Object::StatefulSet(wanted) => {
            let Some(live) = observed.stateful_sets.get(object.name()) else {
                return &[Workloads, RestartLimits];
            };
            let (new, old) = (Shape::of(wanted), Shape::of(live));
            if new == old {
                &[]
            } else if new.replicas == old.replicas && is_rolled_out(live) {
                &[Workloads]
            } else {
                &[Workloads, RestartLimits]
            }
        }
        _ if is_unchanged && live(object, observed).is_some() => &[],
        Object::ServiceAccount(_) | Object::ConfigMap(_) | Object::NetworkPolicy(_) => {
            &[Configuration]
        }
        Object::Service(_) => &[Services],
        Object::Unstructured(_) if is_workload(object) => &[Workloads, RestartLimits],
        Object::Unstructured(_) if object.kind() == "AnalysisTemplate" => &[Configuration],
        Object::Unstructured(_) | Object::PodDisruptionBudget(_) | Object::PrometheusRule(_) => &[],
    }
}

/// What an action needs before it is executed.
pub(crate) fn of_action(action: &Action, observed: &Observed) -> &'static [Prerequisite] {
    match action {
        Action::GrowClaim { .. } | Action::LabelClaim { .. } => &[FreshObservation],
        Action::MarkClaim { .. } | Action::DeleteClaim { .. } => REPAIR,
        Action::DeletePod { name, .. } if is_ready(name, observed) => SPEC_CHANGE,
        Action::DeletePod { .. } => REPAIR,
        Action::OwnPod { .. } | Action::OrphanSet { .. } => RECREATION,
        Action::DeleteObject { .. } => REMOVAL,
        // It has its own precondition, and an abort must not wait for other writes.
        Action::PatchRolloutStatus { .. } => &[],
        // The member itself waits until it has the destination.
        Action::AdminRequest { request, .. } if request.name == BACKUP_REQUEST => &[],
        Action::AdminRequest { request, .. } => {
            match GroupRequest::parse(&request.path, &request.body) {
                Some(
                    GroupRequest::AddLearner(_)
                    | GroupRequest::Promote { .. }
                    | GroupRequest::Remove { .. }
                    | GroupRequest::TransferLeader(_)
                    | GroupRequest::Quarantine(_),
                ) => REPAIR,
                // A kind's own requests carry the spec.
                Some(GroupRequest::Bootstrap(_) | GroupRequest::RaiseLevel(_)) | None => {
                    SPEC_CHANGE
                }
            }
        }
    }
}

/// The observed object of the same kind and name.
pub(crate) fn live(object: &Object, observed: &Observed) -> Option<Object> {
    if matches!(object, Object::StatefulSet(_)) {
        let set = observed.stateful_sets.get(object.name());
        return set.cloned().map(Object::StatefulSet);
    }
    let mut objects = observed.objects.iter();
    objects
        .find(|it| it.kind() == object.kind() && it.name() == object.name())
        .cloned()
}

pub(crate) fn is_workload(object: &Object) -> bool {
    matches!(object.kind(), "StatefulSet" | "Deployment" | "Rollout")
}

fn is_ready(pod: &str, observed: &Observed) -> bool {
    let status = observed.pods.get(pod).and_then(|it| it.status.as_ref());
    let conditions = status.and_then(|it| it.conditions.as_ref());
    let mut conditions = conditions.into_iter().flatten();
    conditions.any(|it| it.type_ == "Ready" && it.status == "True")
}

/// Whether every pod has the live template, so that no partition lets one restart.
fn is_rolled_out(set: &StatefulSet) -> bool {
    set.status.as_ref().is_some_and(|status| {
        status.observed_generation == set.metadata.generation
            && status.current_revision == status.update_revision
            && status.updated_replicas.unwrap_or(0) == status.replicas
    })
}

/// The fields of a StatefulSet that start and stop pods.
#[derive(PartialEq)]
struct Shape<'a> {
    /// The digest of the pod template.
    template: Option<&'a String>,
    replicas: i32,
    partition: i32,
}

impl<'a> Shape<'a> {
    fn of(set: &'a StatefulSet) -> Self {
        let annotations = set.metadata.annotations.as_ref();
        let spec = set.spec.as_ref();
        let rolling = spec.and_then(|it| it.update_strategy.as_ref()?.rolling_update.as_ref());
        Self {
            template: annotations.and_then(|it| it.get(TEMPLATE_DIGEST)),
            replicas: spec.and_then(|it| it.replicas).unwrap_or(1),
            partition: rolling.and_then(|it| it.partition).unwrap_or(0),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// A StatefulSet with three pods, of which `updated` have its template.
    fn set(template: &str, replicas: i32, partition: i32, updated: i32) -> Object {
        Object::of(json!({
            "apiVersion": "apps/v1", "kind": "StatefulSet",
            "metadata": { "name": "a", "annotations": { TEMPLATE_DIGEST: template } },
            "spec": {
                "replicas": replicas, "selector": {}, "template": {},
                "updateStrategy": { "rollingUpdate": { "partition": partition } },
            },
            "status": { "replicas": 3, "updatedReplicas": updated },
        }))
        .unwrap()
    }

    fn observed(live: Object) -> Observed {
        let Object::StatefulSet(live) = live else {
            unreachable!("it is a StatefulSet");
        };
        Observed {
            stateful_sets: [("a".to_owned(), live)].into(),
            ..Observed::default()
        }
    }

    #[test]
    fn only_a_new_template_waits_for_services() {
        let status = Status {
            internal: quorate_api::Revisions {
                stable_templates: vec!["stable".into()],
                ..Default::default()
            },
            ..Status::default()
        };
        let observed = observed(set("live", 3, 2, 1));
        let needs = |wanted| of_object(&wanted, &observed, &status);
        assert_eq!(needs(set("new", 3, 3, 0)), NEW_TEMPLATE);
        assert_eq!(needs(set("stable", 3, 3, 0)), POD_INPUTS);
        assert_eq!(needs(set("live", 4, 2, 0)), POD_INPUTS);
        assert_eq!(needs(set("live", 3, 1, 0)), POD_INPUTS);
        assert!(needs(set("live", 3, 3, 0)).is_empty());
    }

    #[test]
    fn an_unapplied_stateful_set_blocks_repairs_only_if_pods_may_stop() {
        let blocks =
            |live, wanted| provided_by(&wanted, &observed(live), false).contains(&RestartLimits);
        assert!(!blocks(set("live", 3, 0, 3), set("new", 3, 3, 0)));
        assert!(!blocks(set("live", 3, 2, 1), set("live", 3, 2, 0)));
        assert!(blocks(set("live", 3, 1, 1), set("live", 3, 2, 0)));
        assert!(blocks(set("live", 2, 0, 3), set("live", 3, 0, 0)));
    }
}
