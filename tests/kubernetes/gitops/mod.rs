//! Kubernetes tests of deployments by Helm and Argo CD. Only the soak builds Argo CD.

mod argo_cd;
pub mod example;
mod health;
mod helm_wait;
mod repository;
mod sync;

pub use argo_cd::ArgoCd;
pub use repository::Repository;

use anyhow::Result;

use crate::cluster::{Cluster, RunningCluster, lock_machine};
use crate::install::{install_crds, install_operator_chart};

/// The checks that need the CRDs and no operator.
pub fn check_without_operator(cluster: &Cluster) -> Result<()> {
    let cluster = &cluster.create_namespace("unobserved")?;
    example::check_overlays(cluster)?;
    helm_wait::check_unobserved(cluster)?;
    cluster
        .kubectl(&["delete", "namespace", &cluster.namespace, "--wait=false"])
        .map(drop)
}

#[test]
#[ignore = "builds Argo CD: make soak PART=gitops/argo-cd"]
fn helm_and_argo_cd_follow_the_status() -> Result<()> {
    let _lock = lock_machine();
    // The build would starve a running cluster.
    argo_cd::program()?;
    let cluster = RunningCluster::up()?;
    install_crds(&cluster)?;
    check_without_operator(&cluster)?;
    install_operator_chart(&cluster)?;
    helm_wait::check_observed(&cluster.create_namespace("gitops-helm")?)?;
    sync::check(&cluster.create_namespace("argocd")?)
}
