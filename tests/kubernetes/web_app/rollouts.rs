//! Canary and blue-green rollouts by Argo Rollouts, and the error budget gate, with a real Prometheus.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_plan::INSTANCE;
use quorate_testkit::Credentials;
use quorate_testkit::Prometheus;
use serde_json::{Value, json};

use super::decisions;
use super::fixture::{check_no_drift, create, wait_for_new_pods, wait_for_reason};
use crate::cluster::{Cluster, run, wait};
use crate::install::PROMETHEUS;
use crate::pods::pods;
use crate::resource::Resource;
use crate::service_load::fails_no_request;
use crate::stages::{in_parallel, poll_during};

const METRICS: &str = "/cgi-bin/metrics";

pub fn check(cluster: &Cluster) -> Result<()> {
    let rate = |labels| {
        format!("rate(http_server_request_duration_seconds_count{{$pods{labels}}}[$window])")
    };
    let queries =
        json!({ "requests": rate(""), "errors": rate(r#",http_response_status_code="500""#) });
    let standard = json!({ "monitoring": { "path": METRICS, "scrapeInterval": "1s" }, "slo": { "minFailures": 3 } });
    let mut custom = standard.clone();
    custom["slo"]["queries"] = queries;
    let with_rollout = |rollout: Value, env: Value| {
        let mut spec = standard.clone();
        spec["rollout"] = rollout;
        spec["env"] = env["env"].clone();
        spec
    };
    let switching = |seconds: u32| json!({ "strategy": "BlueGreen", "analyseSeconds": seconds, "minRequests": 3 });
    let slow = with_rollout(
        switching(decisions::LONG_ANALYSIS_SECONDS),
        answering("200"),
    );
    let slow = create(cluster, "slow", slow)?;
    let failing = create(
        cluster,
        "failing",
        with_rollout(switching(15), answering("500")),
    )?;
    let steps = json!({ "steps": [{ "weight": 50, "pause": true }], "analyseSeconds": 15, "minRequests": 0 });
    let stepped = create(cluster, "stepped", with_rollout(steps, answering("200")))?;
    let canary = create(cluster, "canary", standard)?;
    let blue_green = create(cluster, "blue-green", custom.clone())?;
    let gated = create(cluster, "gated", custom)?;

    let rules = wait("the rules", || {
        Ok(Some(
            cluster.get(&["prometheusrule", "gated-web-rules"])?["spec"].take(),
        ))
    })?;
    let folder = tempfile::tempdir()?;
    let prometheus = Prometheus::start(folder.path(), PROMETHEUS, &json!([]), rules)?;
    let load_and_scrape = || {
        let apps = [&canary, &blue_green, &gated, &slow, &failing, &stepped];
        let selector = format!("{INSTANCE} in ({})", apps.map(|app| app.name).join(","));
        let mut targets = Vec::new();
        for pod in pods(cluster, &selector)?.into_values() {
            if pod.address.is_empty() {
                continue;
            }
            let address = format!("{}:8080", pod.address);
            // A pod may be starting or stopping.
            let _ = request(&address);
            let labels = json!({ "namespace": cluster.namespace, "pod": pod.pod, "__metrics_path__": METRICS });
            targets.push(json!({ "targets": [address], "labels": labels }));
        }
        prometheus.retarget(&json!(targets))
    };
    poll_during(load_and_scrape, || {
        in_parallel(vec![
            ("canary", Box::new(|| check_strategy(&canary, "Canary"))),
            (
                "blue-green",
                Box::new(|| check_strategy(&blue_green, "BlueGreen")),
            ),
            (
                "the error budget",
                Box::new(|| check_gate(&gated, &prometheus)),
            ),
            (
                "no metrics, and a long analysis",
                Box::new(|| decisions::check_unscraped_and_long(&slow)),
            ),
            (
                "an inconclusive switch",
                Box::new(|| decisions::check_inconclusive_switch(&failing)),
            ),
            (
                "a canary's commands",
                Box::new(|| decisions::check_canary_commands(&stepped)),
            ),
        ])
    })
}

fn request(address: &str) -> Result<usize> {
    let timeout = Duration::from_millis(200);
    let mut stream = TcpStream::connect_timeout(&address.parse()?, timeout)?;
    stream.set_read_timeout(Some(timeout))?;
    stream.write_all(b"GET /cgi-bin/work HTTP/1.0\r\n\r\n")?;
    Ok(stream.read_to_end(&mut Vec::new())?)
}

/// A revision that answers with this status.
pub(super) fn answering(status: &str) -> Value {
    json!({ "env": [{ "name": "STATUS", "value": status }] })
}

fn check_strategy(app: &Resource, strategy: &str) -> Result<()> {
    let replace_pods = |spec: Value| {
        let service = format!("{}-web", app.name);
        fails_no_request(
            &app.cluster,
            &service,
            &Credentials::default(),
            &[("/?[1-20]", &[])],
            || wait_for_new_pods(app, || app.patch(&spec)),
        )
    };
    app.wait_ready()?;
    replace_pods(
        json!({ "rollout": { "strategy": strategy, "analyseSeconds": 20, "minRequests": 3 } }),
    )?;
    let stable = app.members()?;
    app.patch(&answering("500"))?;
    wait_for_reason(app, "RolledBack", "http-availability")?;
    let pods = app.members()?;
    ensure!(
        stable.keys().all(|pod| pods.contains_key(pod)),
        "a stable pod was replaced"
    );
    let status = ["rollout", "status", "webapp", app.name, "--watch"];
    ensure!(run(app.cluster.quorate(&status)).is_err());
    replace_pods(answering("201"))?;

    app.patch(&json!({ "rollout": { "minRequests": 1_000_000 }, "env": answering("202")["env"] }))?;
    let reason = if strategy == "Canary" {
        "RolloutPaused"
    } else {
        "RolledBack"
    };
    wait_for_reason(app, reason, "minRequests")?;
    check_no_drift(app)?;
    replace_pods(json!({ "rollout": null }))?;
    app.delete()
}

fn check_gate(app: &Resource, prometheus: &Prometheus) -> Result<()> {
    app.wait_ready()?;
    wait_for_new_pods(app, || app.patch(&answering("500")))?;
    wait("QuorateRequestsFail fires", || {
        Ok(prometheus
            .pages()?
            .contains(&"QuorateRequestsFail".into())
            .then_some(()))
    })?;
    let left = || anyhow::Ok(app.resource()?["status"]["errorBudgetRemaining"].take());
    let before = left()?;
    wait("the operator has queried the budget again", || {
        Ok((left()? != before).then_some(()))
    })?;
    let pods = app.members()?;
    app.patch(&answering("201"))?;
    wait_for_reason(app, "BudgetBurns", "burning")?;
    ensure!(app.members()?.keys().eq(pods.keys()), "a pod was replaced");
    wait_for_new_pods(app, || app.patch(&json!({ "env": null })))?;
    app.delete()
}
