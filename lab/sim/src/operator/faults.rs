//! Fault injection in the operator simulation, and the transient faults that apply to every workload.

use quorate_statefulset_model::pod_name;

use super::cluster::{Cluster, Process, replicas};
use super::members::Members;
use super::outage::Call;
use super::parameters::weighted;
use super::rollout::RequestStats;

/// The calls that fail for a while.
const FAILING_CALLS: [Call; 10] = [
    ("observe", ""),
    ("read", ""),
    ("write_secret", ""),
    ("ensure_certificate", ""),
    ("ensure_token", ""),
    ("apply", ""),
    ("apply", "ConfigMap"),
    ("apply", "StatefulSet"),
    ("run_action", ""),
    ("write_status", ""),
];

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
        process.has_exited |= process.running;
        process.running = false;
        process.paused = 0..0;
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

/// Pauses a process. Some pauses outlast the operator's timeouts of up to a minute, and a few also
/// its longest wait, which is 10 minutes.
pub(super) fn pause<M>(_: &mut M, cluster: &mut Cluster) {
    let Some(pod) = cluster.any_pod() else { return };
    let (what, time) = match cluster.rng.u8(..60) {
        0 => ("pause of over 10 minutes", 610_000..660_000),
        1..7 => ("pause of over a minute", 61_000..75_000),
        _ => ("short pause", 2000..20_000),
    };
    if cluster.running(&pod).is_some() && !cluster.is_paused(&pod) {
        cluster.counters.add(what);
        let time = cluster.rng.i64(time);
        pause_for(cluster, &pod, time);
    }
}

pub(super) fn pause_for(cluster: &mut Cluster, pod: &str, time: i64) {
    cluster.trace(&format!("{pod} is paused for {time} ms"));
    let process = cluster.processes.get_mut(pod).expect("it runs");
    process.paused = cluster.now..cluster.now + time;
}

pub(super) fn fail_calls<M>(_: &mut M, cluster: &mut Cluster) {
    let call = FAILING_CALLS[cluster.rng.usize(..FAILING_CALLS.len())];
    let time = cluster.rng.i64(500..12_000);
    cluster.record("calls fail", &format!("{call:?}, for {time} ms"));
    cluster.failing_call = Some((call, cluster.now + time));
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
