//! Runs the operator's rules in a real Prometheus: an alert fires on a real fault and resolves, and a burning error budget
//! blocks upgrades.

use anyhow::{Context, Result, ensure};
use quorate_world::{Load, Prometheus, query_prometheus, signal};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::cluster::{Cluster, module, wait};
use crate::demo::Demo;
use crate::install::{PROMETHEUS, path};
use crate::pods::{pods, process};
use crate::together::meanwhile;

/// The members' health port, which also serves metrics.
const HEALTH: u16 = 7073;

const OPERATORS: &str = "app.kubernetes.io/name=quorate-operator";

/// The source of the Prometheus operator's CRDs.
const MODULE: &str = "github.com/prometheus-operator/prometheus-operator@v0.85.0";
const DEFINITIONS: &str = "example/prometheus-operator-crd/monitoring.coreos.com_";

/// Pauses two of three members, so that there is no leader.
pub fn a_page_is_told_and_ends(demo: &Demo) -> Result<()> {
    let rules = wait("the operator has applied rules", || {
        let map = demo
            .cluster
            .get(&["configmap", &format!("{}-rules", demo.set())])?;
        Ok(map["data"]["rules.yaml"].as_str().map(str::to_owned))
    })?;
    under_prometheus(demo, serde_saphyr::from_str(&rules)?, |prometheus| {
        nobody_leads(demo, prometheus)
    })
}

fn nobody_leads(demo: &Demo, prometheus: &Prometheus) -> Result<()> {
    wait("its series are there", || {
        let found = prometheus.query("query?query=quorate_group_groups_led")?;
        let series = found["result"].as_array().map_or(0, Vec::len);
        Ok((series == 3).then_some(()))
    })?;
    // A slow first scrape looks like missing members, because minutes are scaled to seconds here.
    wait("no alert fires", || {
        let told = prometheus.pages()?;
        ensure!(told.is_empty(), "{told:?}");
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
    let told = wait("QuorateNoLeader fires", || {
        Ok(prometheus.pages()?.contains(&page).then_some(()))
    });
    for pid in stopped {
        signal(pid, Signal::CONT)?;
    }
    told?;
    wait("the alert resolves", || {
        Ok(prometheus.pages()?.is_empty().then_some(()))
    })?;
    demo.wait_ready()
}

/// Installs the Prometheus operator's CRDs, possibly while our operator is running.
pub fn prometheus_has_an_operator(cluster: &Cluster) -> Result<()> {
    let folder = module(MODULE)?;
    for kind in ["podmonitors", "prometheusrules"] {
        let definition = format!("{folder}/{DEFINITIONS}{kind}.yaml");
        cluster.kubectl(&["apply", "--server-side", "-f", &definition])?;
    }
    Ok(())
}

/// Waits until the operator has created a PrometheusRule.
pub fn prometheus_operator_has_the_rules(demo: &Demo) -> Result<()> {
    let name = format!("{}-rules", demo.set());
    wait("the operator has found the Prometheus operator", || {
        let rules = demo.cluster.get(&["prometheusrule", &name])?;
        Ok(rules["spec"]["groups"][0]["rules"][0]["record"]
            .is_string()
            .then_some(()))
    })
}

/// Sets an SLO that cannot be met. A rollback to the previous revision is still allowed. Upgrades and scheduled experiments
/// are blocked, with a reason, until the user overrides that.
pub fn a_budget_that_burns_holds_upgrades_back(demo: &Demo, load: &Load) -> Result<()> {
    let logs = |filter: &str| demo.patch(&json!({ "logging": { "filter": filter } }));
    let earlier = demo.resource()?["spec"]["logging"].take();
    demo.patch(&json!({ "slo": { "withinMs": 1, "latency": "99.9%" } }))?;
    demo.window(load, "a revision that reaches all members", || {
        logs("error")?;
        demo.wait_ready()
    })?;
    under_its_rules(demo, |prometheus| {
        wait("QuorateRequestsSlow fires", || {
            let is_told = prometheus.pages()?.contains(&"QuorateRequestsSlow".into());
            Ok(is_told.then_some(()))
        })?;
        let left = || Ok::<_, anyhow::Error>(demo.resource()?["status"]["budgetLeft"].take());
        let before = left()?;
        wait("the operator has queried the budget again", || {
            Ok((left()? != before).then_some(()))
        })?;
        println!("{}", demo.cluster.kubectl(&["get", demo.kind])?);
        wait("the schedule is refused", || {
            let said = schedule_asks(demo).err().map(|error| error.to_string());
            Ok(said.filter(|said| said.contains("BudgetBurns")))
        })?;
        demo.window(load, "back to the revision before", || {
            demo.patch(&json!({ "logging": earlier }))?;
            demo.wait_ready()
        })?;
        let members = demo.members()?;
        logs("warn")?;
        wait("the upgrade is refused", || {
            let told = demo.resource()?["status"]["conditions"].to_string();
            ensure!(told.contains("error budget is burning"), "{told}");
            Ok(Some(()))
        })?;
        load.wait_served()?;
        ensure!(demo.members()? == members, "a member was restarted");
        demo.window(load, "upgraded though the budget burns", || {
            let heedless = "quorate.dev/ignore-restart-blockers=true";
            demo.cluster
                .kubectl(&["annotate", demo.kind, demo.name, heedless])?;
            demo.wait_ready()
        })?;
        wait("the schedule may go on", || schedule_asks(demo).map(Some))
    })
}

/// Runs the query that the Schedule runs before it kills. Its own pod cannot, because the cluster has no curl image.
fn schedule_asks(demo: &Demo) -> Result<()> {
    let file = std::fs::read_to_string(path("chaos-mesh/raft-cluster/killed-every-hour.yaml"))?;
    let schedule: Value = serde_saphyr::from_str(&file)?;
    let arguments = &schedule["spec"]["workflow"]["templates"][0]["task"]["container"]["args"];
    let mut arguments = arguments.as_array().into_iter().flatten();
    let query = arguments.find_map(|argument| argument.as_str()?.strip_prefix("query="));
    let here = format!("{}/", demo.cluster.namespace);
    let query = query.context("its query")?.replace("default/", &here);
    query_prometheus(PROMETHEUS, "query", &[("query", &query)]).map(drop)
}

/// Runs `act` while a Prometheus evaluates the operator's PrometheusRule.
pub fn under_its_rules<T>(demo: &Demo, act: impl FnOnce(&Prometheus) -> Result<T>) -> Result<T> {
    prometheus_operator_has_the_rules(demo)?;
    let name = format!("{}-rules", demo.set());
    let rules = demo.cluster.get(&["prometheusrule", &name])?["spec"].take();
    let operators = pods(&demo.cluster.within("quorate-system"), OPERATORS)?.into_values();
    let operators = operators.filter(|operator| !operator.address.is_empty());
    let operators = operators.map(|it| json!({ "targets": [format!("{}:8080", it.address)] }));
    beside(demo, rules, &operators.collect::<Vec<_>>(), act)
}

/// Runs `act` while a Prometheus evaluates these rules. The test updates its targets, because Debian's build has no
/// Kubernetes service discovery. The series get the labels of the chart's PodMonitor.
pub fn under_prometheus<T>(
    demo: &Demo,
    rules: Value,
    act: impl FnOnce(&Prometheus) -> Result<T>,
) -> Result<T> {
    beside(demo, rules, &[], act)
}

/// Like [`under_prometheus`], with additional scrape targets.
fn beside<T>(
    demo: &Demo,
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
    meanwhile(|| prometheus.retarget(&targets()?), || act(&prometheus))
}
