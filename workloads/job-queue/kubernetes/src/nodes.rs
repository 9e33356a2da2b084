//! Translates Kubernetes nodes for the scheduler.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use k8s_openapi::api::core::v1::{self as k8s, Pod};
use kube::ResourceExt;
use quorate_job_queue_core::pods::NODE_PREFIX;
use quorate_job_queue_core::scheduler::{Backend, Node, Taint};

use crate::constraints::{requests, resources};
use crate::pod_status::{has_our_scheduler, is_terminal, node_name};

/// The nodes by their Kubernetes name. Every bound or nominated Pod counts against its node, except
/// those with the `assigned` UIDs, which the scheduler counts itself.
pub(crate) fn nodes(
    nodes: &[Arc<k8s::Node>],
    pods: &[Arc<Pod>],
    assigned: &BTreeSet<&str>,
) -> BTreeMap<String, Node> {
    let mut nodes: BTreeMap<_, _> = nodes.iter().map(|it| (it.name_any(), node(it))).collect();
    for pod in pods.iter().filter(|pod| {
        !is_terminal(pod) && !assigned.contains(pod.metadata.uid.as_deref().unwrap_or_default())
    }) {
        let nominated = pod
            .status
            .as_ref()
            .and_then(|it| it.nominated_node_name.as_deref());
        // An autoscaler may nominate a node for a Pod of ours, which must not block itself.
        let name = node_name(pod).or(nominated.filter(|_| !has_our_scheduler(pod)));
        if let Some(node) = name.and_then(|name| nodes.get_mut(name)) {
            node.available.subtract(&requests(pod));
        }
    }
    nodes
}

fn node(node: &k8s::Node) -> Node {
    let (spec, status) = (node.spec.as_ref(), node.status.as_ref());
    let capacity = resources(status.and_then(|status| status.allocatable.as_ref()));
    let mut conditions = status
        .into_iter()
        .flat_map(|status| status.conditions.iter().flatten());
    let is_ready =
        conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True");
    let taints = spec
        .into_iter()
        .flat_map(|spec| spec.taints.iter().flatten())
        .filter(|taint| taint.effect != "PreferNoSchedule");
    Node {
        name: format!("{NODE_PREFIX}{}", node.name_any()),
        backend: Backend::Kubernetes,
        available: capacity.clone(),
        capacity,
        labels: node.labels().clone(),
        taints: taints
            .cloned()
            .map(|taint| Taint {
                key: taint.key,
                value: taint.value.unwrap_or_default(),
                effect: taint.effect,
            })
            .collect(),
        is_schedulable: is_ready && spec.is_none_or(|spec| spec.unschedulable != Some(true)),
        ..Node::default()
    }
}
