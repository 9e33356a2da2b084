//! `spread: Required` for pods that were scheduled without required anti-affinity.
//!
//! If such pods share a node, there may be too few nodes, and a member that restarts with the rule would stay pending. So the rule
//! enters the template only once every member has a node of its own. Until then the resource reports `SpreadViolated`, and is
//! upgraded, scaled and repaired as before.

use std::collections::BTreeMap;

use quorate_api::Spread;

use super::View;
use crate::Platform;
use crate::common::pods::has_anti_affinity;
use crate::pool::step::{Reason, ReasonMessage};

/// Whether the template must still go without the required anti-affinity. Once the StatefulSet or a pod has it, it stays.
pub(super) fn defers_anti_affinity(view: &View<'_>) -> bool {
    if !is_required(view) || view.set.is_none() && view.pods() == 0 {
        return false;
    }
    let selector = view.pool.selector();
    let template = view.set.and_then(|set| set.spec.as_ref());
    let template = template.and_then(|set| set.template.spec.as_ref());
    let pods = view.members.values();
    let pods = pods.filter_map(|member| member.pod?.spec.as_ref());
    let mut specs = pods.chain(template);
    if specs.any(|spec| has_anti_affinity(spec, &selector)) {
        return false;
    }
    // A StatefulSet that is recreated around its pods must get their template, and a rollout must keep its revision.
    let replicas = view.replicas().filter(|_| !view.is_between_revisions());
    let replicas = replicas.and_then(|replicas| usize::try_from(replicas).ok());
    let nodes = pods_by_node(view);
    let are_apart = nodes.values().all(|pods| pods.len() == 1);
    !(are_apart && replicas.is_some_and(|replicas| nodes.len() >= replicas))
}

/// Reports the first node that runs several members.
pub(in crate::pool) fn violation(view: &View<'_>) -> Option<ReasonMessage> {
    if !is_required(view) {
        return None;
    }
    let mut nodes = pods_by_node(view).into_iter();
    let (node, pods) = nodes.find(|(_, pods)| pods.len() > 1)?;
    let message = format!(
        "{} share the node {node}, although spec.pods.spread is Required. They keep running. Provide a node for each member, \
         then delete the pod {} to move it; or set spread to Preferred",
        pods.join(" and "),
        pods.last()?
    );
    Some((Reason::SPREAD_VIOLATED, message))
}

fn is_required(view: &View<'_>) -> bool {
    view.pool.pods.spread == Spread::Required && view.env.platform != Platform::Local
}

/// The names of the scheduled pods that are not terminating.
fn pods_by_node<'a>(view: &View<'a>) -> BTreeMap<&'a str, Vec<String>> {
    let mut nodes = BTreeMap::<_, Vec<_>>::new();
    for member in view.members.values() {
        let node = member.pod.and_then(|pod| pod.spec.as_ref());
        let node = node.and_then(|spec| spec.node_name.as_deref());
        if let Some(node) = node.filter(|_| !member.is_terminating()) {
            let pod = view.pod_name(member.ordinal);
            nodes.entry(node).or_default().push(pod);
        }
    }
    nodes
}
