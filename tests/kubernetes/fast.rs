//! The Kubernetes end-to-end tests that CI runs (the fast tier). All scenarios share one cluster, and those that mostly wait run
//! in parallel namespaces.

use anyhow::Result;

use crate::analyses::install_argo_rollouts_crds;
use crate::audit::{check_least_privilege, check_sole_writer};
use crate::cache;
use crate::charts::check_charts_match_manifests;
use crate::client_listener;
use crate::cluster::{RunningCluster, external_loader, lock_machine, skipped};
use crate::command_table;
use crate::commit_log;
use crate::contract_table;
use crate::deleting_edits;
use crate::experiments::check_missing_chaos_mesh;
use crate::geo_store;
use crate::gitops;
use crate::images::check_image;
use crate::install::{
    Tier, install_crds, install_operator_chart, install_with_loaded_image, uninstall_all,
    upgrade_operator,
};
use crate::job_queue;
use crate::kind_fixture::IdleFixture;
use crate::kinds;
use crate::kv_store;
use crate::machine::{Machine, check_down_after_killed_up, check_nothing_is_left};
use crate::monitoring::{check_alert_fires_and_resolves, install_prometheus_crds};
use crate::node_faults::{FaultTarget, run_node_faults};
use crate::raft_cluster::{self, RaftCluster};
use crate::recovery;
use crate::stages::{Scenario, in_parallel, stage};
use crate::stream_processor;
use crate::validation::check_validation_cases;
use crate::web::Web;
use crate::web_app;

/// kubectl's user, which makes the test's own edits.
const TEST_USER: &str = "admin";
const COLLECTOR: &str = "system:serviceaccount:kube-system:generic-garbage-collector";

