//! Runs the operator's rules in a real Prometheus: an alert fires on a real fault and resolves, and a burning error budget
//! blocks upgrades.

use anyhow::{Context, Result, ensure};
use quorate_testkit::{Load, Prometheus, query_prometheus, signal};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::cluster::{Cluster, go_module, wait};
use crate::install::{PROMETHEUS, path};
use crate::pods::{pods, process};
use crate::raft_fixture::RaftFixture;
use crate::stages::poll_during;

/// The members' health port, which also serves metrics.
const HEALTH: u16 = 7073;

const OPERATORS: &str = "app.kubernetes.io/name=quorate-operator";

/// The source of the Prometheus operator's CRDs.
const MODULE: &str = "github.com/prometheus-operator/prometheus-operator@v0.96.0";
const DEFINITIONS: &str = "example/prometheus-operator-crd/monitoring.coreos.com_";

/// Pauses two of three members, so that there is no leader.
pub fn check_alert_fires_and_resolves(demo: &RaftFixture) -> Result<()> {
    let rules = wait("the operator has applied rules", || {
        let map = demo
            .cluster
            .get(&["configmap", &format!("{}-rules", demo.stateful_set_name())])?;
        Ok(map["data"]["rules.yaml"].as_str().map(str::to_owned))
    })?;
    under_prometheus(demo, serde_saphyr::from_str(&rules)?, |prometheus| {
        check_no_leader_alert(demo, prometheus)
    })
}

fn check_no_leader_alert(demo: &RaftFixture, prometheus: &Prometheus) -> Result<()> {
    wait("the series exist", || {
        let found = prometheus.query("query?query=quorate_group_groups_led")?;
        let series = found["result"].as_array().map_or(0, Vec::len);
        Ok((series == 3).then_some(()))
    })?;
    // A slow first scrape looks like missing members, because minutes are scaled to seconds here.
    wait("no alert fires", || {
        let observed = prometheus.pages()?;
        ensure!(observed.is_empty(), "{observed:?}");
        Ok(Some(()))
    })?;

    let members = demo.members()?;
    let stopped = members.keys().take(2).map(|pod| {
        let found = process("quorate-raft-cluster", &format!("QUORATE_NAME={pod}"))?;
        found.with_context(|| format!("{pod} runs nowhere"))
    });
    let stopped = stopped.collect::<Result<Vec<_>>>()?;
    for pid in &stopped {
        signal(*pid, Signal::STOP)?;
    }
    let page = "QuorateNoLeader".to_owned();
    let observed = wait("QuorateNoLeader fires", || {
        Ok(prometheus.pages()?.contains(&page).then_some(()))
    });
    for pid in stopped {
        signal(pid, Signal::CONT)?;
    }
    observed?;
    wait("the alert resolves", || {
        Ok(prometheus.pages()?.is_empty().then_some(()))
    })?;
    demo.wait_ready()
}

/// Installs the Prometheus operator's CRDs, possibly while our operator is running.
pub fn install_prometheus_crds(cluster: &Cluster) -> Result<()> {
    let folder = go_module(MODULE)?;
    for kind in ["podmonitors", "prometheusrules", "servicemonitors"] {
        let definition = format!("{folder}/{DEFINITIONS}{kind}.yaml");
        cluster.kubectl(&["apply", "--server-side", "-f", &definition])?;
    }
    Ok(())
}

/// Waits until the operator has created a PrometheusRule.
pub fn wait_for_prometheus_rule(demo: &RaftFixture) -> Result<()> {
    let name = format!("{}-rules", demo.stateful_set_name());
    wait("the operator has found the Prometheus operator", || {
        let rules = demo.cluster.get(&["prometheusrule", &name])?;
        Ok(rules["spec"]["groups"][0]["rules"][0]["record"]
            .is_string()
            .then_some(()))
    })
}

