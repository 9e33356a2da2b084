//! Translates a Pod's requests and constraints for the scheduler. The backend binds no Pod that has
//! a hard constraint without a translation.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1::{
    self as k8s, Container, NodeSelectorTerm, Pod, PodAffinityTerm, PodSpec, ResourceRequirements,
    Volume,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::ResourceExt;
use kube::core::{Selector, SelectorExt};
use quorate_job_queue_core::resources::Resources;
use quorate_job_queue_core::scheduler::{Backend, Expression, Requirements, Toleration};
use quorate_job_queue_core::spec::POD_COUNT;
use quorate_wire::job_queue::{Amounts, GPU, MAX_AMOUNT};

use crate::names::ANTI_AFFINITY_LABEL;
use crate::pod_status::{condition, container_statuses, has_our_scheduler, is_terminal, node_name};

/// The extended resource that `gpu` stands for.
pub(crate) const NVIDIA_GPU: &str = "nvidia.com/gpu";

pub(crate) fn resources(quantities: Option<&BTreeMap<String, Quantity>>) -> Resources {
    let mut resources = Resources::default();
    for (name, quantity) in quantities.into_iter().flatten() {
        let name = if name == NVIDIA_GPU { GPU } else { name };
        // The API server has checked the syntax, so only the size can be wrong.
        resources.set(
            name,
            Amounts::parse([(name, quantity.0.as_str())])
                .map_or(MAX_AMOUNT, |amounts| amounts.get(name)),
        );
    }
    resources
}

fn requested(block: &Option<ResourceRequirements>) -> Resources {
    resources(block.as_ref().and_then(|block| block.requests.as_ref()))
}

/// During an in-place resize the larger size counts, unless the kubelet has found the new one
/// infeasible (KEP-1287).
fn container_requests(pod: &Pod, container: &Container) -> Resources {
    let mut requests = requested(&container.resources);
    let status = container_statuses(pod).find(|it| it.name == container.name);
    if let Some(status) = status.filter(|it| it.resources.is_some()) {
        let pending = condition(pod, "PodResizePending", "True");
        if pending.is_some_and(|it| it.reason.as_deref() == Some("Infeasible")) {
            requests = Resources::default();
        }
        requests.merge(&requested(&status.resources), u64::max);
        requests.merge(&resources(status.allocated_resources.as_ref()), u64::max);
    }
    requests
}

/// What the kubelet reserves for a Pod: its containers and sidecars, or an init container if that
/// needs more, plus the overhead.
pub(crate) fn requests(pod: &Pod) -> Resources {
    let Some(spec) = &pod.spec else {
        return Resources::default();
    };
    let (mut running, mut peak) = (Resources::default(), requested(&spec.resources));
    for container in spec.init_containers.iter().flatten() {
        let mut with_sidecars = container_requests(pod, container);
        with_sidecars.add(&running);
        peak.merge(&with_sidecars, u64::max);
        if container.restart_policy.as_deref() == Some("Always") {
            running = with_sidecars;
        }
    }
    spec.containers
        .iter()
        .for_each(|container| running.add(&container_requests(pod, container)));
    peak.merge(&running, u64::max);
    peak.add(&resources(spec.overhead.as_ref()));
    peak.set(POD_COUNT, 1);
    peak
}

fn anti_affinity_terms(spec: &PodSpec) -> &[PodAffinityTerm] {
    let rules = spec
        .affinity
        .as_ref()
        .and_then(|affinity| affinity.pod_anti_affinity.as_ref());
    rules
        .and_then(|rules| {
            rules
                .required_during_scheduling_ignored_during_execution
                .as_deref()
        })
        .unwrap_or_default()
}

/// The required anti-affinity of bound Pods, which also constrains the Pods that it selects.
pub(crate) struct BoundAntiAffinity(Vec<(Option<Vec<String>>, Selector)>);

impl BoundAntiAffinity {
    pub fn of(pods: &[Arc<Pod>]) -> Self {
        let bound = pods
            .iter()
            .filter(|pod| node_name(pod).is_some() && !is_terminal(pod));
        let terms = bound.flat_map(|pod| {
            pod.spec
                .iter()
                .flat_map(anti_affinity_terms)
                .map(move |term| (pod, term))
        });
        let rules = terms.filter_map(|(pod, term)| {
            // The scheduler keeps the anti-affinity groups of its own jobs apart by itself.
            let labels = term.label_selector.as_ref()?.match_labels.as_ref();
            if labels.is_some_and(|it| it.contains_key(ANTI_AFFINITY_LABEL)) {
                return None;
            }
            let listed = term
                .namespaces
                .clone()
                .filter(|names| !names.is_empty())
                .unwrap_or_else(|| Vec::from_iter(pod.namespace()));
            // Namespaces are not watched, so a namespace selector counts as matching all.
            Some((
                term.namespace_selector.is_none().then_some(listed),
                term.label_selector.clone()?.try_into().unwrap_or_default(),
            ))
        });
        Self(rules.collect())
    }

    fn selects(&self, pod: &Pod) -> bool {
        let namespace = pod.namespace().unwrap_or_default();
        self.0.iter().any(|(namespaces, selector)| {
            namespaces
                .as_ref()
                .is_none_or(|names| names.contains(&namespace))
                && selector.matches(pod.labels())
        })
    }
}