#[test]
fn one_cluster_serves_every_scenario() -> Result<()> {
    let _lock = lock_machine();
    let before = Machine::snapshot()?;
    let cluster = stage("the cluster starts", RunningCluster::up)?;
    let state = cluster.state()?.to_owned();
    install_crds(&cluster)?;
    let web = match skipped("a StatefulSet of the cluster's own") {
        true => None,
        false => Some(Web::make(&cluster)?),
    };
    stage("before an operator works", || {
        in_parallel(without_an_operator(&cluster, web.as_ref()))
    })?;
    stage(
        "Argo Rollouts' CRDs are installed",
        install_argo_rollouts_crds,
    )?;
    stage("the operator is installed", || {
        // `check_image` loads the image, but only into our own cluster.
        if web.is_some() {
            install_with_loaded_image(&cluster)
        } else {
            install_operator_chart(&cluster)
        }
    })?;

    // One example of each kind. They all go through the same node faults.
    let raft_cluster = stage("a RaftCluster serves", || RaftCluster::start(&cluster))?;
    if !skipped("an alert fires") {
        stage("an alert fires", || {
            check_alert_fires_and_resolves(&raft_cluster.demo)
        })?;
        install_prometheus_crds(&cluster)?;
        stage("the operator is upgraded", || {
            upgrade_operator(&cluster, "quorate.local/quorate:dev")
        })?;
    }
    // The longest table runs before the other kinds compete for the CPU.
    stage("kubectl quorate on a RaftCluster", || {
        command_table::check_running(raft_cluster.cluster(), "raftcluster")?;
        command_table::check_restricted_user(raft_cluster.cluster())
    })?;
    let mut targets: Vec<Box<dyn FaultTarget>> = vec![Box::new(raft_cluster)];
    let fixtures = stage("the other kinds serve", || kinds::create_all(&cluster))?;
    stage("kubectl quorate", || check_commands(&fixtures))?;
    for fixture in kinds::start_clients(fixtures)? {
        targets.push(Box::new(fixture));
    }
    let instances = [
        (raft_cluster::NAMESPACE, "demo"),
        (cache::NAMESPACE, "demo"),
        (commit_log::NAMESPACE, "demo"),
        (geo_store::NAMESPACE, "demo"),
        (job_queue::NAMESPACE, "demo"),
        (kv_store::NAMESPACE, "demo"),
        (stream_processor::NAMESPACE, "demo"),
    ];
    targets.extend(web.map(|web| Box::new(web) as Box<dyn FaultTarget>));
    if !skipped("a node is cut off, killed and drained") {
        let all: Vec<&dyn FaultTarget> = targets.iter().map(|target| &**target).collect();
        run_node_faults(&all)?;
    }
    let raft_cluster = targets.remove(0);
    let others = targets.into_iter().map(|target| -> Scenario<'_> {
        let run = move || {
            target.run_own_faults(Tier::Fast)?;
            target.finish()
        };
        ("verified and deleted", Box::new(run))
    });
    in_parallel(others.collect())?;
    // The RaftCluster's scenarios kill and pause operators, so they run alone.
    raft_cluster.run_own_faults(Tier::Fast)?;
    let mut small: Vec<Scenario<'_>> = vec![
        (
            "verified and deleted",
            Box::new(move || raft_cluster.finish()),
        ),
        (
            "a StreamProcessor matches DuckDB",
            Box::new(|| stream_processor::check(&cluster)),
        ),
        (
            "certificates are issued, and a backup is restored",
            Box::new(|| recovery::check(&cluster)),
        ),
        (
            "an edit that deletes data by a default is held",
            Box::new(|| deleting_edits::check(&cluster)),
        ),
        (
            "a WebApp uses a Cache",
            Box::new(|| web_app::check(&cluster)),
        ),
        (
            "a sample of the contract holds",
            Box::new(|| contract_table::check_sample(&cluster)),
        ),
    ];
    if !skipped("passwords and traces") {
        small.push((
            "passwords and traces",
            Box::new(|| client_listener::check(&cluster)),
        ));
    }
    if !skipped("commands that change a resource") {
        small.push((
            "commands that change a resource",
            Box::new(|| {
                command_table::check_lifecycles(&cluster.create_namespace("commands")?, Tier::Fast)
            }),
        ));
    }
    in_parallel(small)?;
    // Last, because its Pods need the CPU that the other kinds request.
    stage("a JobQueue runs jobs and Pods", || {
        job_queue::check(&cluster)
    })?;

    if !skipped("the audit log is read") {
        check_least_privilege(&cluster, Tier::Fast)?;
        for (namespace, instance) in instances {
            let cluster = cluster.within(namespace);
            check_sole_writer(&cluster, instance, &[TEST_USER, COLLECTOR])?;
        }
    }
    let namespaces = [
        raft_cluster::NAMESPACE,
        cache::NAMESPACE,
        commit_log::NAMESPACE,
        geo_store::NAMESPACE,
        job_queue::NAMESPACE,
        kv_store::NAMESPACE,
        stream_processor::NAMESPACE,
        recovery::NAMESPACE,
        web_app::NAMESPACE,
        deleting_edits::NAMESPACE,
        "mistakes",
    ];
    uninstall_all(&cluster, &namespaces)?;
    drop(cluster);
    if external_loader().is_some() {
        return Ok(());
    }
    stage("the cluster is torn down", || {
        check_nothing_is_left(&state, &before)?;
        check_down_after_killed_up(&state)?;
        check_nothing_is_left(&state, &before)
    })
}

fn check_commands(fixtures: &[IdleFixture]) -> Result<()> {
    let tables = fixtures
        .iter()
        .map(|IdleFixture { resource, .. }| -> Scenario<'_> {
            let check = || command_table::check_running(&resource.cluster, resource.kind);
            (resource.kind, Box::new(check))
        });
    in_parallel(tables.collect())
}

/// The scenarios that run before the operator is installed.
fn without_an_operator<'a>(cluster: &'a RunningCluster, web: Option<&'a Web>) -> Vec<Scenario<'a>> {
    let mut scenarios: Vec<Scenario<'a>> = vec![
        ("rules", Box::new(move || check_validation_cases(cluster))),
        (
            "charts",
            Box::new(move || check_charts_match_manifests(cluster)),
        ),
        (
            "GitOps",
            Box::new(move || gitops::check_without_operator(cluster)),
        ),
        (
            "experiments",
            Box::new(move || check_missing_chaos_mesh(cluster)),
        ),
    ];
    if let Some(web) = web {
        scenarios.push((
            "a StatefulSet",
            Box::new(move || web.runs_in_every_zone_with_names_and_volumes()),
        ));
        scenarios.push(("the image", Box::new(move || check_image(cluster))));
    }
    scenarios
}
