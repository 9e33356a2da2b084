//! Finds the unbound Pods with our scheduler name, and groups them into gangs.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use quorate_job_queue_core::pods::{ExternalPod, PodGroup};
use quorate_job_queue_core::spec::MAX_REPLICAS;
use quorate_wire::job_queue::{Policy, Tenant};

use crate::constraints::{BoundAntiAffinity, requirements};
use crate::manifests::{OWNER_LABEL, SCHEDULER_NAME};
use crate::pod_status::{is_terminal, node_name, phase};

const GANG_LABEL: &str = "quorate.dev/gang";
const GANG_SIZE_LABEL: &str = "quorate.dev/gang-size";
const QUEUE_LABEL: &str = "quorate.dev/queue";

/// The unbound Pods of one gang, or a single Pod, with their group or the reason why they form none.
pub(crate) type Unbound<'a> = (Vec<&'a Pod>, Result<PodGroup, String>);

/// Oldest first.
pub(crate) fn unbound<'a>(
    pods: &'a [Arc<Pod>],
    policy: &Policy,
    bound: &BoundAntiAffinity,
) -> Vec<Unbound<'a>> {
    let mut gangs: BTreeMap<_, Vec<&Pod>> = BTreeMap::new();
    for pod in pods.iter().filter(|pod| is_ours_to_schedule(pod)) {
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
            let is_unbound = |pod: &&Pod| node_name(pod).is_none() && !is_terminal(pod);
            // Finished members count only while the gang still runs, so that its name can be used again.
            let is_running = pods.iter().any(|pod| !is_unbound(pod) && !is_terminal(pod));
            let members = pods
                .iter()
                .filter(|pod| is_running || is_unbound(pod))
                .count();
            pods.retain(is_unbound);
            let group = group(tenant, name, pods.first()?, &pods, members, bound);
            Some((pods, group))
        });
    let mut found: Vec<_> = found.collect();
    found.sort_by_key(|(pods, _)| pods.iter().map(|pod| pod.creation_timestamp()).min());
    found
}

fn is_ours_to_schedule(pod: &Pod) -> bool {
    let Some(spec) = &pod.spec else { return false };
    spec.scheduler_name.as_deref() == Some(SCHEDULER_NAME)
        && spec.scheduling_gates.as_ref().is_none_or(Vec::is_empty)
        && pod.metadata.deletion_timestamp.is_none()
        && phase(pod) != "Failed"
        && !pod.labels().contains_key(OWNER_LABEL)
}

/// `members` includes bound Pods, so the replacement of one member need not wait for a whole new gang.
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
    let wanted = common_label(QUEUE_LABEL)?;
    let queue = tenant
        .queues
        .iter()
        .find(|queue| wanted.is_none_or(|name| *name == queue.name));
    let queue = queue.ok_or_else(|| {
        format!(
            "the label {QUEUE_LABEL} names no queue of tenant {}",
            tenant.share.name
        )
    })?;
    let external = pods.iter().map(|pod| {
        Ok(ExternalPod {
            name: pod.name_any(),
            uid: pod.uid().unwrap_or_default(),
            requirements: requirements(pod, bound)?,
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
        queue: queue.name.clone(),
        priority: pods
            .iter()
            .filter_map(|pod| pod.spec.as_ref()?.priority)
            .min()
            .unwrap_or(0),
        pods: external,
    })
}
