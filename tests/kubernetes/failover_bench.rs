//! Kubernetes benchmark: write unavailability over many failovers, and throughput compared with `quorate up`. CI does not run it.
//! Run it as root, after `.ci/e2e` has built: `cargo test --locked --workspace --test kubernetes -- --ignored
//! --nocapture ten_runs`.

use std::time::Duration;

use anyhow::Result;

use crate::cluster::{RunningCluster, lock_machine, run, skipped, xtask};
use crate::install::{install_crds, install_operator_chart};
use crate::node_faults::kill_node;
use crate::raft_cluster::RaftCluster;

const RUNS: usize = 10;

#[test]
#[ignore = "a benchmark: see docs/performance.md"]
fn ten_runs_of_a_pods_deletion_and_a_nodes_loss() -> Result<()> {
    let _lock = lock_machine();
    if skipped("nodes are killed") {
        return Ok(());
    }
    let cluster = RunningCluster::up()?;
    install_crds(&cluster)?;
    install_operator_chart(&cluster)?;
    let example = RaftCluster::start(&cluster)?;
    let mut deleted = Vec::new();
    for _ in 0..RUNS {
        deleted.push(example.delete_leader()?);
    }
    let mut lost = Vec::new();
    for _ in 0..RUNS {
        lost.push(kill_node(&[&example])?);
    }
    let demo = example.verify()?;
    // Both run on the same machine.
    let endpoints = demo.endpoints()?.join(",");
    let bench = "bench raft-cluster --profile dev --seconds 5 --clients 1,100 --failovers 0";
    let bench: Vec<_> = bench.split(' ').collect();
    println!("through the cluster");
    let through = ["--endpoints", endpoints.as_str()];
    println!("{}", run(xtask(&[&bench[..], &through].concat()))?);
    println!("under `quorate up`");
    println!("{}", run(xtask(&bench))?);
    print_summary("the leader's pod deleted", deleted);
    print_summary("the leader's node killed", lost);
    Ok(())
}

fn print_summary(fault: &str, mut times: Vec<Duration>) {
    times.sort();
    println!(
        "{RUNS} times {fault}: seconds without writes min {:.2}, median {:.2}, max {:.2}",
        times[0].as_secs_f64(),
        times[RUNS / 2].as_secs_f64(),
        times[RUNS - 1].as_secs_f64()
    );
}
