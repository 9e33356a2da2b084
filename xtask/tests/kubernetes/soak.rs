//! The soak tier. Run a test as root, after `.ci/e2e` has built, with
//! `cargo test --profile fast --locked --workspace --test kubernetes -- --ignored --nocapture NAME`.
//! The benchmarks are in `failover_bench` and `many`.

use anyhow::Result;
use quorate_world::raft_cluster::canary::{BAD, GOOD, KillPoint, image};

use crate::analyses::{argo_rollouts_is_installed, builds_are_judged};
use crate::audit::rights_are_the_least;
use crate::cluster::{Running, skipped, turn, wait};
use crate::experiments::{chaos_mesh_fails_members, chaos_mesh_takes_the_experiments};
use crate::install::{
    Tier, definitions_are_installed, it_has_what_it_needs, older_charts_are_installed,
    the_operator_is_installed, the_operator_is_upgraded,
};
use crate::interrupted::every_request_is_hit;
use crate::raft_cluster::RaftCluster;
use crate::tenants::{Tenant, nodes_are_cut_off_killed_and_drained};
use crate::upgrades::{load_build, load_release, on_one_of_its_own};
use crate::watched::{a_budget_that_burns_holds_upgrades_back, prometheus_has_an_operator};

/// Uses all bad images, and kills three operators in each scenario.
#[test]
#[ignore = "the long tier"]
fn a_raft_cluster_lives_through_what_a_cluster_does_to_it() -> Result<()> {
    let _turn = turn();
    let cluster = Running::up()?;
    definitions_are_installed(&cluster)?;
    prometheus_has_an_operator(&cluster)?;
    chaos_mesh_takes_the_experiments(&cluster)?;
    argo_rollouts_is_installed()?;
    the_operator_is_installed(&cluster)?;
    let demo: Box<dyn Tenant> = Box::new(RaftCluster::begin(&cluster)?);
    if !skipped("a node is cut off, killed and drained") {
        nodes_are_cut_off_killed_and_drained(&[&*demo])?;
    }
    demo.suffer(Tier::Soak)?;
    demo.end()?;
    if skipped("the audit log is read") {
        return Ok(());
    }
    rights_are_the_least(&cluster, Tier::Soak)
}

/// Starts with the older charts, and upgrades them to the next build under load.
#[test]
#[ignore = "the long tier"]
fn charts_experiments_and_budgets_do_what_they_say() -> Result<()> {
    let _turn = turn();
    let cluster = Running::up()?;
    older_charts_are_installed(&cluster)?;
    let example = RaftCluster::begin(&cluster)?;
    let (demo, load) = (&example.demo, &example.load);
    prometheus_has_an_operator(&cluster)?;
    chaos_mesh_takes_the_experiments(&cluster)?;
    load_release(GOOD)?;
    demo.window(load, "older charts upgraded", || {
        the_operator_is_upgraded(&cluster, &image(GOOD))?;
        it_has_what_it_needs(&cluster)?;
        wait("the members run the next build", || {
            Ok((demo.resource()?["status"]["currentVersion"] == "0.2.0").then_some(()))
        })?;
        demo.wait_ready()
    })?;
    chaos_mesh_fails_members(demo, load, Tier::Soak)?;
    if !skipped("a budget burns") {
        a_budget_that_burns_holds_upgrades_back(demo, load)?;
    }
    example.judge().map(drop)
}

/// Three runs, each of which kills the operator at a different point.
#[test]
#[ignore = "the long tier"]
fn argo_rollouts_judges_each_build() -> Result<()> {
    let _turn = turn();
    let cluster = Running::up()?;
    definitions_are_installed(&cluster)?;
    argo_rollouts_is_installed()?;
    the_operator_is_installed(&cluster)?;
    load_build(GOOD)?;
    BAD.iter().try_for_each(|(build, _)| load_build(build))?;
    for (run, kills) in KillPoint::ALL.into_iter().enumerate() {
        on_one_of_its_own(&cluster.make(&format!("run-{run}"))?, |demo, load| {
            // An analysis fails for the build that returns errors and for the slow one.
            builds_are_judged(demo, load, kills, 2, |tried| {
                BAD.iter().try_for_each(|bad| tried.expect_rollback(*bad))?;
                tried.expect_promotion()
            })
        })?;
    }
    Ok(())
}

/// Covers every request and both faults.
#[test]
#[ignore = "the long tier"]
fn an_interrupted_operator_ends_in_the_same_state() -> Result<()> {
    let _turn = turn();
    let cluster = Running::up()?;
    definitions_are_installed(&cluster)?;
    every_request_is_hit(&cluster)
}
