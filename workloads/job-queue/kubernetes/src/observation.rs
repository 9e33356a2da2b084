//! Matches Pods to running ranks. Each bound Pod is counted once: by the scheduler as a rank, or
//! as foreign load on its node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use quorate_job_queue_core::pods::{NODE_PREFIX, ObservedPod, PodPlan, PodSync};
use quorate_job_queue_core::resources::Resources;

use crate::batch_status::wanted_pods;
use crate::constraints::requests;
use crate::names::OWNER_LABEL;
use crate::pod_status::{controller_uid, has_our_scheduler, is_terminal, node_name};

/// The Pods that this JobQueue has created, by namespace and name.
pub(crate) type OwnPods<'a> = BTreeMap<(String, String), &'a Pod>;

pub(crate) fn own_pods<'a>(pods: &'a [Arc<Pod>], cluster: &str) -> OwnPods<'a> {
    let own = pods.iter().filter(|pod| {
        pod.labels()
            .get(OWNER_LABEL)
            .is_some_and(|it| it == cluster)
    });
    own.filter_map(|pod| Some(((pod.namespace()?, pod.name_any()), &**pod)))
        .collect()
}

/// The Pods that are not terminal, by the UID of their batch/v1 Job. Bound ones come first.
pub(crate) type PodsByOwner<'a> = BTreeMap<&'a str, Vec<&'a Pod>>;

pub(crate) fn pods_by_owner<'a>(pods: &'a [Arc<Pod>], plan: &PodPlan) -> PodsByOwner<'a> {
    let admitted: BTreeSet<_> = plan.batch_jobs.iter().map(|it| it.uid.as_str()).collect();
    let mut owners = PodsByOwner::new();
    for pod in pods.iter().filter(|pod| !is_terminal(pod)) {
        if let Some(owner) = controller_uid(pod).filter(|uid| admitted.contains(uid)) {
            owners.entry(owner).or_default().push(pod);
        }
    }
    for pods in owners.values_mut() {
        pods.sort_by_key(|pod| (node_name(pod).is_none(), &pod.metadata.name));
    }
    owners
}

fn observed(pod: &Pod) -> ObservedPod {
    ObservedPod {
        node: node_name(pod).map(|name| format!("{NODE_PREFIX}{name}")),
        requests: Some(requests(pod)),
    }
}

/// Fills `sync.observed`, and returns the UIDs of the Pods that the scheduler counts.
pub(crate) fn observe<'a>(
    plan: &'a PodPlan,
    pods: &'a [Arc<Pod>],
    jobs: &BTreeMap<String, Arc<Job>>,
    sync: &mut PodSync,
) -> BTreeSet<&'a str> {
    let ids: BTreeMap<_, _> = plan
        .assignments
        .iter()
        .filter_map(|it| Some((it.uid()?, it.id)))
        .collect();
    for pod in pods {
        let Some(id) = pod.metadata.uid.as_deref().and_then(|uid| ids.get(uid)) else {
            continue;
        };
        let ranks = sync.observed.entry((id.job, id.attempt)).or_default();
        if node_name(pod).is_some() || !has_our_scheduler(pod) {
            ranks.insert(id.rank, observed(pod));
        }
    }
    let mut counted: BTreeSet<_> = ids.into_keys().collect();
    let owners = pods_by_owner(pods, plan);
    for job in &plan.batch_jobs {
        let wanted = jobs.get(&job.uid).map_or(0, |job| wanted_pods(job));
        let mut pods = owners.get(job.uid.as_str()).into_iter().flatten();
        let ranks = sync
            .observed
            .entry((job.id.job, job.id.attempt))
            .or_default();
        for rank in 0..job.ranks {
            let pod = pods.next().copied();
            counted.extend(pod.and_then(|pod| pod.metadata.uid.as_deref()));
            let vacant = ObservedPod {
                node: None,
                requests: (rank as usize >= wanted).then(Resources::default),
            };
            ranks.insert(rank, pod.map_or(vacant, observed));
        }
    }
    counted
}
