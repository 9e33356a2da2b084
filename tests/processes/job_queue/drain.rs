//! What the operator does for a JobQueue: rollouts that drain workers, grants, and removed tenants.

use anyhow::{Result, ensure};
use quorate_testkit::condition;
use serde_json::{Value, json};

use super::queue::{DEADLINE, Queue};
use crate::shell::write_documents;
use crate::test_lock::lock_machine;

/// Runs `quorate apply` or `quorate plan`.
fn run(queue: &Queue, command: &str, spec: &Value) -> Result<String> {
    let resource = json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "JobQueue",
        "metadata": { "name": "demo" }, "spec": spec,
    });
    queue
        .up
        .run(&[command, "-f", &write_documents(&queue.folder, &[resource])?])
}

/// Waits until a condition's message has this text, and returns the status.
fn wait_message(queue: &Queue, type_: &str, text: &str) -> Result<Value> {
    let mut resource = Value::Null;
    queue.up.wait(text, DEADLINE, || {
        resource = queue.up.get("jobqueue", "demo")?;
        let found = condition(&resource, type_);
        ensure!(found.is_some_and(|it| it.2.contains(text)), "{found:?}");
        Ok(true)
    })?;
    Ok(resource["status"].take())
}

/// Starts a job that runs until [`finish_job`].
fn start_job(queue: &Queue) -> Result<String> {
    let script = format!(
        "until [ -e {}/done ]; do sleep 0.1; done",
        queue.folder.display()
    );
    let id = queue.submit(&["--detach"], &script)?;
    queue.wait_job(&id, "state", json!("Running"))?;
    Ok(id)
}

fn finish_job(queue: &Queue, id: &str, attempts: u32) -> Result<()> {
    std::fs::write(queue.folder.join("done"), "")?;
    let job = queue.wait_job(id, "state", json!("Succeeded"))?;
    ensure!(job["attempt"] == attempts, "{job}");
    Ok(())
}

#[test]
fn a_new_grant_drains_the_pool_and_is_then_mounted() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let pool = json!({ "name": "worker", "minReplicas": 1, "tenant": "default" });
    let mut spec = json!({ "replicas": 1, "workerPools": [pool] });
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "db" }, "stringData": { "user": "etl" },
    });
    let queue = Queue::start(folder.path(), &spec, &[secret])?;
    let id = start_job(&queue)?;

    spec["tenants"] =
        json!([{ "name": "default", "secrets": ["db", "missing"], "volumes": ["data"] }]);
    let risk = format!("jobs at risk: {id}");
    queue.up.wait("the plan names the job", DEADLINE, || {
        Ok(run(&queue, "plan", &spec)?.contains(&risk))
    })?;
    run(&queue, "apply", &spec)?;
    wait_message(&queue, "Progressing", "draining demo-job-worker-0 until")?;
    finish_job(&queue, &id, 1)?;
    queue.wait_ready()?;

    let script = "cd $QUORATE_VOLUMES_DIR/data && cp $QUORATE_SECRETS_DIR/db/user . && cat user";
    ensure!(queue.submit(&[], script)? == "etl");
    Ok(())
}

#[test]
#[ignore = "it rolls out, loses the leader and rolls back: make soak PART=processes/job-queue"]
fn a_canary_and_its_rollback_interrupt_a_job_once() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let mut spec = json!({
        "workerPools": [{ "name": "worker", "minReplicas": 2 }],
        "scheduling": { "drainTimeoutSeconds": 2 },
        "rollout": { "steps": [{ "members": 1, "pause": true }] },
    });
    let queue = Queue::start(folder.path(), &spec, &[])?;
    // The job must be on the worker that restarts first.
    queue.jobs(&["cordon", "worker-0", "--admin"])?;
    let id = start_job(&queue)?;
    ensure!(wait_message(&queue, "Ready", "cordoned workers: 1")?["readyWorkers"] == "1/2");
    queue.jobs(&["uncordon", "worker-0", "--admin"])?;

    spec["logging"] = json!({ "filter": "warn" });
    run(&queue, "apply", &spec)?;
    wait_message(&queue, "Progressing", "awaits approval")?;
    queue.wait_job(&id, "attempt", json!(2))?;
    queue.up.run(&["delete", "pod", &queue.leader()?.name])?;
    queue.up.run(&["rollout", "abort", "jobqueue/demo"])?;
    wait_message(
        &queue,
        "Progressing",
        &format!("worker-1: job {id} was interrupted once"),
    )?;
    finish_job(&queue, &id, 2)?;
    queue.up.wait("the last worker is back", DEADLINE, || {
        let status = wait_message(&queue, "Progressing", "no change is in progress")?;
        Ok(status["workerRollout"].is_null())
    })
}

#[test]
#[ignore = "it restarts every member twice: make soak PART=processes/job-queue"]
fn each_rollout_interrupts_an_endless_job_once() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let mut spec = json!({ "replicas": 1, "scheduling": { "drainTimeoutSeconds": 0 } });
    let queue = Queue::start(folder.path(), &spec, &[])?;
    let id = start_job(&queue)?;
    for (attempt, filter) in [(2, "warn"), (3, "error")] {
        spec["logging"] = json!({ "filter": filter });
        run(&queue, "apply", &spec)?;
        queue.wait_job(&id, "attempt", json!(attempt))?;
        queue.wait_ready()?;
    }
    finish_job(&queue, &id, 3)
}

#[test]
#[ignore = "it restarts the scheduler twice: make soak PART=processes/job-queue"]
fn the_generated_token_of_a_removed_tenant_is_deleted() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let spec = |names: &[&str]| {
        let tenants: Value = names.iter().map(|name| json!({ "name": name })).collect();
        json!({ "replicas": 1, "workerPools": [], "tenants": tenants })
    };
    let own = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "demo-job-tenant-own" },
        "stringData": { "token": "x".repeat(32) },
    });
    let queue = Queue::start(
        folder.path(),
        &spec(&["kept", "gone", "reused", "own"]),
        &[own],
    )?;
    let (kept, reused) = (queue.client("tenant-kept")?, queue.client("tenant-reused")?);
    run(&queue, "apply", &spec(&["kept"]))?;
    queue
        .up
        .wait("the operator has seen the removal", DEADLINE, || {
            Ok(queue
                .client("tenant-reused")
                .ok()
                .is_none_or(|it| it.token != reused.token))
        })?;
    run(&queue, "apply", &spec(&["kept", "reused"]))?;
    queue.wait_ready()?;
    queue.up.wait("the Secret is deleted", DEADLINE, || {
        Ok(!queue.up.run(&["get", "secrets"])?.contains("tenant-gone"))
    })?;
    queue.up.wait("the new token works", DEADLINE, || {
        queue.client("tenant-reused")?.get("jobs").map(|_| true)
    })?;
    ensure!(queue.client("tenant-reused")?.token != reused.token);
    ensure!(queue.client("tenant-kept")?.token == kept.token);
    ensure!(queue.client("tenant-own")?.token == "x".repeat(32));
    Ok(())
}
