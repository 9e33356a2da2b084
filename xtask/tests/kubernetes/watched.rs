//! The rules that the operator applies, in a real Prometheus: somebody is told of a real fault, and that it is over.

use anyhow::{Context, Result, ensure};
use quorate_world::{Load, Prometheus, signal};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::cluster::{Cluster, module, wait};
use crate::demo::Demo;
use crate::install::PROMETHEUS;
use crate::pods::process;
use crate::together::meanwhile;

/// Members' health listener, which tells their metrics too.
const HEALTH: u16 = 7073;

/// Where the Prometheus operator's definitions come from.
const MODULE: &str = "github.com/prometheus-operator/prometheus-operator@v0.85.0";
const DEFINITIONS: &str = "example/prometheus-operator-crd/monitoring.coreos.com_";

/// Two of three members stop, and no leader is left.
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
        let found = prometheus.asked("query?query=quorate_group_groups_led")?;
        let series = found["result"].as_array().map_or(0, Vec::len);
        Ok((series == 3).then_some(()))
    })?;
    // Where its first look took seconds, Prometheus has missed the members: minutes are seconds here.
    wait("nothing is wrong, and nobody is told", || {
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
    let told = wait("somebody is told that there is no leader", || {
        Ok(prometheus.pages()?.contains(&page).then_some(()))
    });
    for pid in stopped {
        signal(pid, Signal::CONT)?;
    }
    told?;
    wait("it is over", || {
        Ok(prometheus.pages()?.is_empty().then_some(()))
    })?;
    demo.wait_ready()
}

/// The Prometheus operator is installed while ours works.
pub fn prometheus_has_an_operator(cluster: &Cluster) -> Result<()> {
    let folder = module(MODULE)?;
    for kind in ["podmonitors", "prometheusrules"] {
        let definition = format!("{folder}/{DEFINITIONS}{kind}.yaml");
        cluster.kubectl(&["apply", "--server-side", "-f", &definition])?;
    }
    Ok(())
}

/// It takes the rules as they are.
pub fn prometheus_operator_has_the_rules(demo: &Demo) -> Result<()> {
    let name = format!("{}-rules", demo.set());
    wait("the operator has found the Prometheus operator", || {
        let rules = demo.cluster.get(&["prometheusrule", &name])?;
        Ok(rules["spec"]["groups"][0]["rules"][0]["record"]
            .is_string()
            .then_some(()))
    })
}

/// An objective that nobody can keep: an upgrade waits, and says why, until somebody overrides that.
pub fn a_budget_that_burns_holds_upgrades_back(demo: &Demo, load: &Load) -> Result<()> {
    demo.patch(&json!({ "slo": { "withinMs": 1, "latency": "99.9%" } }))?;
    demo.wait_ready()?;
    let rules = demo
        .cluster
        .get(&["prometheusrule", &format!("{}-rules", demo.set())])?;
    under_prometheus(demo, rules["spec"].clone(), |prometheus| {
        wait("somebody is told that requests are slow", || {
            let is_told = prometheus.pages()?.contains(&"QuorateRequestsSlow".into());
            Ok(is_told.then_some(()))
        })?;
        let left = || Ok::<_, anyhow::Error>(demo.resource()?["status"]["budgetLeft"].take());
        let before = left()?;
        wait("the operator has asked since", || {
            Ok((left()? != before).then_some(()))
        })?;
        println!("{}", demo.cluster.kubectl(&["get", demo.kind])?);
        let members = demo.members()?;
        demo.patch(&json!({ "logging": { "filter": "warn" } }))?;
        wait("the upgrade is refused", || {
            let told = demo.resource()?["status"]["conditions"].to_string();
            ensure!(told.contains("somebody is paged"), "{told}");
            Ok(Some(()))
        })?;
        load.wait_served()?;
        ensure!(demo.members()? == members, "a member was restarted");
        demo.window(load, "upgraded though the budget burns", || {
            let heedless = "quorate.dev/ignore-restart-blockers=true";
            demo.cluster
                .kubectl(&["annotate", demo.kind, demo.name, heedless])?;
            demo.wait_ready()
        })
    })?;
    Ok(())
}

/// Does something while a Prometheus follows these rules, and the members to wherever they are: Debian's cannot ask Kubernetes for
/// that. Their series get the labels that the chart's PodMonitor gives them.
pub fn under_prometheus<T>(
    demo: &Demo,
    rules: Value,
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
        Ok(members.collect())
    };
    let folder = tempfile::tempdir()?;
    let prometheus = Prometheus::start(folder.path(), PROMETHEUS, &targets()?, rules)?;
    meanwhile(|| prometheus.retarget(&targets()?), || act(&prometheus))
}
