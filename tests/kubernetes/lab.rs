//! `quorate -k lab run`: Chaos Mesh injects the pod faults, and validates the others' objects.

use std::fs;
use std::process::Command;

use anyhow::{Result, ensure};
use tempfile::TempDir;

use crate::cluster::{Cluster, run, wait};

/// The faults that need chaos-daemon, which the test cluster lacks.
const DAEMON_FAULTS: [&str; 9] = [
    "partition",
    "delay",
    "corrupt-messages",
    "clock-skew",
    "disk-slow",
    "disk-error",
    "disk-full",
    "cpu-pressure",
    "memory-pressure",
];

/// The command that runs a plan with one fault, and the folder whose `run` gets the results.
fn lab_run(cluster: &Cluster, fault: &str, seconds: u64) -> Result<(Command, TempDir)> {
    let plan = format!(
        "target: {{kind: RaftCluster, spec: {{members: 3, resources: {{requests: {{cpu: 50m}}}}}}}}\n\
         workload: register\n\
         concurrency: 4\n\
         rate: 40\n\
         minOperations: 1\n\
         duration: {}s\n\
         nemeses: [{{fault: {fault}, interval: 2s, duration: {seconds}s}}]\n",
        seconds + 3
    );
    let folder = tempfile::tempdir()?;
    fs::write(folder.path().join("plan.yaml"), plan)?;
    let mut command = cluster.quorate(&["lab", "run", "plan.yaml", "--out", "run"]);
    command.current_dir(folder.path());
    Ok((command, folder))
}

/// No operator runs yet, so a refusal cannot have waited for the resource.
pub fn expect_refusal(cluster: &Cluster, fault: &str, cause: &str) -> Result<()> {
    let (mut command, _folder) = lab_run(cluster, fault, 1)?;
    let output = command.output()?;
    let has_cause = String::from_utf8_lossy(&output.stderr).contains(cause);
    ensure!(
        output.status.code() == Some(3) && has_cause,
        "{fault}: {output:?}"
    );
    Ok(())
}

/// The lab looks for the daemon only after the CRD and the webhooks have accepted its object.
pub fn check_refusals(cluster: &Cluster) -> Result<()> {
    for fault in DAEMON_FAULTS {
        expect_refusal(cluster, fault, "chaos-daemon, which is ready on no node")?;
    }
    expect_refusal(cluster, "power-loss", "Chaos Mesh has no power-loss fault")
}

pub fn check_kill(cluster: &Cluster) -> Result<()> {
    let (command, folder) = lab_run(cluster, "kill", 1)?;
    let printed = run(command)?;
    ensure!(printed.starts_with("valid"), "{printed}");
    let postmortem = fs::read_to_string(folder.path().join("run/postmortem.md"))?;
    ensure!(
        postmortem.contains("pod-kill deleted 1 pod"),
        "{postmortem}"
    );
    wait_until_empty(cluster)
}

/// Nothing remains of a run that is killed while it holds a fault.
pub fn check_killed_run(cluster: &Cluster) -> Result<()> {
    let (mut command, _folder) = lab_run(cluster, "pause", 600)?;
    let mut lab = command.spawn()?;
    let injected = wait("the fault is injected", || {
        cluster
            .kubectl(&["wait", "podchaos", "--all", "--for=condition=AllInjected"])
            .map(Some)
    });
    lab.kill()?;
    lab.wait()?;
    injected?;
    wait_until_empty(cluster)
}

fn wait_until_empty(cluster: &Cluster) -> Result<()> {
    wait("the lab's objects are deleted", || {
        let left = cluster.kubectl(&[
            "get",
            "podchaos,raftclusters,pods,pvc,secrets",
            "-o",
            "name",
        ])?;
        ensure!(left.trim().is_empty(), "{left}");
        Ok(Some(()))
    })
}
