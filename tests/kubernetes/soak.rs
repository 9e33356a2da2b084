//! The long-running Kubernetes tests (`make soak`). Run one as root, after `.ci/e2e` has built, with `cargo test
//! --locked --workspace --test kubernetes -- --ignored --nocapture NAME`. The benchmarks are in `failover_bench` and `many`.

use anyhow::Result;
use quorate_testkit::raft_cluster::canary::{BAD, GOOD, KillPoint, image};

use crate::analyses::{analyse_builds, build_argo_rollouts, install_argo_rollouts};
use crate::audit::check_least_privilege;
use crate::cluster::{RunningCluster, lock_machine, skipped, wait};
use crate::command_table::check_lifecycles;
use crate::experiments::{install_chaos_mesh, run_pod_experiments};
use crate::install::{
    Tier, helm_test, install_crds, install_default_operator_chart, install_operator_chart, path,
    upgrade_operator,
};
use crate::interrupted::fail_every_request;
use crate::lab;
use crate::monitoring::{check_burning_budget_blocks_upgrades, install_prometheus_crds};
use crate::node_faults::{FaultTarget, run_node_faults};
use crate::raft_cluster::RaftCluster;
use crate::traces::check_model_matches_controller;
use crate::upgrades::{load_build, load_release, with_new_cluster};

/// Uses all bad images, and kills three operators in each scenario.
#[test]
#[ignore = "make soak PART=recovery/kills"]
fn a_raft_cluster_survives_every_cluster_fault() -> Result<()> {
    let _lock = lock_machine();
    build_argo_rollouts()?;
    let cluster = RunningCluster::up()?;
    install_crds(&cluster)?;
    install_prometheus_crds(&cluster)?;
    install_argo_rollouts()?;
    install_operator_chart(&cluster)?;
    let demo: Box<dyn FaultTarget> = Box::new(RaftCluster::start(&cluster)?);
    if !skipped("a node is cut off, killed and drained") {
        run_node_faults(&[&*demo])?;
    }
    demo.run_own_faults(Tier::Soak)?;
    demo.finish()?;
    if skipped("the audit log is read") {
        return Ok(());
    }
    check_least_privilege(&cluster, Tier::Soak)
}

/// Upgrades the charts to the next build under load.
#[test]
#[ignore = "make soak PART=upgrades/charts"]
fn chart_upgrades_experiments_and_error_budgets_work() -> Result<()> {
    let _lock = lock_machine();
    // The build takes several times as long beside a cluster under load.
    quorate_cluster::binary(path("").as_ref(), "chaos-controller-manager")?;
    let cluster = RunningCluster::up()?;
    install_crds(&cluster)?;
    install_default_operator_chart(&cluster)?;
    let example = RaftCluster::start(&cluster)?;
    let (demo, load) = (&example.demo, &example.load);
    install_prometheus_crds(&cluster)?;
    install_chaos_mesh(&cluster)?;
    load_release(GOOD)?;
    demo.measure_fault(load, "charts upgraded", || {
        upgrade_operator(&cluster, &image(GOOD))?;
        helm_test(&cluster)?;
        wait("the members run the next build", || {
            Ok((demo.resource()?["status"]["currentVersion"] == "1.2.0").then_some(()))
        })?;
        demo.wait_ready()
    })?;
    run_pod_experiments(demo, load)?;
    if !skipped("commands and lab plans that need Chaos Mesh") {
        check_lifecycles(&cluster.create_namespace("commands")?, Tier::Soak)?;
        lab::check_kill(&cluster.create_namespace("plan")?)?;
        lab::check_killed_run(&cluster.create_namespace("lab")?)?;
    }
    if !skipped("a budget burns") {
        check_burning_budget_blocks_upgrades(demo, load)?;
    }
    example.verify().map(drop)
}

/// Three runs, each of which kills the operator at a different point.
#[test]
#[ignore = "make soak PART=upgrades/analyses"]
fn argo_rollouts_analyses_each_build() -> Result<()> {
    let _lock = lock_machine();
    build_argo_rollouts()?;
    let cluster = RunningCluster::up()?;
    install_crds(&cluster)?;
    install_argo_rollouts()?;
    install_operator_chart(&cluster)?;
    load_build(GOOD)?;
    BAD.iter().try_for_each(|(build, _)| load_build(build))?;
    for (run, kills) in KillPoint::ALL.into_iter().enumerate() {
        with_new_cluster(
            &cluster.create_namespace(&format!("run-{run}"))?,
            |demo, load| {
                // An analysis fails for the build that returns errors and for the slow one.
                analyse_builds(demo, load, kills, 2, |tried| {
                    BAD.iter().try_for_each(|bad| tried.expect_rollback(*bad))?;
                    tried.expect_promotion()
                })
            },
        )?;
    }
    Ok(())
}

/// Covers every request and both faults.
#[test]
#[ignore = "make soak PART=recovery/requests"]
fn an_interrupted_operator_ends_in_the_same_state() -> Result<()> {
    let _lock = lock_machine();
    let cluster = RunningCluster::up()?;
    install_crds(&cluster)?;
    fail_every_request(&cluster)
}

#[test]
#[ignore = "make soak PART=kubernetes/operator"]
fn the_stateful_set_model_matches_the_real_controller() -> Result<()> {
    let _lock = lock_machine();
    check_model_matches_controller(&*RunningCluster::up()?)
}
