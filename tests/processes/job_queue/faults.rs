//! A JobQueue under load, while schedulers and workers fail and the resource changes.

use anyhow::{Context, Result, ensure};
use quorate_testkit::{Expect, signal};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::queue::Queue;
use crate::test_lock::lock_machine;

fn spec() -> Value {
    json!({
        "tenants": [{ "name": "default" }, { "name": "load", "quota": { "cpu": 3 } }],
        "workerPools": [{ "name": "worker", "shared": true }],
        "scheduling": { "leaseSeconds": 4, "preemption": false },
        "limits": { "maxFinishedJobs": 1_000_000 },
    })
}

#[test]
fn no_job_is_lost_or_runs_twice_when_members_are_killed_or_paused() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let queue = Queue::start(folder.path(), &spec(), &[])?;
    let load = queue.load()?;
    load.measure_fault("the leader is killed", Expect::Service, || {
        signal(queue.leader()?.pid, Signal::KILL)
    })?;
    for (fault, what) in [
        ("a worker is killed", Signal::KILL),
        ("a worker is paused", Signal::STOP),
    ] {
        // The next attempt gets the lock only if the watchdog has killed the first.
        let script = queue.exclusive(r#"sh -c 'echo started >$QUORATE_CHECKPOINT_FILE; test -n "$QUORATE_CHECKPOINT" || sleep 1000'"#);
        let id = queue.submit(&["--detach", "--cpu=200m"], &script)?;
        let job = queue.wait_job(&id, "checkpoint", json!("started"))?;
        let worker = queue.member(&format!(
            "demo-job-{}",
            job["nodes"][0].as_str().context("no node")?
        ))?;
        load.measure_fault(fault, Expect::Service, || {
            signal(worker.pid, what)?;
            let job = queue.wait_job(&id, "state", json!("Succeeded"))?;
            ensure!(job["pastAttempts"][0]["outcome"] == "Lost", "{job}");
            if what == Signal::STOP {
                signal(worker.pid, Signal::CONT)
            } else {
                Ok(())
            }
        })?;
    }
    load.finish(&queue.endpoints()?)
}

#[test]
#[ignore = "takes two minutes: make soak PART=processes/job-queue"]
fn jobs_survive_an_upgrade_scaling_and_the_replacement_of_a_pool() -> Result<()> {
    let (_lock, folder, mut spec) = (lock_machine(), tempfile::tempdir()?, spec());
    let queue = Queue::start(folder.path(), &spec, &[])?;
    let load = queue.load()?;
    for (field, value, members) in [
        ("image", json!("quorate:next"), 5),
        (
            "workerPools",
            json!([{ "name": "large", "shared": true, "minReplicas": 1, "capacity": { "cpu": 4 } }]),
            4,
        ),
        ("replicas", json!(1), 2),
        ("replicas", json!(3), 4),
    ] {
        spec[field] = value;
        load.measure_fault(&format!("{field} changes"), Expect::Service, || {
            queue.change(&spec, members)
        })?;
    }
    let sets = queue.up.run(&["get", "statefulsets"])?;
    ensure!(!sets.contains("demo-job-worker"), "{sets}");
    load.finish(&queue.endpoints()?)
}
