//! The operator simulation's convergence check: after the faults end, the custom resource must match its spec.

use quorate_dry_run::set_of;
use quorate_statefulset_model::{is_ready, is_terminating, revision_of};
use serde_json::Value;

use super::cluster::{Cluster, NAME, condition_of, partition, pod_image, replicas};
use super::members::Members;

/// How long the cluster may take to converge after the faults end.
pub(super) const CONVERGENCE_TIMEOUT: i64 = 240_000;

/// How the cluster differs from the spec, if it does.
pub(super) fn divergence<M: Members>(members: &M, cluster: &Cluster) -> Option<String> {
    let api = &cluster.api;
    if api.is_deleting() {
        let left = api.sets.len() + api.pods.len() + api.objects.len();
        let is_final = api.resource.is_null() && left == 0 && !M::SCENARIOS.recreates;
        return (!is_final).then(|| format!("it is being deleted, and {left} objects are left"));
    }
    if !cluster.user.is_done() {
        return Some("the user still has an edit to revert".into());
    }
    let divergence = members.divergence(cluster);
    divergence
        .or_else(|| pod_divergence(cluster))
        .or_else(|| status_divergence(cluster))
}

fn pod_divergence(cluster: &Cluster) -> Option<String> {
    let (api, user) = (&cluster.api, &cluster.user);
    // A bad version must end rolled back to the stable one.
    let stable = api.resource["status"]["stable"]["image"].as_str();
    let image = match user.is_bad() {
        true => stable.unwrap_or_default().to_owned(),
        false => format!("member:{}", user.version),
    };
    for (set, wanted) in cluster.kind.set_names(NAME).iter().zip(&user.members) {
        let status = api.sets.get(set).and_then(|set| set.status.as_ref());
        let update = status.and_then(|status| status.update_revision.as_deref());
        let own = api.pods.iter().filter(|(pod, _)| set_of(pod) == set);
        let serving = own.clone().filter(|(_, pod)| {
            let is_updated = pod_image(pod) == image && update == Some(revision_of(pod));
            is_ready(pod) && !is_terminating(pod) && is_updated
        });
        let (serving, present) = (serving.count(), own.count());
        if i32::try_from(present) != Ok(*wanted) || serving != present {
            return Some(format!(
                "{set}: {serving} of {present} serve {image}, {wanted} are wanted"
            ));
        }
    }
    None
}

fn status_divergence(cluster: &Cluster) -> Option<String> {
    let is_bad = cluster.user.is_bad();
    let expected = if is_bad { "Degraded" } else { "Ready" };
    let found = condition(cluster, expected);
    let holds = found["status"] == "True"
        && found["observedGeneration"] == cluster.api.generation()
        && (found["reason"] == "RolledBack") == is_bad;
    (!holds).then(|| format!("{expected} is {found}"))
}

/// The resource's condition of this type, or null.
pub(super) fn condition<'c>(cluster: &'c Cluster, type_: &str) -> &'c Value {
    condition_of(&cluster.api.resource["status"], type_)
}

/// Prints the conditions, the StatefulSets, the pods and the members, after a failed trace.
pub(super) fn print_state(members: &impl Members, cluster: &Cluster) {
    println!("{}", cluster.api.resource["status"]["conditions"]);
    for (name, set) in &cluster.api.sets {
        let (replicas, partition, status) = (replicas(set), partition(set), &set.status);
        println!("{name}: replicas {replicas}, partition {partition}, {status:?}");
    }
    for (name, pod) in &cluster.api.pods {
        let process = cluster.processes.get(name);
        println!("{name} at {}: {process:?}", revision_of(pod));
    }
    println!("{}", members.describe());
}
