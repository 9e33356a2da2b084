//! Outages on Kubernetes under a real Prometheus and Alertmanager, with the rules and the routes as they are shipped. No duration
//! is shortened, so all scenarios of `scenarios.yaml` run at once.

mod alertmanager;
mod dashboards;
mod expectations;
mod monitors;
mod process;
mod prometheus;
mod scenario;

use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use jiff::Timestamp;

use crate::analyses::{build_argo_rollouts, install_argo_rollouts};
use crate::cluster::{Cluster, RunningCluster, lock_machine, run, skipped};
use crate::install::{SYSTEM, install_crds, install_operator_chart, path};
use crate::monitoring::install_prometheus_crds;
use crate::stages::{poll_during, stage};
use alertmanager::Alertmanager;
use prometheus::Prometheus;
use scenario::Scenario;

/// How often Prometheus gets the cluster's monitors and rules.
const SYNC_INTERVAL: Duration = Duration::from_secs(10);

#[test]
#[ignore = "make soak PART=kubernetes/paging"]
fn an_outage_pages_once() -> Result<()> {
    let _lock = lock_machine();
    if skipped("Prometheus and Alertmanager") {
        return Ok(());
    }
    let scenarios = Scenario::read_all()?;
    // The builds would starve the cluster.
    let prometheus = quorate_cluster::binary(path("").as_ref(), "prometheus")?;
    let alertmanager = quorate_cluster::binary(path("").as_ref(), "alertmanager")?;
    build_argo_rollouts()?;
    let cluster = stage("the cluster starts", RunningCluster::up)?;
    install(&cluster)?;

    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("paging");
    if folder.exists() {
        std::fs::remove_dir_all(&folder)?;
    }
    std::fs::create_dir_all(&folder)?;
    let alertmanager = Alertmanager::start(&alertmanager, &folder)?;
    let prometheus = Prometheus::start(&prometheus, &folder, &cluster)?;
    let sync = || {
        std::thread::sleep(SYNC_INTERVAL);
        let synced = prometheus.sync(&cluster);
        synced.inspect_err(|error| println!("Prometheus keeps its configuration: {error:#}"))
    };
    let faults = poll_during(sync, || {
        run_all(scenarios, &cluster, &alertmanager, &folder)
    });

    let notifications = alertmanager.notifications();
    let mut mismatches = expectations::check_unrelated(scenarios, &notifications);
    for (scenario, fault) in scenarios.iter().zip(faults) {
        let found =
            fault.and_then(|it| expectations::check(scenario, it, &notifications, &prometheus));
        let found = found.unwrap_or_else(|error| vec![format!("{error:#}")]);
        mismatches.extend(found.iter().map(|it| format!("{}: {it}", scenario.name)));
    }
    for found in [prometheus.failing_rules(), dashboards::check(&prometheus)] {
        mismatches.extend(found.unwrap_or_else(|error| vec![format!("{error:#}")]));
    }
    if !mismatches.is_empty() {
        prometheus.print_history();
    }
    drop((prometheus, alertmanager));
    ensure!(
        mismatches.is_empty(),
        "{}\nPrometheus' data, the configurations and the logs are in {}",
        mismatches.join("\n"),
        folder.display()
    );
    Ok(std::fs::remove_dir_all(&folder)?)
}

fn install(cluster: &Cluster) -> Result<()> {
    install_crds(cluster)?;
    install_prometheus_crds(cluster)?;
    install_argo_rollouts()?;
    install_operator_chart(cluster)?;
    let chart = path("charts/quorate");
    let monitored = [
        "upgrade",
        "quorate",
        &chart,
        "--reuse-values",
        "--set=podMonitor.enabled=true",
    ];
    run(cluster.within(SYSTEM).helm(&monitored)).map(drop)
}

/// Runs every scenario to its end, even if another fails. Returns when each fault began.
fn run_all(
    scenarios: &'static [Scenario],
    cluster: &Cluster,
    alertmanager: &Alertmanager,
    folder: &Path,
) -> Vec<Result<Timestamp>> {
    println!("the scenarios start at {:.0}", Timestamp::now());
    std::thread::scope(|scope| {
        let start = |scenario: &'static Scenario| {
            let run = move || scenario.run(cluster, alertmanager, folder);
            scope.spawn(move || stage(&scenario.name, run))
        };
        let running: Vec<_> = scenarios.iter().map(start).collect();
        let ended = running.into_iter().map(|it| it.join());
        ended.map(|it| it.expect("a scenario panicked")).collect()
    })
}
