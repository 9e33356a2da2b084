//! Jobs that run as Pods.

use anyhow::{Context, Result, ensure};
use serde_json::json;

use super::tenant::{Tenant, has_condition};

/// Runs until SIGTERM on the first attempt, and prints its checkpoint on later ones.
pub const RESUMABLE: &str = r#"test $QUORATE_ATTEMPT -gt 1 && echo "from $QUORATE_CHECKPOINT" && exit
    trap 'echo step-7 >$QUORATE_CHECKPOINT_FILE; exit 1' TERM; echo started; sleep 3600 & wait"#;

/// The namespace enforces the `restricted` profile.
pub fn check_exit_and_output(tenant: &Tenant) -> Result<()> {
    let script = "test -e /var/run/secrets || echo '$(QUORATE_RANK) $$'; exit 3";
    let job = tenant.run_failing(script, json!({}), "code 3")?;
    let log = tenant.read(&job, "logs")?;
    ensure!(
        job["exitCode"] == 3 && log == "$(QUORATE_RANK) $$\n",
        "{job} {log}"
    );
    let gang = json!({ "replicas": 2, "antiAffinity": "x" });
    let job = tenant.run("echo rank-$QUORATE_RANK >$QUORATE_OUTPUT_FILE", gang)?;
    ensure!(job["output"] == "rank-0", "{job}");
    tenant
        .cluster
        .get(&["networkpolicy", "quorate-jobs"])
        .map(drop)
}

/// The container runtime stores a line in parts of 16 KiB.
pub fn check_long_lines(tenant: &Tenant) -> Result<()> {
    let job = tenant.run(r"printf '%040000d\n\n end\n' 0", json!({}))?;
    for part in ["logs", "stdout"] {
        let log = tenant.read(&job, part)?;
        ensure!(
            log == "0".repeat(40_000) + "\n\n end\n",
            "{part} has {} bytes, without zeros: {:?}",
            log.len(),
            log.replace('0', "")
        );
    }
    Ok(())
}

pub fn check_deleted_pod(tenant: &Tenant) -> Result<()> {
    let id = tenant.submit(RESUMABLE, json!({}))?;
    tenant.wait_job(id, "logBytes", json!(8))?;
    tenant.delete(&[
        "pod",
        "-l",
        &format!("quorate.dev/job={id}"),
        "--wait=false",
    ])?;
    let log = tenant.read(&tenant.wait_job(id, "state", json!("Succeeded"))?, "logs")?;
    ensure!(log == "started\nfrom step-7\n", "{log}");
    Ok(())
}

pub fn check_gang_dns(tenant: &Tenant) -> Result<()> {
    let script = r#"if test $QUORATE_RANK = 0; then busybox nc -l -p 7000 -e echo hello
        else until busybox nc "${QUORATE_HOSTS%,*}" 7000 | grep hello; do sleep 0.5; done; fi"#;
    tenant.run(script, json!({ "replicas": 2 })).map(drop)
}

/// The test plays the autoscaler: it adds a GPU when it sees an unschedulable Pod.
pub fn check_placeholder(tenant: &Tenant) -> Result<()> {
    let id = tenant.submit("true", json!({ "resources": { "gpu": "1" } }))?;
    tenant.wait_object(&["pods", "-l", &format!("quorate.dev/job={id}")], |pods| {
        let pod = &pods["items"][0];
        has_condition(pod, "PodScheduled", "Unschedulable")
            && pod["spec"]["containers"][0]["resources"]["limits"]["nvidia.com/gpu"] == "1"
    })?;
    let gpu = json!({ "status": { "capacity": { "nvidia.com/gpu": "1" } } }).to_string();
    tenant
        .cluster
        .kubectl(&["patch", "node", "node1", "--subresource=status", "-p", &gpu])?;
    tenant.wait_job(id, "state", json!("Succeeded")).map(drop)
}

/// An eviction for the job's own limit uses up a retry.
pub fn check_eviction(tenant: &Tenant) -> Result<()> {
    let spec = json!({ "resources": { "ephemeral-storage": "1Mi" }, "workingDir": "work" });
    let job = tenant.run_failing(
        "head -c 3000000 /dev/zero >big; sleep 3600",
        spec,
        "Evicted",
    )?;
    ensure!(job["attempt"] == 1, "{job}");
    Ok(())
}

/// `kubectl drain` needs no `--force`, and the job resumes elsewhere.
pub fn check_drain(tenant: &Tenant) -> Result<()> {
    let id = tenant.submit(RESUMABLE, json!({}))?;
    let job = tenant.wait_job(id, "logBytes", json!(8))?;
    let node = job["nodes"][0]
        .as_str()
        .and_then(|it| it.strip_prefix("node/"));
    let node = node.context("the job has no node")?;
    tenant.cluster.kubectl(&[
        "drain",
        node,
        &format!("--pod-selector=quorate.dev/job={id}"),
    ])?;
    tenant.wait_job(id, "state", json!("Succeeded"))?;
    tenant.cluster.kubectl(&["uncordon", node]).map(drop)
}
