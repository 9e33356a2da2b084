//! Kubernetes tests of canary rollouts that the real Argo Rollouts controller analyses with a real Prometheus.

use anyhow::{Result, ensure};
use quorate_testkit::Load;
use quorate_testkit::raft_cluster::canary::{Canary, CanaryHost, KillPoint};
use serde_json::{Value, json};

use crate::cluster::{cluster as cluster_command, external_loader, run, skipped};
use crate::install::{ARGO_INSTANCE, path};
use crate::monitoring::under_prometheus;
use crate::raft_fixture::{RaftFixture, kill_operators};

/// Call it before the cluster starts, which the build would starve.
pub fn build_argo_rollouts() -> Result<()> {
    if external_loader().is_none() {
        quorate_cluster::binary(path("").as_ref(), "rollouts-controller")?;
    }
    Ok(())
}

/// Call it before the operator is installed, which would otherwise take 30 s to discover it.
pub fn install_argo_rollouts() -> Result<()> {
    if !skipped("Argo Rollouts") {
        println!(
            "{}",
            run(cluster_command(&[
                "argo-rollouts",
                "--instance-id",
                ARGO_INSTANCE
            ]))?
        );
    }
    Ok(())
}

/// Like [`install_argo_rollouts`], for tests in which the operator watches analyses but starts none.
pub fn install_argo_rollouts_crds() -> Result<()> {
    if !skipped("Argo Rollouts") {
        run(cluster_command(&["argo-rollouts", "--crds-only"]))?;
    }
    Ok(())
}

/// Rolls builds out to a resource, and checks that exactly `failed_analyses` AnalysisRuns failed.
pub fn analyse_builds(
    demo: &RaftFixture,
    load: &Load,
    kills: KillPoint,
    failed_analyses: usize,
    roll_out: impl FnOnce(&mut Canary<'_>) -> Result<()>,
) -> Result<()> {
    let host = &mut &*demo;
    let run_canary = || {
        demo.measure_fault(load, "builds are analysed", || {
            roll_out(&mut Canary {
                host,
                load,
                kill_at: kills,
            })
        })
    };
    if external_loader().is_some() {
        return run_canary().map(drop);
    }
    under_prometheus(demo, json!({ "groups": [] }), |_| run_canary())?;
    let listed = ["get", "analysisruns", "-l", &demo.selector()];
    let table = demo.cluster.kubectl(&listed)?;
    println!("{table}");
    ensure!(
        table.matches("Failed").count() == failed_analyses,
        "expected {failed_analyses} failed analyses"
    );
    Ok(())
}

impl CanaryHost for &RaftFixture {
    fn resource(&self) -> Result<Value> {
        self.cluster.get(&[self.kind, self.name])
    }

    fn pods(&self) -> Result<Value> {
        self.cluster.get(&["pods", "-l", &self.selector()])
    }

    fn patch(&mut self, spec: &Value) -> Result<()> {
        crate::resource::Resource::patch(self, spec)
    }

    fn kill_operator(&mut self) -> Result<()> {
        kill_operators(self, 1)
    }
}
