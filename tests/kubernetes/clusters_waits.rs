//! Kubernetes test: a resource that cannot start becomes Degraded with the cause, and Ready once that is removed.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::cluster::{Cluster, RunningCluster, lock_machine};
use crate::install::{SYSTEM, install_crds, install_default_operator_chart};
use crate::raft_fixture::RaftFixture;

const EXCEEDED: &str = "ProgressDeadlineExceeded";

#[test]
#[ignore = "make soak PART=kubernetes/waits"]
fn a_start_that_waits_for_good_is_degraded_with_its_cause() -> Result<()> {
    let _lock = lock_machine();
    let cluster = RunningCluster::up_with(&["--network", "quorate"])?;
    install_crds(&cluster)?;
    install_default_operator_chart(&cluster)?;
    let cluster = &*cluster;
    let scenarios: [fn(&Cluster) -> Result<()>; 3] = [
        an_init_container_fails,
        a_secret_is_missing,
        egress_is_denied,
    ];
    std::thread::scope(|scope| {
        let threads = scenarios.map(|scenario| scope.spawn(move || scenario(cluster)));
        threads.into_iter().try_for_each(|it| it.join().unwrap())
    })?;
    the_cluster_domain_is_wrong(cluster)
}

fn create(namespace: &Cluster, spec: &Value) -> Result<RaftFixture> {
    namespace.apply(&json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "RaftCluster", "metadata": { "name": "demo" }, "spec": spec,
    }))?;
    Ok(RaftFixture::new(namespace.clone(), "demo"))
}

fn wait_for_health(namespace: &Cluster, resource: &str, reason: &str) -> Result<()> {
    let state =
        format!(r#"--for=jsonpath={{.status.conditions[?(@.type=="Degraded")].reason}}={reason}"#);
    namespace.kubectl(&["wait", resource, &state, "--timeout=180s"])?;
    let row = namespace.kubectl(&["get", resource])?;
    ensure!(row.contains(reason), "{row}");
    Ok(())
}

fn an_init_container_fails(cluster: &Cluster) -> Result<()> {
    let operator = cluster
        .within(SYSTEM)
        .get(&["deployment", "quorate-operator"])?;
    let image = &operator["spec"]["template"]["spec"]["containers"][0]["image"];
    let namespace = cluster.create_namespace("init")?;
    let init = json!({ "name": "inject", "image": image, "command": ["quorate-operator", "--no-such-flag"] });
    let overrides = json!({ "spec": { "initContainers": [init] } });
    let demo = create(
        &namespace,
        &json!({ "members": 1, "podOverrides": overrides }),
    )?;
    demo.wait_degraded("PodNotStarting", "init container inject")?;
    demo.patch(&json!({ "podOverrides": null }))?;
    demo.wait_ready()?;
    demo.delete()
}

fn a_secret_is_missing(cluster: &Cluster) -> Result<()> {
    let namespace = cluster.create_namespace("secret")?;
    let demo = create(
        &namespace,
        &json!({ "members": 1, "auth": { "secretName": "nowhere" } }),
    )?;
    demo.wait_degraded("DependencyUnavailable", "nowhere")?;
    let password = "--from-literal=password=a-long-enough-test-password";
    namespace.kubectl(&["create", "secret", "generic", "nowhere", password])?;
    demo.wait_ready()?;
    // The running member keeps its copy.
    namespace.kubectl(&["delete", "secret", "nowhere"])?;
    wait_for_health(&namespace, "raftcluster/demo", "DependencyUnavailable")?;
    namespace.kubectl(&["create", "secret", "generic", "nowhere", password])?;
    wait_for_health(&namespace, "raftcluster/demo", "Healthy")?;
    demo.delete()
}

fn egress_is_denied(cluster: &Cluster) -> Result<()> {
    let namespace = cluster.create_namespace("egress")?;
    namespace.apply(&json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": { "name": "deny" },
        "spec": { "podSelector": {}, "policyTypes": ["Egress"] },
    }))?;
    let demo = create(&namespace, &json!({ "members": 3 }))?;
    demo.wait_degraded(EXCEEDED, "cannot reach demo-rcl-")?;
    demo.patch(&json!({ "networkPolicy": { "egress": [] } }))?;
    demo.wait_ready()?;
    demo.delete()
}

fn the_cluster_domain_is_wrong(cluster: &Cluster) -> Result<()> {
    let set_domain = |domain: &str| {
        let (system, operator) = (cluster.within(SYSTEM), "deployment/quorate-operator");
        system.kubectl(&[
            "set",
            "env",
            operator,
            &format!("QUORATE_CLUSTER_DOMAIN={domain}"),
        ])?;
        system.kubectl(&["rollout", "status", operator, "--timeout=300s"])
    };
    set_domain("wrong.test")?;
    let namespace = cluster.create_namespace("domain")?;
    let demo = create(&namespace, &json!({ "members": 3 }))?;
    namespace.apply(&json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "Cache", "metadata": { "name": "demo" },
        "spec": { "mode": "Replicated", "replicas": 2, "memory": "32Mi" },
    }))?;
    demo.wait_degraded(EXCEEDED, "svc.wrong.test` has no address")?;
    wait_for_health(&namespace, "cache/demo", EXCEEDED)?;
    set_domain("cluster.local")?;
    namespace.kubectl(&[
        "wait",
        "cache/demo",
        "--for=condition=Ready",
        "--timeout=180s",
    ])?;
    demo.wait_ready()
}
