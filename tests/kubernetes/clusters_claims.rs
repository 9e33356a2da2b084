//! Kubernetes tests: adoption of retained PersistentVolumeClaims, a Cache's scale subresource, and a RateLimiter with the largest
//! rule set.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use quorate_plan::ADOPT_CLAIMS;
use quorate_testkit::condition;
use serde_json::{Value, json};

use crate::cluster::{Cluster, RunningCluster, lock_machine, wait};
use crate::commit_log::{self, consume_from_pod, produce_from_pod};
use crate::install::{install_crds, install_operator_chart};
use crate::misconfiguration::check_mistakes_are_reported;
use crate::resource::Resource;

#[test]
#[ignore = "make soak PART=recovery/restore"]
fn claims_are_adopted_and_a_cache_scales_by_shards() -> Result<()> {
    let _lock = lock_machine();
    let cluster = RunningCluster::up()?;
    install_crds(&cluster)?;
    install_operator_chart(&cluster)?;
    let cluster = &*cluster;
    let scenarios: [fn(&Cluster) -> Result<()>; 5] = [
        a_raft_cluster_serves_its_keys_again,
        a_commit_log_serves_its_records_again,
        the_scale_subresource_counts_shards,
        a_thousand_rules_are_applied,
        check_mistakes_are_reported,
    ];
    std::thread::scope(|scope| {
        let threads = scenarios.map(|scenario| scope.spawn(move || scenario(cluster)));
        threads.into_iter().try_for_each(|it| it.join().unwrap())
    })?;
    // Of all these starts, only the one with a missing storage class had an unbound claim.
    let filter = "--field-selector=reason=ClaimUnbound";
    let events = cluster.kubectl(&["get", "events", "-A", "--no-headers", filter])?;
    let is_expected = |line: &str| line.contains("classless");
    ensure!(events.lines().all(is_expected), "{events}");
    Ok(())
}

fn demo(cluster: &Cluster, namespace: &str, kind: &'static str) -> Result<Resource> {
    Ok(Resource {
        cluster: cluster.create_namespace(namespace)?,
        kind,
        name: "demo",
    })
}

/// Deletes the resource and applies its saved manifest, as a restore does.
fn recreate(demo: &Resource) -> Result<()> {
    let saved = demo.resource()?;
    demo.delete()?;
    wait("only claims are left", || {
        let kinds = ["statefulsets", "pods", "services", "configmaps"];
        let left = demo.cluster.items(&kinds, &demo.selector())?;
        Ok((left == json!([])).then_some(()))
    })?;
    demo.cluster.apply(&saved)?;
    let uid = &demo.resource()?["metadata"]["uid"];
    ensure!(*uid != saved["metadata"]["uid"], "the UID is the same");
    Ok(())
}

/// Waits for the refusal and follows its advice.
fn adopt(demo: &Resource) -> Result<()> {
    let advice = format!("{ADOPT_CLAIMS}=true");
    wait("the claims are refused", || {
        let resource = demo.resource()?;
        let (_, reason, message) = condition(&resource, "Ready").context("no status")?;
        Ok((reason == "ForeignClaim" && message.contains(&advice)).then_some(()))
    })?;
    let annotate = ["annotate", demo.kind, demo.name, &advice];
    demo.cluster.kubectl(&annotate)?;
    demo.wait_ready()
}

/// The second restore has the annotation in its manifest from the start.
fn a_raft_cluster_serves_its_keys_again(cluster: &Cluster) -> Result<()> {
    let demo = demo(cluster, "adoption", "raftcluster")?;
    let demo = demo.create_from_example("examples/raft-cluster.yaml", json!({ "members": 3 }))?;
    let first_uid = demo.resource()?["metadata"]["uid"].take();
    let key = || Ok::<_, anyhow::Error>(format!("{}/kv/greeting", demo.served_by(3)?[0]));
    for (value, is_annotated) in [("hello", false), ("again", true)] {
        demo.curl(
            &key()?,
            &["--fail", "--retry", "5", "-XPUT", "--data", value],
        )?;
        recreate(&demo)?;
        if !is_annotated {
            adopt(&demo)?;
        }
        let read = demo.curl(&key()?, &["--fail", "--retry", "5"])?;
        ensure!(read == value, "{read}");
        ensure!(demo.resource()?["status"]["adoptedClusterId"] == first_uid);
    }
    demo.delete()
}

