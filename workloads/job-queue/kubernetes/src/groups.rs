//! Finds the waiting Pods with our scheduler name or our gate, and groups them into gangs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use quorate_job_queue_core::pods::{ExternalPod, PodGroup};
use quorate_job_queue_core::spec::MAX_REPLICAS;
use quorate_wire::job_queue::{Policy, Tenant};

use crate::constraints::{BoundAntiAffinity, requirements, unsupported};
use crate::names::{GATE, OWNER_LABEL, QUEUE_LABEL};
use crate::pod_status::{
    controller_uid, gates, has_gate, has_our_scheduler, is_terminal, node_name, phase,
};
use crate::rights::Right;

const GANG_LABEL: &str = "quorate.dev/gang";
const GANG_SIZE_LABEL: &str = "quorate.dev/gang-size";
const INDEX_LABEL: &str = "batch.kubernetes.io/job-completion-index";
/// How long a gang waits for the replacement of a failed index, which may have no retries left.
const REPLACEMENT_TIMEOUT: SignedDuration = SignedDuration::from_secs(60);

/// The unbound Pods of one gang, or a single Pod, with their group or the reason why they form none.
pub(crate) type Unbound<'a> = (Vec<&'a Pod>, Result<PodGroup, String>);

/// Oldest first. `may_ungate` is whether the backend may remove gates in a namespace.
pub(crate) fn unbound<'a>(
    pods: &'a [Arc<Pod>],
    policy: &Policy,
    bound: &BoundAntiAffinity,
    may_ungate: impl Fn(&str) -> bool,
) -> Vec<Unbound<'a>> {
    let mut gangs: BTreeMap<_, Vec<&Pod>> = BTreeMap::new();
    for pod in pods.iter().filter(|pod| is_member(pod)) {
        let gang = pod.labels().get(GANG_LABEL);
        let name = gang.cloned().unwrap_or_else(|| pod.name_any());
        gangs
            .entry((&pod.metadata.namespace, gang.is_some(), name))
            .or_default()
            .push(pod);
    }
    let found = gangs
        .into_iter()
        .filter_map(|((namespace, _, name), mut pods)| {
            let tenant = policy
                .tenants
                .iter()
                .find(|tenant| tenant.namespace == *namespace)?;
            let members = count_members(&pods);
            pods.retain(|pod| is_waiting(pod));
            if pods.iter().any(|pod| has_gate(pod)) && !may_ungate(namespace.as_ref()?) {
                return Some((pods, Err(Right::PatchPods.missing())));
            }
            let group = group(tenant, name, pods.first()?, &pods, members, bound);
            Some((pods, group))
        });
    let mut found: Vec<_> = found.collect();
    found.sort_by_key(|(pods, _)| pods.iter().map(|pod| pod.creation_timestamp()).min());
    found
}

/// A Pod whose gate was removed is known only by its gang label.
fn is_member(pod: &Pod) -> bool {
    (is_waiting(pod) || pod.labels().contains_key(GANG_LABEL))
        && gates(pod).all(|name| name == GATE)
        && pod.metadata.deletion_timestamp.is_none()
        && !pod.labels().contains_key(OWNER_LABEL)
}

fn is_waiting(pod: &Pod) -> bool {
    (has_our_scheduler(pod) || has_gate(pod)) && node_name(pod).is_none() && !is_terminal(pod)
}

/// Counts running and finished Pods too, so that a replacement or a last completion need not wait
/// for a whole new gang. Those of an earlier gang with the same name do not count.
fn count_members(pods: &[&Pod]) -> usize {
    let (finished, live): (Vec<&Pod>, Vec<&Pod>) = pods.iter().partition(|pod| is_terminal(pod));
    let is_running = live.iter().any(|pod| !is_waiting(pod));
    let owners: BTreeSet<_> = live.iter().filter_map(|pod| controller_uid(pod)).collect();
    let is_sibling = |pod: &Pod| controller_uid(pod).is_some_and(|uid| owners.contains(uid));
    let succeeded = finished
        .iter()
        .filter(|pod| phase(pod) == "Succeeded" && (is_running || is_sibling(pod)));
    let members = live.len() + succeeded.count();
    let newest = live.iter().filter_map(|pod| pod.creation_timestamp()).max();
    if newest.is_none_or(|at| Timestamp::now().duration_since(at.0) < REPLACEMENT_TIMEOUT) {
        return members;
    }
    let siblings = pods.iter().filter(|pod| is_sibling(pod));
    let indexes = siblings.filter_map(|pod| pod.labels().get(INDEX_LABEL));
    members.max(BTreeSet::from_iter(indexes).len())
}

/// The queue that a label names. Without the label it is the tenant's first.
pub(crate) fn queue_name(tenant: &Tenant, label: Option<&String>) -> Result<String, String> {
    let mut names = tenant.queues.iter().map(|queue| &queue.name);
    let name = names.find(|name| label.is_none_or(|label| label == *name));
    name.cloned().ok_or_else(|| {
        format!(
            "the label {QUEUE_LABEL} names no queue of tenant {}",
            tenant.share.name
        )
    })
}

fn group(
    tenant: &Tenant,
    name: String,
    first: &Pod,
    pods: &[&Pod],
    members: usize,
    bound: &BoundAntiAffinity,
) -> Result<PodGroup, String> {
    let common_label = |key: &str| match first.labels().get(key) {
        value if pods.iter().all(|pod| pod.labels().get(key) == value) => Ok(value),
        _ => Err(format!("the Pods of gang {name} differ in the label {key}")),
    };
    let size = common_label(GANG_SIZE_LABEL)?.map(|size| size.parse::<usize>());
    match (common_label(GANG_LABEL)?, size) {
        (None, None) => {}
        (Some(_), Some(Ok(size))) if size.max(pods.len()) > MAX_REPLICAS as usize => {
            return Err(format!("a gang may have at most {MAX_REPLICAS} Pods"));
        }
        (Some(_), Some(Ok(size))) if members < size => {
            return Err(format!("gang {name} has fewer than its {size} Pods"));
        }
        (Some(_), Some(Ok(_))) => {}
        _ => {
            return Err(format!(
                "a gang needs the label {GANG_LABEL}, and a number in {GANG_SIZE_LABEL}"
            ));
        }
    }
    let queue = queue_name(tenant, common_label(QUEUE_LABEL)?)?;
    let external = pods.iter().map(|pod| {
        if has_our_scheduler(pod) != has_our_scheduler(first) {
            return Err(format!("the Pods of gang {name} differ in schedulerName"));
        }
        if has_our_scheduler(pod)
            && let Some(message) = unsupported(pod, bound)
        {
            return Err(format!(
                "{message}; replace schedulerName by the scheduling gate {GATE}"
            ));
        }
        Ok(ExternalPod {
            name: pod.name_any(),
            uid: pod.uid().unwrap_or_default(),
            requirements: requirements(pod),
        })
    });
    let mut external = external.collect::<Result<Vec<_>, String>>()?;
    // Ranks are placed in order, and large ones are the hardest to place.
    external.sort_by(|a, b| {
        b.requirements
            .cmp(&a.requirements)
            .then(a.name.cmp(&b.name))
    });
    Ok(PodGroup {
        tenant: tenant.share.name.clone(),
        name,
        queue,
        priority: pods
            .iter()
            .filter_map(|pod| pod.spec.as_ref()?.priority)
            .min()
            .unwrap_or(0),
        pods: external,
        is_batch_job: false,
    })
}
