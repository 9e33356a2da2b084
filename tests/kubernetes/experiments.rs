//! Runs `chaos-mesh/` on the real Chaos Mesh: its webhooks validate every file, and the pod experiments are executed.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Stdio};

use anyhow::{Context, Result, ensure};
use quorate_testkit::{Load, Prometheus};
use serde_json::{Value, json};

use crate::cluster::{Cluster, cluster as cluster_command, run, skipped, wait};
use crate::install::path;
use crate::lab;
use crate::monitoring::under_its_rules;
use crate::raft_fixture::RaftFixture;

const MEMBER_KILLED: &str = "chaos-mesh/raft-cluster/member-killed.yaml";

/// Without Chaos Mesh, experiments and lab plans are refused.
pub fn check_missing_chaos_mesh(cluster: &Cluster) -> Result<()> {
    if skipped("Chaos Mesh is missing") {
        return Ok(());
    }
    let kill = load_experiment(MEMBER_KILLED, &cluster.namespace)?;
    expect_failure(start(cluster, &kill)?, "Chaos Mesh is not installed")?;
    lab::expect_refusal(cluster, "kill", "Chaos Mesh is not installed")
}

/// Installs Chaos Mesh, and checks that it accepts every experiment and every fault of the lab.
pub fn install_chaos_mesh(cluster: &Cluster) -> Result<()> {
    if skipped("Chaos Mesh") {
        return Ok(());
    }
    println!("{}", run(cluster_command(&["chaos-mesh"]))?);
    let folder = path("chaos-mesh");
    let dry_run = cluster.kubectl(&["apply", "--dry-run=server", "--recursive", "-f", &folder])?;
    println!("{dry_run}");
    lab::check_refusals(cluster)
}

/// Runs the pod experiments, and checks their expected conditions and alerts. The clients' history is checked later.
pub fn run_pod_experiments(demo: &RaftFixture, load: &Load) -> Result<()> {
    if skipped("Chaos Mesh") {
        return Ok(());
    }
    demo.measure_fault(load, MEMBER_KILLED, || check_kill(&demo.cluster))?;
    for name in ["member-gone", "no-quorum"] {
        under_its_rules(demo, |prometheus| {
            run_experiment(demo, load, name, prometheus)
        })?;
    }
    demo.measure_fault(load, "chaos run", || check_unfinished_runs(&demo.cluster))?;
    Ok(())
}

fn check_kill(cluster: &Cluster) -> Result<()> {
    let printed = run(cluster.quorate(&["chaos", "run", &path(MEMBER_KILLED)]))?;
    ensure!(
        printed.contains(" killed") && printed.contains("Ready again"),
        "{printed}"
    );
    let left = cluster.kubectl(&["get", "podchaos", "-o", "name"])?;
    ensure!(left.trim().is_empty(), "{left} remains");
    Ok(())
}

/// A fault that is not injected fails the run, and a fault outlives no killed run.
fn check_unfinished_runs(cluster: &Cluster) -> Result<()> {
    // It expects only that the resource stays Ready, and the test cluster has no chaos-daemon.
    let clock = load_experiment(
        "chaos-mesh/raft-cluster/clock-ahead.yaml",
        &cluster.namespace,
    )?;
    expect_failure(start(cluster, &clock)?, "did not inject")?;

    let mut failure = load_experiment(
        "chaos-mesh/raft-cluster/member-gone.yaml",
        &cluster.namespace,
    )?;
    failure["spec"]["duration"] = json!("20s");
    let (mut command, mut line) = (start(cluster, &failure)?, String::new());
    BufReader::new(command.stdout.as_mut().context("no output")?).read_line(&mut line)?;
    command.kill()?;
    command.wait()?;
    ensure!(line.contains("stopped for 20 s"), "{line}");
    let recovered = "--for=jsonpath={.status.experiment.containerRecords[0].recoveredCount}=1";
    cluster.kubectl(&["wait", "podchaos", "--all", recovered, "--timeout=180s"])?;
    cluster.kubectl(&["delete", "podchaos", "--all"])?;
    RaftFixture::new(cluster.clone(), "demo").wait_ready()
}

/// Starts `quorate -k chaos run`.
fn start(cluster: &Cluster, experiment: &Value) -> Result<Child> {
    let mut command = cluster.quorate(&["chaos", "run", "-"]);
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command.spawn()?;
    write!(child.stdin.take().context("no input")?, "{experiment}")?;
    Ok(child)
}

fn expect_failure(command: Child, cause: &str) -> Result<()> {
    let output = command.wait_with_output()?;
    let printed = String::from_utf8_lossy(&output.stderr);
    ensure!(
        !output.status.success() && printed.contains(cause),
        "{output:?}"
    );
    Ok(())
}

fn run_experiment(
    demo: &RaftFixture,
    load: &Load,
    name: &str,
    prometheus: &Prometheus,
) -> Result<()> {
    let file = &format!("chaos-mesh/raft-cluster/{name}.yaml");
    let experiment = load_experiment(file, &demo.cluster.namespace)?;
    let metadata = &experiment["metadata"];
    let name = metadata["name"].as_str().context("no name")?;
    let expected = metadata["annotations"]["quorate.dev/expected-conditions"].as_str();
    let expected = expected.context("no expected-conditions annotation")?;
    let (kind, status) = expected.split_once('=').context("no condition")?;
    let alerts = metadata["annotations"]["quorate.dev/expected-alerts"].as_str();
    let alerts = alerts.context("no expected-alerts annotation")?.split(", ");
    let observed = || -> Result<Value> {
        let resource = demo.resource()?;
        let observed = resource["status"]["conditions"].as_array();
        let observed = observed.and_then(|all| all.iter().find(|it| it["type"] == kind));
        Ok(observed.context("the condition is missing")?.clone())
    };
    demo.measure_fault(load, file, || {
        let before = wait(&format!("not yet {expected}"), || {
            Ok(Some(observed()?).filter(|observed| observed["status"] != status))
        })?;
        demo.cluster.apply(&experiment)?;
        let injected = "--for=condition=AllInjected";
        let injected = ["wait", "podchaos", name, injected, "--timeout=60s"];
        demo.cluster.kubectl(&injected)?;
        // The condition may have held only briefly, so compare the transition time.
        wait(&format!("{expected}, as {file} says"), || {
            let changed = observed()?["lastTransitionTime"] != before["lastTransitionTime"];
            Ok(changed.then_some(()))
        })?;
        for alert in alerts.filter(|alert| !alert.is_empty()) {
            wait(&format!("{alert}, as {file} says"), || {
                let observed = prometheus.firing(&["page", "ticket"])?;
                ensure!(
                    observed.iter().any(|observed| observed == alert),
                    "{observed:?}"
                );
                Ok(Some(()))
            })?;
        }
        // Chaos Mesh removes the fault before the object is deleted.
        demo.cluster.kubectl(&["delete", "podchaos", name])?;
        demo.wait_ready()
    })?;
    Ok(())
}

/// Loads an experiment, retargeted at this namespace.
fn load_experiment(file: &str, namespace: &str) -> Result<Value> {
    let text = std::fs::read_to_string(path(file))?;
    let mut experiment: Value = serde_saphyr::from_str(&text)?;
    experiment["metadata"]["namespace"] = json!(namespace);
    experiment["spec"]["selector"]["namespaces"] = json!([namespace]);
    Ok(experiment)
}
