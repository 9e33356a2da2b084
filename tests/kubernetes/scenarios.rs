//! Runs single scenarios of the fast tier, without the node faults, so that a failure can be studied in minutes.

use anyhow::{Context, Result};

use crate::cluster::{Cluster, lock_machine};
use crate::install::{Tier, start_cluster};
use crate::kind_fixture::IdleFixture;
use crate::monitoring::install_prometheus_crds;
use crate::node_faults::FaultTarget;
use crate::raft_cluster::RaftCluster;
use crate::selection::assert_each_passes;
use crate::stages::stage;
use crate::{
    cache, client_listener, command_table, commit_log, contract_table, deleting_edits, geo_store,
    job_queue, kv_store, rate_limiter, recovery, stream_processor, validation, web_app,
};

type Check = fn(&Cluster) -> Result<()>;

const SCENARIOS: [(&str, Check); 14] = [
    ("validation", validation::check_validation_cases),
    ("raft-cluster", |cluster| {
        install_prometheus_crds(cluster)?;
        let target = RaftCluster::start(cluster)?;
        command_table::check_restricted_user(target.cluster())?;
        check_target(Box::new(target), "raftcluster")
    }),
    ("cache", |cluster| {
        cache::prepare(cluster)?;
        check_kind(cache::create(cluster)?)?;
        check_kind(rate_limiter::create(cluster)?)
    }),
    ("commit-log", |it| check_kind(commit_log::create(it)?)),
    ("geo-store", |it| check_kind(geo_store::create(it)?)),
    ("kv-store", |it| check_kind(kv_store::create(it)?)),
    ("stream-processor", stream_processor::check),
    ("job-queue", job_queue::check),
    ("web-app", web_app::check),
    ("recovery", recovery::check),
    ("deleting-edits", deleting_edits::check),
    ("contract", contract_table::check_sample),
    ("listener", client_listener::check),
    ("commands", |cluster| {
        command_table::check_lifecycles(&cluster.create_namespace("commands")?, Tier::Fast)
    }),
];

#[test]
#[ignore = "started by hand, to repeat the fast tier: see docs/internals/cluster.md"]
fn the_selected_scenarios_pass() -> Result<()> {
    let _lock = lock_machine();
    let cluster = start_cluster()?;
    let names = SCENARIOS.map(|(name, _)| name.to_owned());
    assert_each_passes(&names, |name| {
        let scenario = SCENARIOS.iter().find(|it| it.0 == name);
        stage(name, || scenario.context("unknown")?.1(&cluster)).is_ok()
    });
    Ok(())
}

fn check_kind(idle: IdleFixture) -> Result<()> {
    let kind = idle.resource.kind;
    check_target(Box::new(idle.start_clients()?), kind)
}

fn check_target(target: Box<dyn FaultTarget>, kind: &str) -> Result<()> {
    command_table::check_running(target.cluster(), kind)?;
    target.run_own_faults(Tier::Fast)?;
    target.finish()
}
