//! Fault injection in the operator simulation, and the transient faults that apply to every workload.

use quorate_statefulset_model::pod_name;

use super::cluster::{Cluster, Process, replicas};
use super::members::Members;
use super::parameters::weighted;
use super::rollout::RequestStats;

/// Injects at most one of the member model's faults.
pub(super) fn inject<M: Members>(members: &mut M, cluster: &mut Cluster) {
    let is_aimed = cluster.target.is_some();
    cluster
        .counters
        .add_if("fault aimed at an action", is_aimed);
    if is_aimed || cluster.chance(cluster.parameters.fault_rate) {
        let drawn = weighted(&mut cluster.rng, &cluster.parameters.faults);
        (M::SCENARIOS.faults[drawn].1)(members, cluster);
        cluster.target = None;
    }
}

/// Kills a process. It restarts on the same disk, after `delay` at the earliest.
pub(super) fn kill(members: &mut impl Members, cluster: &mut Cluster, pod: &str, delay: i64) {
    members.stop(cluster, pod);
    if let Some(process) = cluster.processes.get_mut(pod) {
        process.running = false;
        process.starts = process.starts.max(cluster.now + delay);
        process.request_stats = RequestStats::default();
    }
}

pub(super) fn crash(members: &mut impl Members, cluster: &mut Cluster) {
    let Some(pod) = cluster.any_pod() else { return };
    let delay = cluster.rng.i64(200..5000);
    kill(members, cluster, &pod, delay);
    cluster.record("crash", &pod);
}

pub(super) fn crash_all(members: &mut impl Members, cluster: &mut Cluster) {
    for pod in Vec::from_iter(cluster.processes.keys().cloned()) {
        let delay = cluster.rng.i64(200..5000);
        kill(members, cluster, &pod, delay);
        cluster.record("all pods crashed", &pod);
    }
}

pub(super) fn evict(members: &mut impl Members, cluster: &mut Cluster) {
    let Some(pod) = cluster.any_pod() else { return };
    cluster.record("eviction", &pod);
    members.terminate(cluster, &pod);
}

pub(super) fn silence<M>(_: &mut M, cluster: &mut Cluster) {
    degrade(cluster, "member silent", |it| &mut it.silent_until);
}

pub(super) fn block_restart<M>(_: &mut M, cluster: &mut Cluster) {
    degrade(cluster, "member busy", |it| &mut it.busy_until);
}

/// Gives the highest pod of each StatefulSet a restart blocker.
pub(super) fn block_last_pods(cluster: &mut Cluster) {
    for (name, set) in &cluster.api.sets {
        if let Some(process) = cluster
            .processes
            .get_mut(&pod_name(name, replicas(set) - 1))
        {
            process.busy_until = cluster.now + cluster.rng.i64(3000..9000);
        }
    }
}

fn degrade(cluster: &mut Cluster, what: &'static str, field: fn(&mut Process) -> &mut i64) {
    if let Some((pod, until)) = transient(cluster, what)
        && let Some(process) = cluster.processes.get_mut(&pod)
    {
        *field(process) = until;
    }
}

/// Picks and records the pod and the end of a transient fault.
pub(super) fn transient(cluster: &mut Cluster, what: &'static str) -> Option<(String, i64)> {
    let (pod, time) = (cluster.any_pod()?, cluster.rng.i64(500..9000));
    cluster.record(what, &format!("{pod}, for {time} ms"));
    Some((pod, cluster.now + time))
}
