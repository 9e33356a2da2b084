//! Runs the contract table on Kubernetes, each cell in its own namespace.

use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Result, ensure};

use crate::cluster::{Cluster, RunningCluster, lock_machine};
use crate::contract::table::{Cell, run_all, sample, selected};
use crate::contract::{Host, HostType};
use crate::install::{install_crds, install_operator_chart};

/// Rows whose cells run alone. A drain cordons a node, and `outage` times the operator, which
/// another row restarts.
const EXCLUSIVE_ROWS: [&str; 3] = ["drain", "drain-bound-volumes", "outage"];
/// The other cells mostly wait for a kubelet.
const PARALLEL_CELLS: usize = 4;

#[test]
#[ignore = "make soak PART=contract/kubernetes"]
fn the_contract_holds() -> Result<()> {
    let cells = selected(HostType::Kubernetes)?;
    if let Some(cluster) = RunningCluster::reused()? {
        return run_table(&cluster, cells);
    }
    let _lock = lock_machine();
    // With the kubelet's default, the operator sees a changed Secret long before the members do.
    let cluster = RunningCluster::up_with(&["--sync-period", "60", "--node-grace", "40"])?;
    install_crds(&cluster)?;
    install_operator_chart(&cluster)?;
    run_table(&cluster, cells)
}

/// Runs every cell, also after one has failed.
fn run_table(cluster: &Cluster, cells: Vec<Cell>) -> Result<()> {
    let (exclusive, shared): (Vec<Cell>, Vec<Cell>) = cells
        .into_iter()
        .partition(|cell| EXCLUSIVE_ROWS.contains(&cell.row.name));
    let mut failed = failed_cells(cluster, &shared, PARALLEL_CELLS);
    failed.extend(failed_cells(cluster, &exclusive, 1));
    ensure!(
        failed.is_empty(),
        "failed: QUORATE_CELLS={}",
        failed.join(",")
    );
    Ok(())
}

/// Runs the cells on this many threads, and returns the names of those that failed.
fn failed_cells(cluster: &Cluster, cells: &[Cell], threads: usize) -> Vec<String> {
    let next = AtomicUsize::new(0);
    let work = || -> Vec<String> {
        std::iter::from_fn(|| cells.get(next.fetch_add(1, Ordering::Relaxed)).copied())
            .filter(|cell| run_all(&[*cell], |cell| run(cluster, cell)).is_err())
            .map(Cell::name)
            .collect()
    };
    std::thread::scope(|scope| {
        let workers: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        workers
            .into_iter()
            .flat_map(|worker| worker.join().expect("a cell panicked"))
            .collect()
    })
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
