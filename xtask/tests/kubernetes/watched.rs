//! The rules that the operator applies, in a real Prometheus: somebody is told of a real fault, and that it is over.

use anyhow::{Context, Result, ensure};
use quorate_world::{Load, Prometheus, query_prometheus, signal};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::cluster::{Cluster, module, wait};
use crate::demo::Demo;
use crate::install::{PROMETHEUS, path};
use crate::pods::{pods, process};
use crate::together::meanwhile;

/// Members' health listener, which tells their metrics too.
const HEALTH: u16 = 7073;

const OPERATORS: &str = "app.kubernetes.io/name=quorate-operator";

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
        let found = prometheus.query("query?query=quorate_group_groups_led")?;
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

/// An objective that nobody can keep. The way back to the revision before is open; an upgrade and scheduled experiments wait, and
/// say why, until somebody overrides that.
pub fn a_budget_that_burns_holds_upgrades_back(demo: &Demo, load: &Load) -> Result<()> {
    let logs = |filter: &str| demo.patch(&json!({ "logging": { "filter": filter } }));
    let earlier = demo.resource()?["spec"]["logging"].take();
    demo.patch(&json!({ "slo": { "withinMs": 1, "latency": "99.9%" } }))?;
    demo.window(load, "a revision that reaches all members", || {
        logs("error")?;
        demo.wait_ready()
    })?;
    under_its_rules(demo, |prometheus| {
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
        })?;
        wait("the schedule may go on", || schedule_asks(demo).map(Some))
    })
}

/// What the Schedule asks before it kills. Its own pod cannot: there is no image of curl here.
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

/// Does something while a Prometheus follows the PrometheusRule that the operator has made.
pub fn under_its_rules<T>(demo: &Demo, act: impl FnOnce(&Prometheus) -> Result<T>) -> Result<T> {
    prometheus_operator_has_the_rules(demo)?;
    let name = format!("{}-rules", demo.set());
    let rules = demo.cluster.get(&["prometheusrule", &name])?["spec"].take();
    let operators = pods(&demo.cluster.within("quorate-system"), OPERATORS)?.into_values();
    let operators = operators.filter(|operator| !operator.address.is_empty());
    let operators = operators.map(|it| json!({ "targets": [format!("{}:8080", it.address)] }));
    beside(demo, rules, &operators.collect::<Vec<_>>(), act)
}

/// Does something while a Prometheus follows these rules, and the members to wherever they are: Debian's cannot ask Kubernetes for
/// that. Their series get the labels that the chart's PodMonitor gives them.
pub fn under_prometheus<T>(
    demo: &Demo,
    rules: Value,
    act: impl FnOnce(&Prometheus) -> Result<T>,
) -> Result<T> {
    beside(demo, rules, &[], act)
}

/// The same, with other targets beside the members.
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
