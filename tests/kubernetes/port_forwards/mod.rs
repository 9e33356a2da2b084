//! `kv`, `kafka`, `jobs` and `console` with `-k`: TLS, credentials, refusals, large transfers and killed pods.

use std::process::Command;

use anyhow::{Result, ensure};

use crate::cluster::{Cluster, lock_machine};
use crate::install::start_cluster;

const SCENARIOS: [(&str, &str); 4] = [
    ("kv", include_str!("kv.sh")),
    ("kafka", include_str!("kafka.sh")),
    ("jobs", include_str!("jobs.sh")),
    ("console", include_str!("console.sh")),
];

#[test]
#[ignore = "it kills ten pods in turn: make soak PART=kubernetes/cli"]
fn clients_outlive_their_port_forwards() -> Result<()> {
    let _lock = lock_machine();
    let cluster = start_cluster()?;
    run_scenarios(&cluster)
}

fn run_scenarios(cluster: &Cluster) -> Result<()> {
    for (name, script) in SCENARIOS {
        // A deleted resource may leave its volumes, and two scenarios have a JobQueue.
        let cluster = cluster.create_namespace(&format!("port-forwards-{name}"))?;
        let dir = tempfile::tempdir()?;
        let status = Command::new("bash")
            .args(["-c", &[include_str!("common.sh"), script].concat()])
            .envs(cluster.environment())
            .env("NAMESPACE", &cluster.namespace)
            .current_dir(&dir)
            .status()?;
        ensure!(status.success(), "{name}.sh failed");
    }
    Ok(())
}
