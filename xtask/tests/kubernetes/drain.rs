//! Scenario: `kubectl drain` respects the PodDisruptionBudgets, and leaders transfer leadership first.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Child;

use anyhow::{Context, Result, ensure};
use quorate_world::signal;
use rustix::process::Signal;
use tempfile::TempDir;

use crate::audit::evictions;
use crate::cluster::wait;
use crate::pods::{Member, process};
use crate::tenants::{Tenant, Tenants, dearest_node, in_windows};

/// The API server's response to an eviction while the budget is exhausted.
const TOO_MANY_REQUESTS: i64 = 429;
const CREATED: i64 = 201;

/// Each resource allows one unavailable member. While another member is not ready, the pod on the drained node stays.
/// It is evicted once that member is back.
pub fn a_drain_waits_for_the_member_that_lags(tenants: Tenants<'_>) -> Result<()> {
    let node = dearest_node(tenants)?;
    let cluster = tenants.first().context("a tenant")?.cluster();
    let folder = tempfile::tempdir()?;
    let drained = folder.path().join("drained");
    in_windows(tenants, "a node drained while others lag", &mut || {
        let mut lagging = Vec::new();
        for tenant in tenants {
            lagging.extend(Lagging::of(*tenant, &node)?);
        }
        // Wait for all at once: a process that is paused for a minute fails its liveness probe.
        for it in &lagging {
            it.tenant.cluster().wait_pod(&it.pod, "False")?;
        }
        let drain = [
            "drain",
            &node,
            "--force",
            "--delete-emptydir-data",
            "--timeout=60s",
        ];
        let mut drain = cluster.spawn(&drain, &drained)?;
        for it in &lagging {
            it.keeps_its_peer()?;
        }
        for it in &lagging {
            signal(it.pid, Signal::CONT)?;
        }
        let ended = wait("the node is drained", || Ok(drain.try_wait()?))?;
        let said = std::fs::read_to_string(&drained)?;
        ensure!(ended.success(), "{said}");
        ensure!(
            lagging.is_empty() || said.contains("disruption budget"),
            "{said}"
        );
        for it in &mut lagging {
            it.let_its_peer_go()?;
        }
        cluster.kubectl(&["uncordon", &node])?;
        for tenant in tenants {
            tenant.wait_ready()?;
        }
        for it in &lagging {
            it.sees_another_pod_on_the_same_volume()?;
        }
        Ok(())
    })?;
    Ok(())
}

/// A paused member, and its peer on the drained node.
struct Lagging<'a> {
    tenant: &'a dyn Tenant,
    pod: String,
    pid: i32,
    peer: Member,
    is_dearest: bool,
    identities: BTreeMap<String, String>,
    /// The peer's log up to its exit.
    log: PathBuf,
    follow: Child,
    _folder: TempDir,
}

impl<'a> Lagging<'a> {
    /// `None` if the target has no disruption budget.
    fn of(tenant: &'a dyn Tenant, node: &str) -> Result<Option<Self>> {
        let Some(program) = tenant.program() else {
            return Ok(None);
        };
        let (dearest, pods) = (tenant.dearest()?, tenant.pods()?);
        let is_dearest = |pod: &&Member| dearest.as_ref() == Some(&pod.pod);
        let on_it = || pods.values().filter(|pod| pod.node == node);
        let peer = on_it().find(is_dearest).or_else(|| on_it().next());
        let peer = peer.context("a member on the node")?;
        let mut elsewhere = pods.values().filter(|pod| pod.node != node);
        let lagging = elsewhere.find(|pod| !is_dearest(pod));
        let lagging = &lagging.context("a member on another node")?.pod;
        let pid = process(program, &format!("QUORATE_NAME={lagging}"))?;
        let pid = pid.context("its process")?;
        // Read them first, because a paused member reports none.
        let identities = tenant.identities()?;
        signal(pid, Signal::STOP)?;
        let folder = tempfile::tempdir()?;
        let log = folder.path().join("log");
        let follow = ["logs", "--follow", &peer.pod];
        Ok(Some(Self {
            tenant,
            pod: lagging.clone(),
            pid,
            is_dearest: is_dearest(&peer),
            peer: peer.clone(),
            identities,
            follow: tenant.cluster().spawn(&follow, &log)?,
            log,
            _folder: folder,
        }))
    }

    fn answers(&self) -> Result<Vec<i64>> {
        evictions(self.tenant.cluster(), &self.peer.pod)
    }

    fn keeps_its_peer(&self) -> Result<()> {
        wait("the eviction is refused, and again", || {
            let answers = self.answers()?;
            let refused = answers.iter().all(|code| *code == TOO_MANY_REQUESTS);
            ensure!(refused, "{answers:?}");
            Ok((answers.len() >= 2).then_some(()))
        })?;
        let now = self.tenant.pods()?;
        let stays = now.get(&self.peer.pod) == Some(&self.peer);
        ensure!(stays, "{:?} stays: {now:?}", self.peer);
        Ok(())
    }

    fn let_its_peer_go(&mut self) -> Result<()> {
        let answers = self.answers()?;
        ensure!(answers.last() == Some(&CREATED), "{answers:?}");
        self.follow.wait()?;
        let said = std::fs::read_to_string(&self.log)?;
        ensure!(
            !self.is_dearest || self.tenant.left_in_order(&said),
            "it did not shut down gracefully: {said}"
        );
        Ok(())
    }

    fn sees_another_pod_on_the_same_volume(&self) -> Result<()> {
        let now = self.tenant.pods()?;
        let successor = now.get(&self.peer.pod).context("a successor")?;
        ensure!(successor.uid != self.peer.uid, "another pod");
        ensure!(
            self.tenant.identities()? == self.identities,
            "on the volume that it had"
        );
        Ok(())
    }
}
