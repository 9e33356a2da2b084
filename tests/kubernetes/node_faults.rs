//! Kubernetes test: a node is partitioned, killed and drained. Each fault is injected once, and affects all workloads under test
//! together.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use quorate_lab_plan::{Fault, FaultAction};

use crate::cluster::{Cluster, cluster as cluster_command, run, wait};
use crate::drain::drain_with_lagging_members;
use crate::install::Tier;
use crate::pods::Member;
use crate::stages::stage;

/// Injects a fault while the clients are measured.
pub type Inject<'a> = &'a mut dyn FnMut() -> Result<()>;

/// A workload, with its clients, that goes through the node faults.
pub trait FaultTarget: Send + Sync {
    /// kubectl in its namespace.
    fn cluster(&self) -> &Cluster;

    /// Its pods, by name.
    fn pods(&self) -> Result<BTreeMap<String, Member>>;

    /// The on-disk identity of each pod, by name. It must survive a restart.
    fn identities(&self) -> Result<BTreeMap<String, String>>;

    /// The leader's pod, or `None` if all pods are alike.
    fn leader_pod(&self) -> Result<Option<String>>;

    fn wait_ready(&self) -> Result<()>;

    /// Measures, prints and bounds what the clients see from the fault until recovery. Returns the longest time without writes.
    fn measure_fault(&self, fault: &str, inject: Inject<'_>) -> Result<Duration>;

    /// The member binary, if a disruption budget protects the pods.
    fn program(&self) -> Option<&'static str>;

    /// Whether the leader's log shows a graceful shutdown.
    fn stopped_gracefully(&self, log: &str) -> bool;

    /// Injects the faults that are specific to this workload.
    fn run_own_faults(&self, tier: Tier) -> Result<()>;

    /// Checks the clients' history, and deletes the workload.
    fn finish(self: Box<Self>) -> Result<()>;
}

/// The targets of one node fault.
pub type FaultTargets<'a> = &'a [&'a dyn FaultTarget];

pub fn run_node_faults(targets: FaultTargets<'_>) -> Result<()> {
    stage("a node is cut off", || partition_node(targets))?;
    stage("a node is killed", || kill_node(targets).map(drop))?;
    stage("a node is drained", || drain_with_lagging_members(targets))
}

/// A network partition: the containers keep running.
fn partition_node(targets: FaultTargets<'_>) -> Result<()> {
    let (node, bridge) = (leader_node(targets)?, "bridge".to_owned());
    let links = [(node.clone(), bridge.clone()), (bridge, node.clone())];
    let fault = Fault::new(FaultAction::Partition(links.into()), [node]);
    run_outage(targets, "a node cut off and healed", &fault).map(drop)
}

/// A power loss: the pods get new containers. Returns the longest time without writes.
pub fn kill_node(targets: FaultTargets<'_>) -> Result<Duration> {
    let fault = Fault::new(FaultAction::Kill, [leader_node(targets)?]);
    run_outage(targets, "a node killed and restored", &fault)
}

/// Injects one fault inside the measurement windows of all targets.
pub fn in_windows(targets: FaultTargets<'_>, fault: &str, inject: Inject<'_>) -> Result<Duration> {
    let Some((first, rest)) = targets.split_first() else {
        return inject().map(|()| Duration::ZERO);
    };
    let mut other_outage = Duration::ZERO;
    let without = first.measure_fault(fault, &mut || {
        other_outage = in_windows(rest, fault, inject)?;
        Ok(())
    })?;
    Ok(without.max(other_outage))
}

/// The node with the most leaders.
pub fn leader_node(targets: FaultTargets<'_>) -> Result<String> {
    let mut votes = BTreeMap::<String, usize>::new();
    for target in targets {
        if let Some(pod) = target.leader_pod()? {
            let pods = target.pods()?;
            let node = &pods.get(&pod).context("no leader pod")?.node;
            *votes.entry(node.clone()).or_default() += 1;
        }
    }
    let busiest = votes.into_iter().max_by_key(|(_, votes)| *votes);
    Ok(busiest.context("no node has a leader")?.0)
}

/// Holds a fault on nodes of the test cluster until Kubernetes notices it. Chaos Mesh cannot inject
/// it, because it only reaches pods.
fn inject_and_heal(cluster: &Cluster, fault: &Fault) -> Result<()> {
    let (inject, effect, heal) = match fault.action {
        FaultAction::Partition(_) => ("cut", "CUT off", "heal"),
        FaultAction::Kill => ("kill", "kubelet is DEAD", "restore"),
        _ => bail!("the test cluster has no {} fault", fault.name()),
    };
    for node in &fault.nodes {
        run(cluster_command(&[inject, node]))?;
        let status = run(cluster_command(&["status"]))?;
        ensure!(status.contains(effect), "{status}");
        cluster.wait_node(node, "Unknown")?;
    }
    for node in &fault.nodes {
        run(cluster_command(&[heal, node]))?;
        cluster.wait_node(node, "True")?;
    }
    Ok(())
}

/// Takes the targets through a node fault. Returns the longest time without writes.
fn run_outage(targets: FaultTargets<'_>, title: &str, fault: &Fault) -> Result<Duration> {
    let before: Result<Vec<_>> = targets.iter().map(|target| target.pods()).collect();
    let before = before?;
    let cluster = targets.first().context("no targets")?.cluster();
    let without = in_windows(targets, title, &mut || inject_and_heal(cluster, fault))?;
    for (target, before) in targets.iter().zip(&before) {
        target.wait_ready()?;
        wait("exactly the expected containers were replaced", || {
            let now = target.pods()?;
            ensure!(
                has_expected_containers(fault, before, &now),
                "{before:?} {now:?}"
            );
            Ok(Some(()))
        })?;
    }
    Ok(without)
}

/// Whether the pods are the same, and containers were replaced only on a killed node.
fn has_expected_containers(
    fault: &Fault,
    before: &BTreeMap<String, Member>,
    now: &BTreeMap<String, Member>,
) -> bool {
    let is_same = |(old, new): (&Member, &Member)| {
        let runs_on = fault.action != FaultAction::Kill || !fault.nodes.contains(&new.node);
        new.uid == old.uid && (new.container == old.container) == runs_on
    };
    before.keys().eq(now.keys()) && before.values().zip(now.values()).all(is_same)
}
