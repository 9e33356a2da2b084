//! The kubelets of the operator simulation: they start and stop member processes, and report their pods' status.

use k8s_openapi::api::core::v1::{
    ContainerState, ContainerStateTerminated, ContainerStateWaiting, ContainerStatus,
};
use quorate_dry_run::pod_status;
use quorate_statefulset_model::{is_ready, is_terminating};

use super::cluster::{Cluster, Process, pod_image};
use super::members::Members;
use super::rollout::BROKEN;

/// Advances the kubelets and the members by one tick.
pub(super) fn step(members: &mut impl Members, cluster: &mut Cluster) {
    admit(cluster);
    for pod in Vec::from_iter(cluster.processes.keys().cloned()) {
        let process = &cluster.processes[&pod];
        let is_due = process.starts <= cluster.now && process.ends.is_none();
        if process.ends.is_some_and(|ends| ends <= cluster.now) {
            members.stop(cluster, &pod);
            cluster.processes.remove(&pod);
            cluster.api.pods.remove(&pod);
            cluster.dirty = true;
        } else if is_due && !process.running && process.version != BROKEN {
            let running = members.start(cluster, &pod);
            let process = cluster.processes.entry(pod);
            process.and_modify(|process| {
                process.running = running;
                process.has_exited &= !running;
            });
        }
    }
    for claim in cluster.api.release_claims() {
        members.lose_disk(&claim);
        cluster.dirty = true;
    }
    members.step(cluster);
    for pod in Vec::from_iter(cluster.processes.keys().cloned()) {
        let ready = members.is_ready(cluster, &pod);
        if ready {
            serve_traffic(members, cluster, &pod);
        }
        report(cluster, &pod, ready);
    }
}

/// Notices new and terminating pods.
fn admit(cluster: &mut Cluster) {
    let (now, rng) = (cluster.now, &mut cluster.rng);
    for (name, pod) in &cluster.api.pods {
        let process = cluster.processes.entry(name.clone()).or_insert_with(|| {
            let claim = cluster.api.claims.get(&format!("data-{name}"));
            let disk = claim.map_or(&pod.metadata, |claim| &claim.metadata);
            Process {
                pod_uid: pod.metadata.uid.clone().unwrap_or_default(),
                disk: disk.uid.clone().unwrap_or_default(),
                version: pod_image(pod).trim_start_matches("member:").to_owned(),
                starts: now + rng.i64(0..cluster.parameters.max_start_delay),
                ..Process::default()
            }
        });
        if is_terminating(pod) {
            process.ends.get_or_insert_with(|| now + rng.i64(0..800));
        }
    }
}

fn serve_traffic(members: &impl Members, cluster: &mut Cluster, pod: &str) {
    let leader = members.leader_of(cluster, pod);
    let leader = leader.and_then(|leader| cluster.processes.get(leader));
    let has_faulty_leader = leader.is_some_and(Process::is_faulty);
    if let Some(process) = cluster.processes.get_mut(pod) {
        let returns_errors = has_faulty_leader || process.is_faulty();
        process.request_stats.add_traffic(returns_errors);
    }
}

/// Updates a pod's status if it changed. A failed pod stays failed.
fn report(cluster: &mut Cluster, name: &str, ready: bool) {
    let (process, now) = (&cluster.processes[name], cluster.timestamp());
    let containers = if process.version == BROKEN && process.starts <= cluster.now {
        Some(vec![container(crash_loop())])
    } else {
        let is_reported = process.has_exited && cluster.parameters.reports_exits;
        is_reported.then(|| vec![container(exited())])
    };
    let Some(pod) = cluster.api.pods.get_mut(name) else {
        return;
    };
    if let Some(status) = &pod.status {
        let is_current = is_ready(pod) == ready && status.container_statuses == containers;
        if is_current || status.phase.as_deref() == Some("Failed") {
            return;
        }
    }
    let mut status = pod_status(pod, ready, now);
    status.container_statuses = containers;
    pod.status = Some(status);
    cluster.dirty = true;
}

fn crash_loop() -> ContainerState {
    let waiting = ContainerStateWaiting {
        reason: Some("CrashLoopBackOff".into()),
        message: None,
    };
    ContainerState {
        waiting: Some(waiting),
        ..ContainerState::default()
    }
}

fn exited() -> ContainerState {
    let terminated = ContainerStateTerminated {
        exit_code: 137,
        ..ContainerStateTerminated::default()
    };
    ContainerState {
        terminated: Some(terminated),
        ..ContainerState::default()
    }
}

fn container(state: ContainerState) -> ContainerStatus {
    ContainerStatus {
        name: "member".into(),
        state: Some(state),
        ..ContainerStatus::default()
    }
}
