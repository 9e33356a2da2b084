//! Runs the contract table on Kubernetes, each cell in its own namespace.

use anyhow::Result;

use crate::cluster::{Cluster, RunningCluster, lock_machine};
use crate::contract::table::{Cell, run_all, sample, selected};
use crate::contract::{Host, HostType};
use crate::install::{install_crds, install_operator_chart};

#[test]
#[ignore = "make soak PART=contract/kubernetes"]
fn the_contract_holds() -> Result<()> {
    let cells = selected(HostType::Kubernetes)?;
    if let Some(cluster) = RunningCluster::reused()? {
        return run_all(&cells, |cell| run(&cluster, cell));
    }
    let _lock = lock_machine();
    // With the kubelet's default, the operator sees a changed Secret long before the members do.
    let cluster = RunningCluster::up_with(&["--sync-period", "60", "--node-grace", "40"])?;
    install_crds(&cluster)?;
    install_operator_chart(&cluster)?;
    run_all(&cells, |cell| run(&cluster, cell))
}

pub fn check_sample(cluster: &Cluster) -> Result<()> {
    run_all(&sample(HostType::Kubernetes), |cell| run(cluster, cell))
}

fn run(cluster: &Cluster, cell: Cell) -> Result<()> {
    let name = cell.name().replace('/', "-").to_ascii_lowercase();
    let namespace = format!("{name}-{}", std::process::id());
    cluster.create_namespace(&namespace)?;
    let mut host = Host::kubernetes(&cluster.kubeconfig, &namespace, cluster.environment())?;
    let result = cell.run(&mut host);
    let deleted = cluster.kubectl(&["delete", "namespace", &namespace, "--wait=false"]);
    result.and(deleted.map(drop))
}