fn is_node_independent(volume: &Volume) -> bool {
    volume.empty_dir.is_some()
        || volume.config_map.is_some()
        || volume.secret.is_some()
        || volume.projected.is_some()
        || volume.downward_api.is_some()
        || volume.host_path.is_some()
        || volume.nfs.is_some()
        || volume.image.is_some()
}

fn unsupported_field(spec: &PodSpec) -> Option<&'static str> {
    let affinity = spec.affinity.as_ref().and_then(|affinity| {
        affinity
            .pod_affinity
            .as_ref()?
            .required_during_scheduling_ignored_during_execution
            .as_ref()
    });
    let containers = spec
        .containers
        .iter()
        .chain(spec.init_containers.iter().flatten());
    let mut ports = containers.flat_map(|container| container.ports.iter().flatten());
    let checks = [
        (
            "required podAffinity",
            affinity.is_some_and(|terms| !terms.is_empty()),
        ),
        (
            "required podAntiAffinity",
            !anti_affinity_terms(spec).is_empty(),
        ),
        (
            "topologySpreadConstraints with DoNotSchedule",
            spec.topology_spread_constraints
                .iter()
                .flatten()
                .any(|it| it.when_unsatisfiable != "ScheduleAnyway"),
        ),
        (
            "persistent volumes",
            !spec.volumes.iter().flatten().all(is_node_independent),
        ),
        (
            "hostPort",
            ports.any(|port| port.host_port.is_some_and(|port| port != 0)),
        ),
        (
            "resourceClaims",
            spec.resource_claims
                .as_ref()
                .is_some_and(|claims| !claims.is_empty()),
        ),
        (
            "preemptionPolicy Never",
            spec.preemption_policy.as_deref() == Some("Never"),
        ),
    ];
    checks
        .into_iter()
        .find_map(|(name, is_used)| is_used.then_some(name))
}

fn term(term: &NodeSelectorTerm) -> Result<Vec<Expression>, &'static str> {
    let expressions = term.match_expressions.as_deref().unwrap_or_default();
    if expressions.is_empty()
        || term
            .match_fields
            .as_ref()
            .is_some_and(|fields| !fields.is_empty())
    {
        return Err("nodeAffinity terms that are empty or have matchFields");
    }
    let translated = expressions.iter().map(|it| {
        let operator = it.operator.parse().map_err(|_| "the operators Gt and Lt")?;
        Ok(Expression {
            key: it.key.clone(),
            operator,
            values: it.values.clone().unwrap_or_default(),
        })
    });
    translated.collect()
}

fn toleration(toleration: &k8s::Toleration) -> Result<Toleration, &'static str> {
    let stated = |field: &Option<String>| field.clone().filter(|text| !text.is_empty());
    let value = match stated(&toleration.operator).as_deref() {
        None | Some("Equal") => Some(toleration.value.clone().unwrap_or_default()),
        Some("Exists") => None,
        Some(_) => return Err("the operators Gt and Lt"),
    };
    Ok(Toleration {
        key: stated(&toleration.key),
        value,
        effect: stated(&toleration.effect),
    })
}

fn affinity_terms(spec: &PodSpec) -> Result<Vec<Vec<Expression>>, &'static str> {
    let affinity = spec
        .affinity
        .as_ref()
        .and_then(|it| it.node_affinity.as_ref());
    match affinity.and_then(|it| {
        it.required_during_scheduling_ignored_during_execution
            .as_ref()
    }) {
        Some(required) => required.node_selector_terms.iter().map(term).collect(),
        None => Ok(vec![Vec::new()]),
    }
}

/// Names a hard constraint that only kube-scheduler implements.
pub(crate) fn unsupported(pod: &Pod, bound: &BoundAntiAffinity) -> Option<String> {
    const SELECTED: &str = "the required podAntiAffinity with which a running Pod selects this one";
    let spec = pod.spec.as_ref()?;
    let constraint = unsupported_field(spec)
        .or_else(|| bound.selects(pod).then_some(SELECTED))
        .or_else(|| affinity_terms(spec).err())
        .or_else(|| {
            spec.tolerations
                .iter()
                .flatten()
                .find_map(|it| toleration(it).err())
        })?;
    Some(format!(
        "the scheduler quorate does not implement {constraint}"
    ))
}

/// Whether a Pod without [`unsupported`] constraints has soft ones.
pub(crate) fn has_preferences(pod: &Pod) -> bool {
    let Some(spec) = &pod.spec else { return false };
    spec.topology_spread_constraints.is_some()
        || spec.affinity.as_ref().is_some_and(|it| {
            let nodes = it.node_affinity.as_ref();
            it.pod_affinity.is_some()
                || it.pod_anti_affinity.is_some()
                || nodes.is_some_and(|it| {
                    it.preferred_during_scheduling_ignored_during_execution
                        .is_some()
                })
        })
}

/// Leaves out the constraints that are [`unsupported`].
pub(crate) fn requirements(pod: &Pod) -> Requirements {
    let mut requirements = Requirements {
        backend: Backend::Kubernetes,
        resources: requests(pod),
        is_delegated: !has_our_scheduler(pod),
        ..Requirements::default()
    };
    if let Some(spec) = &pod.spec {
        requirements.selector_terms = affinity_terms(spec).unwrap_or_else(|_| vec![Vec::new()]);
        for term in &mut requirements.selector_terms {
            term.extend(spec.node_selector.iter().flatten().map(Expression::equals));
        }
        requirements.tolerations = spec
            .tolerations
            .iter()
            .flatten()
            .flat_map(toleration)
            .collect();
    }
    requirements
}