/// Sets an SLO that cannot be met. A rollback to the previous revision is still allowed. Upgrades and scheduled experiments
/// are blocked, with a reason, until the user overrides that.
pub fn check_burning_budget_blocks_upgrades(demo: &RaftFixture, load: &Load) -> Result<()> {
    let logs = |filter: &str| demo.patch(&json!({ "logging": { "filter": filter } }));
    let earlier = demo.resource()?["spec"]["logging"].take();
    demo.patch(&json!({ "slo": { "withinMs": 1, "latency": "99.9%" } }))?;
    demo.measure_fault(load, "a revision that reaches all members", || {
        logs("error")?;
        demo.wait_ready()
    })?;
    under_its_rules(demo, |prometheus| {
        wait("QuorateRequestsSlow fires", || {
            let is_firing = prometheus.pages()?.contains(&"QuorateRequestsSlow".into());
            Ok(is_firing.then_some(()))
        })?;
        let left =
            || Ok::<_, anyhow::Error>(demo.resource()?["status"]["errorBudgetRemaining"].take());
        let before = left()?;
        wait("the operator has queried the budget again", || {
            Ok((left()? != before).then_some(()))
        })?;
        println!("{}", demo.cluster.kubectl(&["get", demo.kind])?);
        wait("the schedule is refused", || {
            let printed = run_schedule_query(demo)
                .err()
                .map(|error| error.to_string());
            Ok(printed.filter(|printed| printed.contains("BudgetBurns")))
        })?;
        demo.measure_fault(load, "back to the revision before", || {
            demo.patch(&json!({ "logging": earlier }))?;
            demo.wait_ready()
        })?;
        let members = demo.members()?;
        logs("warn")?;
        wait("the upgrade is refused", || {
            let observed = demo.resource()?["status"]["conditions"].to_string();
            ensure!(observed.contains("error budget is burning"), "{observed}");
            Ok(Some(()))
        })?;
        load.wait_served()?;
        ensure!(demo.members()? == members, "a member was restarted");
        demo.measure_fault(load, "upgraded though the budget burns", || {
            let override_annotation = "quorate.dev/ignore-restart-blockers=true";
            demo.cluster
                .kubectl(&["annotate", demo.kind, demo.name, override_annotation])?;
            demo.wait_ready()
        })?;
        wait("the schedule may go on", || {
            run_schedule_query(demo).map(Some)
        })
    })
}

/// Runs the query that the Schedule runs before it kills. Its own pod cannot, because the cluster has no curl image.
fn run_schedule_query(demo: &RaftFixture) -> Result<()> {
    let file = std::fs::read_to_string(path("chaos-mesh/raft-cluster/killed-every-hour.yaml"))?;
    let schedule: Value = serde_saphyr::from_str(&file)?;
    let arguments = &schedule["spec"]["workflow"]["templates"][0]["task"]["container"]["args"];
    let mut arguments = arguments.as_array().into_iter().flatten();
    let query = arguments.find_map(|argument| argument.as_str()?.strip_prefix("query="));
    let here = format!("{}/", demo.cluster.namespace);
    let query = query.context("no query")?.replace("default/", &here);
    query_prometheus(PROMETHEUS, "query", &[("query", &query)]).map(drop)
}

/// Runs `act` while a Prometheus evaluates the operator's PrometheusRule.
pub fn under_its_rules<T>(
    demo: &RaftFixture,
    act: impl FnOnce(&Prometheus) -> Result<T>,
) -> Result<T> {
    wait_for_prometheus_rule(demo)?;
    let name = format!("{}-rules", demo.stateful_set_name());
    let rules = demo.cluster.get(&["prometheusrule", &name])?["spec"].take();
    let operators = pods(&demo.cluster.within("quorate-system"), OPERATORS)?.into_values();
    let operators = operators.filter(|operator| !operator.address.is_empty());
    let operators = operators.map(|it| json!({ "targets": [format!("{}:8080", it.address)] }));
    with_targets(demo, rules, &operators.collect::<Vec<_>>(), act)
}

/// Runs `act` while a Prometheus evaluates these rules. The test updates its targets, because Debian's build has no
/// Kubernetes service discovery. The series get the labels of the chart's PodMonitor.
pub fn under_prometheus<T>(
    demo: &RaftFixture,
    rules: Value,
    act: impl FnOnce(&Prometheus) -> Result<T>,
) -> Result<T> {
    with_targets(demo, rules, &[], act)
}

/// Like [`under_prometheus`], with additional scrape targets.
fn with_targets<T>(
    demo: &RaftFixture,
    rules: Value,
    others: &[Value],
    act: impl FnOnce(&Prometheus) -> Result<T>,
) -> Result<T> {
    let targets = || -> Result<Value> {
        let members = demo.members()?.into_values();
        let members = members.filter(|member| !member.address.is_empty()).map(|member| {
            json!({
                "targets": [format!("{}:{HEALTH}", member.address)],
                "labels": { "namespace": demo.cluster.namespace, "pod": member.pod, "revision": member.revision },
            })
        });
        Ok(members.chain(others.iter().cloned()).collect())
    };
    let folder = tempfile::tempdir()?;
    let prometheus = Prometheus::start(folder.path(), PROMETHEUS, &targets()?, rules)?;
    poll_during(|| prometheus.retarget(&targets()?), || act(&prometheus))
}
