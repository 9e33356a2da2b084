//! Kubernetes test: `kubectl drain` respects the PodDisruptionBudgets, and leaders transfer leadership first.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Child;

use anyhow::{Context, Result, ensure};
use quorate_plan::stateful_kinds;
use quorate_testkit::{condition, signal};
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

use crate::audit::evictions;
use crate::cluster::{Cluster, wait};
use crate::node_faults::{FaultTarget, FaultTargets, in_windows, leader_node};
use crate::pods::{Member, process};

/// The API server's response to an eviction while the budget is exhausted.
const TOO_MANY_REQUESTS: i64 = 429;
const CREATED: i64 = 201;

/// Each resource allows one unavailable member. While another member is not ready, the pod on the drained node stays.
/// It is evicted once that member is back.
pub fn drain_with_lagging_members(targets: FaultTargets<'_>) -> Result<()> {
    let node = leader_node(targets)?;
    let cluster = targets.first().context("no targets")?.cluster();
    let folder = tempfile::tempdir()?;
    let drained = folder.path().join("drained");
    in_windows(targets, "a node drained while others lag", &mut || {
        // After a node fault, a member serves before its pod is Ready again. If it were paused
        // then, the kubelet could still report the earlier probe, and the budget would be restored.
        for target in targets.iter().filter(|it| it.program().is_some()) {
            let pod = target.pods()?.into_keys().next().context("no pods")?;
            wait_for_budget(target.cluster(), &pod, 1)?;
        }
        let mut lagging = Vec::new();
        for target in targets {
            lagging.extend(Lagging::of(*target, &node)?);
        }
        // Wait for all at once: a process that is paused for a minute fails its liveness probe.
        for it in &lagging {
            it.target.cluster().wait_pod(&it.pod, "False")?;
            wait_for_budget(it.target.cluster(), &it.pod, 0)?;
        }
        let drain = [
            "drain",
            &node,
            "--force",
            "--delete-emptydir-data",
            "--timeout=300s",
        ];
        let mut drain = cluster.spawn(&drain, &drained)?;
        for it in &lagging {
            it.check_eviction_refused()?;
        }
        for it in &lagging {
            signal(it.pid, Signal::CONT)?;
        }
        let ended = wait("the node is drained", || Ok(drain.try_wait()?))?;
        let printed = std::fs::read_to_string(&drained)?;
        ensure!(ended.success(), "{printed}");
        ensure!(
            lagging.is_empty() || printed.contains("disruption budget"),
            "{printed}"
        );
        for it in &mut lagging {
            it.check_evicted()?;
        }
        cluster.kubectl(&["uncordon", &node])?;
        // Until its pods are back, a resource reports no placement.
        targets.iter().try_for_each(|target| target.wait_ready())?;
        wait_until_spread(cluster)?;
        for target in targets {
            target.wait_ready()?;
        }
        for it in &lagging {
            it.check_replaced_on_same_volume()?;
        }
        Ok(())
    })?;
    Ok(())
}

/// Waits until a pod's budget allows this many evictions. Its status follows the pods' with a delay.
fn wait_for_budget(cluster: &Cluster, pod: &str, evictions: u64) -> Result<()> {
    let (name, _) = pod.rsplit_once('-').context("the pod has no ordinal")?;
    wait(&format!("{name} allows {evictions} evictions"), || {
        let status = &cluster.get(&["poddisruptionbudget", name])?["status"];
        ensure!(status["disruptionsAllowed"] == evictions, "{status}");
        Ok(Some(()))
    })
}

/// Waits until the operator has moved a member of each colocated majority.
pub fn wait_until_spread(cluster: &Cluster) -> Result<()> {
    let plurals = stateful_kinds().iter().map(|it| it.names().plural.as_str());
    let plurals = Vec::from_iter(plurals).join(",");
    wait("the members are spread again", || {
        let list = cluster.kubectl(&["get", &plurals, "-A", "-ojson"])?;
        let list: Value = serde_json::from_str(&list)?;
        for resource in list["items"].as_array().context("no items")? {
            let colocated = condition(resource, "Colocated");
            let is_final = colocated.is_none_or(|it| it.2.contains("would affect clients"));
            ensure!(
                is_final && resource["status"]["moves"].is_null(),
                "{}: {colocated:?}",
                resource["kind"]
            );
        }
        Ok(Some(()))
    })
}

/// A paused member, and its peer on the drained node.
struct Lagging<'a> {
    target: &'a dyn FaultTarget,
    pod: String,
    pid: i32,
    peer: Member,
    is_leader: bool,
    identities: BTreeMap<String, String>,
    /// The peer's log up to its exit.
    log: PathBuf,
    follow: Child,
    _folder: TempDir,
}

impl<'a> Lagging<'a> {
    /// `None` if the target has no disruption budget.
    fn of(target: &'a dyn FaultTarget, node: &str) -> Result<Option<Self>> {
        let Some(program) = target.program() else {
            return Ok(None);
        };
        let (leader, pods) = (target.leader_pod()?, target.pods()?);
        let is_leader = |pod: &&Member| leader.as_ref() == Some(&pod.pod);
        let on_it = || pods.values().filter(|pod| pod.node == node);
        let peer = on_it().find(is_leader).or_else(|| on_it().next());
        let peer = peer.context("no member on the node")?;
        let mut elsewhere = pods.values().filter(|pod| pod.node != node);
        let lagging = elsewhere.find(|pod| !is_leader(pod));
        let lagging = &lagging.context("no member on another node")?.pod;
        let pid = process(program, &format!("QUORATE_NAME={lagging}"))?;
        let pid = pid.context("no process")?;
        // Read them first, because a paused member reports none.
        let identities = target.identities()?;
        signal(pid, Signal::STOP)?;
        let folder = tempfile::tempdir()?;
        let log = folder.path().join("log");
        let follow = ["logs", "--follow", &peer.pod];
        Ok(Some(Self {
            target,
            pod: lagging.clone(),
            pid,
            is_leader: is_leader(&peer),
            peer: peer.clone(),
            identities,
            follow: target.cluster().spawn(&follow, &log)?,
            log,
            _folder: folder,
        }))
    }

    fn eviction_codes(&self) -> Result<Vec<i64>> {
        evictions(self.target.cluster(), &self.peer.pod)
    }

    fn check_eviction_refused(&self) -> Result<()> {
        wait("the eviction is refused, and again", || {
            let codes = self.eviction_codes()?;
            let refused = codes.iter().all(|code| *code == TOO_MANY_REQUESTS);
            ensure!(refused, "{codes:?}");
            Ok((codes.len() >= 2).then_some(()))
        })?;
        let now = self.target.pods()?;
        let stays = now.get(&self.peer.pod) == Some(&self.peer);
        ensure!(stays, "{:?} stays: {now:?}", self.peer);
        Ok(())
    }

    fn check_evicted(&mut self) -> Result<()> {
        let codes = self.eviction_codes()?;
        ensure!(codes.last() == Some(&CREATED), "{codes:?}");
        self.follow.wait()?;
        let printed = std::fs::read_to_string(&self.log)?;
        ensure!(
            !self.is_leader || self.target.stopped_gracefully(&printed),
            "it did not shut down gracefully: {printed}"
        );
        Ok(())
    }

    fn check_replaced_on_same_volume(&self) -> Result<()> {
        let now = self.target.pods()?;
        let successor = now.get(&self.peer.pod).context("no successor")?;
        ensure!(successor.uid != self.peer.uid, "another pod");
        ensure!(
            self.target.identities()? == self.identities,
            "on the volume that it had"
        );
        Ok(())
    }
}
