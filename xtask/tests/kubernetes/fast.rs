//! The fast tier, which CI runs. All scenarios share one cluster, and those that mostly wait run in parallel namespaces.

use anyhow::Result;

use crate::analyses::argo_rollouts_is_installed;
use crate::audit::{only_the_operator_writes, rights_are_the_least};
use crate::cache;
use crate::charts::charts_hold_what_the_files_hold;
use crate::cluster::{Running, foreign, skipped, turn};
use crate::commit_log;
use crate::experiments::chaos_mesh_takes_the_experiments;
use crate::images::our_image_runs_on_every_node_and_has_no_shell;
use crate::install::{
    Tier, all_is_uninstalled, definitions_are_installed, the_operator_is_installed,
    the_operator_is_upgraded,
};
use crate::interrupted::requests_that_are_drawn_are_hit;
use crate::judged::the_api_server_judges_as_the_tables_say;
use crate::machine::{Machine, nothing_is_left, what_was_killed_half_way_up_can_be_taken_down};
use crate::raft_cluster::{self, RaftCluster};
use crate::rate_limiter;
use crate::tenants::{Tenant, nodes_are_cut_off_killed_and_drained};
use crate::together::{Scenario, stage, together};
use crate::traces::the_model_and_the_controller_come_to_the_same;
use crate::watched::{a_page_is_told_and_ends, prometheus_has_an_operator};
use crate::web::Web;

/// kubectl's user, which makes the test's own edits.
const BY_HAND: &str = "admin";
const COLLECTOR: &str = "system:serviceaccount:kube-system:generic-garbage-collector";

#[test]
fn one_cluster_serves_every_scenario() -> Result<()> {
    let _turn = turn();
    let before = Machine::look()?;
    let cluster = stage("the cluster starts", Running::up)?;
    let state = cluster.state()?.to_owned();
    definitions_are_installed(&cluster)?;
    let web = match skipped("a StatefulSet of the cluster's own") {
        true => None,
        false => Some(Web::make(&cluster)?),
    };
    stage("before an operator works", || {
        together(without_an_operator(&cluster, web.as_ref()))
    })?;
    stage("Argo Rollouts is installed", argo_rollouts_is_installed)?;
    stage("the operator is installed", || {
        the_operator_is_installed(&cluster)
    })?;

    // One example of each kind. They all go through the same node faults.
    let raft_cluster = stage("a RaftCluster serves", || RaftCluster::begin(&cluster))?;
    if !skipped("an alert fires") {
        stage("an alert fires", || {
            a_page_is_told_and_ends(&raft_cluster.demo)
        })?;
        prometheus_has_an_operator(&cluster)?;
        stage("the operator is upgraded", || {
            the_operator_is_upgraded(&cluster, "quorate.local/quorate:dev")
        })?;
    }
    let mut tenants: Vec<Box<dyn Tenant>> = vec![Box::new(raft_cluster)];
    let cache = stage("a Cache serves", || cache::begin(&cluster))?;
    let limiter = stage("a RateLimiter serves", || rate_limiter::begin(&cluster))?;
    let log = stage("a CommitLog serves", || commit_log::begin(&cluster))?;
    for resident in [cache, limiter, log] {
        tenants.push(Box::new(resident));
    }
    let instances = [
        (raft_cluster::NAMESPACE, "demo"),
        (cache::NAMESPACE, "demo"),
        (commit_log::NAMESPACE, "demo"),
    ];
    tenants.extend(web.map(|web| Box::new(web) as Box<dyn Tenant>));
    if !skipped("a node is cut off, killed and drained") {
        let all: Vec<&dyn Tenant> = tenants.iter().map(|tenant| &**tenant).collect();
        nodes_are_cut_off_killed_and_drained(&all)?;
    }
    for tenant in &tenants {
        tenant.suffer(Tier::Fast)?;
    }
    for tenant in tenants {
        stage("verified and deleted", || tenant.end())?;
    }

    if !skipped("the audit log is read") {
        rights_are_the_least(&cluster, Tier::Fast)?;
        for (namespace, instance) in instances {
            let cluster = cluster.within(namespace);
            only_the_operator_writes(&cluster, instance, &[BY_HAND, COLLECTOR])?;
        }
    }
    let namespaces = [
        raft_cluster::NAMESPACE,
        cache::NAMESPACE,
        commit_log::NAMESPACE,
        "mistakes",
    ];
    all_is_uninstalled(&cluster, &namespaces)?;
    drop(cluster);
    if foreign().is_some() {
        return Ok(());
    }
    stage("the cluster is torn down", || {
        nothing_is_left(&state, &before)?;
        what_was_killed_half_way_up_can_be_taken_down(&state)?;
        nothing_is_left(&state, &before)
    })
}

/// The scenarios that run before the operator is installed. Some start their own operators.
fn without_an_operator<'a>(cluster: &'a Running, web: Option<&'a Web>) -> Vec<Scenario<'a>> {
    let mut scenarios: Vec<Scenario<'a>> = vec![
        (
            "rules",
            Box::new(move || the_api_server_judges_as_the_tables_say(cluster)),
        ),
        (
            "charts",
            Box::new(move || charts_hold_what_the_files_hold(cluster)),
        ),
        (
            "traces of the model",
            Box::new(move || the_model_and_the_controller_come_to_the_same(cluster)),
        ),
        (
            "experiments",
            Box::new(move || chaos_mesh_takes_the_experiments(cluster)),
        ),
    ];
    if let Some(web) = web {
        scenarios.push((
            "a StatefulSet",
            Box::new(move || web.runs_in_every_zone_with_names_and_volumes()),
        ));
        scenarios.push((
            "the image",
            Box::new(move || our_image_runs_on_every_node_and_has_no_shell(cluster)),
        ));
    }
    scenarios.push((
        "interrupted operators",
        Box::new(move || requests_that_are_drawn_are_hit(cluster)),
    ));
    scenarios
}