fn a_commit_log_serves_its_records_again(cluster: &Cluster) -> Result<()> {
    let demo = demo(cluster, commit_log::NAMESPACE, "commitlog")?;
    let demo = demo.create_from_example("examples/commit-log.yaml", json!({ "brokers": 3 }))?;
    produce_from_pod(&demo)?;
    recreate(&demo)?;
    adopt(&demo)?;
    consume_from_pod(&demo)?;
    demo.delete()
}

fn the_scale_subresource_counts_shards(cluster: &Cluster) -> Result<()> {
    let spec = json!({ "mode": "Cluster", "shards": 2, "replicas": 1, "memory": "64Mi" });
    let demo =
        demo(cluster, "shards", "cache")?.create_from_example("examples/cache.yaml", spec)?;
    let before = demo.members()?;
    for shards in [2, 3] {
        demo.scale(shards)?;
        demo.wait_ready()?;
        wait(&format!("/scale reports {shards} shards"), || {
            let get = ["get", "cache", "demo", "--subresource=scale", "-ojson"];
            let scale: Value = serde_json::from_str(&demo.cluster.kubectl(&get)?)?;
            let counts = [&scale["spec"]["replicas"], &scale["status"]["replicas"]];
            ensure!(counts.iter().all(|count| **count == shards), "{scale}");
            let selector = scale["status"]["selector"]
                .as_str()
                .context("no selector")?;
            let pods = demo
                .cluster
                .kubectl(&["get", "pods", "-oname", "-l", selector])?;
            let status = demo.resource()?["status"].take();
            let members = status["members"].as_array().context("no members")?;
            let role = |pod: &str| {
                let name = pod.trim_start_matches("pod/");
                let member = members.iter().find(|member| member["name"] == name)?;
                member["role"].as_str().map(str::to_owned)
            };
            let roles: BTreeSet<_> = pods.lines().map(role).collect();
            let primaries = (0..shards).map(|shard| Some(format!("Primary of {shard}")));
            ensure!(roles == primaries.collect(), "{pods}: {roles:?}");
            ensure!(status["replicas"] == 2 * shards, "pods: {status}");
            Ok(Some(()))
        })?;
    }
    let after = demo.members()?;
    let stayed = before.iter().all(|(name, pod)| after[name].uid == pod.uid);
    ensure!(stayed, "pods restarted: {before:?} {after:?}");
    demo.delete()
}

/// The rules file alone is larger than all annotations of its ConfigMap may be. Drift is still found.
fn a_thousand_rules_are_applied(cluster: &Cluster) -> Result<()> {
    let demo = demo(cluster, "rules", "ratelimiter")?;
    let rules = (0..1000).map(|number| {
        let prefix = format!("/{number}{}", "/segment".repeat(20));
        json!({
            "name": format!("rule-{number}"), "when": [{ "key": "path", "prefix": prefix }],
            "by": ["user"], "limit": 10, "unit": "Minute",
        })
    });
    let limiter = json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "RateLimiter", "metadata": { "name": demo.name },
        "spec": { "rules": rules.collect::<Vec<_>>() },
    });
    // Not by client-side apply, whose own annotation has the same limit.
    let refusal = demo.cluster.try_write(demo.kind, None, false, &limiter)?;
    ensure!(refusal.is_none(), "{refusal:?}");
    demo.wait_ready()?;
    let config = ["configmap", "demo-rlm-config"];
    let data = demo.cluster.get(&config)?["data"].take();
    let bytes = data["rules.json"].as_str().context("no rules.json")?.len();
    ensure!(bytes > 256 << 10, "only {bytes} bytes");

    let edit = json!({ "data": { "rules.json": "{}" } }).to_string();
    let patch = ["patch", config[0], config[1], "--type=merge", "-p", &edit];
    demo.cluster.kubectl(&patch)?;
    wait("the rules are restored, with an event", || {
        let events = demo.cluster.kubectl(&["get", "events"])?;
        let is_reported = events.contains("ConfigMap demo-rlm-config was edited");
        Ok((is_reported && demo.cluster.get(&config)?["data"] == data).then_some(()))
    })?;
    demo.delete()
}
