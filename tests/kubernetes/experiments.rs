//! Runs `chaos-mesh/` on the real Chaos Mesh: its webhooks validate every file, and the pod experiments are executed.

use anyhow::{Context, Result, ensure};
use quorate_testkit::{Load, Prometheus};
use serde_json::{Value, json};

use crate::cluster::{Cluster, cluster as cluster_command, run, skipped, wait};
use crate::install::{Tier, path};
use crate::monitoring::under_its_rules;
use crate::raft_fixture::RaftFixture;

/// Installs Chaos Mesh, and checks that it accepts every experiment.
pub fn install_chaos_mesh(cluster: &Cluster) -> Result<()> {
    if skipped("Chaos Mesh") {
        return Ok(());
    }
    println!("{}", run(cluster_command(&["chaos-mesh"]))?);
    let folder = path("chaos-mesh");
    let dry_run = cluster.kubectl(&["apply", "--dry-run=server", "--recursive", "-f", &folder])?;
    println!("{dry_run}");
    Ok(())
}

/// Runs the pod experiments, and checks their expected conditions and alerts. The clients' history is checked later.
pub fn run_pod_experiments(demo: &RaftFixture, load: &Load, tier: Tier) -> Result<()> {
    if skipped("Chaos Mesh") {
        return Ok(());
    }
    run_experiment(demo, load, "member-killed", None)?;
    match tier {
        Tier::Fast => Ok(()),
        Tier::Soak => ["member-gone", "no-quorum"].iter().try_for_each(|name| {
            under_its_rules(demo, |prometheus| {
                run_experiment(demo, load, name, Some(prometheus))
            })
        }),
    }
}

fn run_experiment(
    demo: &RaftFixture,
    load: &Load,
    name: &str,
    prometheus: Option<&Prometheus>,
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
            let prometheus =
                prometheus.context("alerts are expected, but Prometheus is not running")?;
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
