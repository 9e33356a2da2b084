//! Uses a JobQueue as a tenant would, through the CLI and curl.

use anyhow::{Result, ensure};
use quorate_testkit::certificates;
use serde_json::json;

use super::queue::{DEADLINE, Queue};
use crate::local_host::LocalHost;
use crate::shell::run_shell;
use crate::test_lock::{lock_machine, quorate};

fn assert_fails<T: std::fmt::Debug>(result: Result<T>, text: &str) {
    let message = result.unwrap_err().to_string();
    assert!(message.contains(text), "{message}");
}

#[test]
fn commands_run_as_an_argv_over_tls_and_workers_have_no_private_key() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let queue = Queue::start(
        folder.path(),
        &json!({ "tls": { "secretName": "tls" } }),
        &[certificates("tls", "demo-job")?],
    )?;
    assert_eq!(
        queue.jobs(&["submit", "--", "echo", "$HOME; true"])?,
        "$HOME; true\n"
    );
    assert_fails(queue.submit(&[], "exit 7"), "exit status: 7");
    assert_fails(queue.jobs(&["submit", "--", "echo hi"]), "exit code 127");
    assert_fails(
        queue.submit(&["--timeout=1"], "sleep 1000"),
        "ran past its timeoutSeconds",
    );
    assert_fails(queue.submit(&["--cpu=3"], "true"), "the largest has cpu=2");
    assert_eq!(
        queue.submit(
            &["--retries=1"],
            "echo $QUORATE_ATTEMPT; test $QUORATE_ATTEMPT = 2"
        )?,
        "1\n2"
    );
    // The log is larger than what is kept, and the last chunk is larger than one Raft command.
    let numbers = queue.submit(&[], "seq 1000000; echo apart >&2")?;
    ensure!(numbers.lines().eq((1..=1_000_000).map(|it| it.to_string())));
    a_retried_task_adds_a_task(&queue)?;
    let keys = run_shell(
        folder.path(),
        &[&format!("find {} -name tls.key", folder.path().display())],
    )?;
    ensure!(
        keys.contains("demo-job-0") && !keys.contains("worker"),
        "{keys}"
    );
    Ok(())
}

/// Runs a script in the test's folder, with `q` for `quorate jobs`. Returns its standard output.
fn shell(queue: &Queue, script: &str) -> Result<String> {
    run_shell(&queue.folder, &[r#"q() { quorate jobs "$@"; }"#, script])
}

fn a_retried_task_adds_a_task(queue: &Queue) -> Result<()> {
    // Nothing listens at the first URL, as after the loss of that scheduler.
    let script = format!(
        "QUORATE_JOBS_URL=${{QUORATE_JOBS_URL%:*}}:1; \
         QUORATE_JOBS_ALL_URLS=$QUORATE_JOBS_URL,$QUORATE_JOBS_ALL_URLS; \
         echo 'tasks: [{{name: added, command: [echo, 007]}}]' | {} jobs submit -f - \
         --workflow $QUORATE_WORKFLOW_ID && test $QUORATE_ATTEMPT = 2",
        quorate().display()
    );
    let id = queue.submit(&["--detach", "--array=1", "--retries=1"], &script)?;
    queue.jobs(&["wait", &id])?;
    assert_eq!(queue.jobs(&["logs", &id, "--task=added"])?, "007\n");
    Ok(())
}

#[test]
fn the_cli_runs_scripts_arrays_and_cron_files_and_drains_a_worker() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let spec = json!({
        "replicas": 1,
        "workerPools": [{ "name": "worker", "shared": true, "minReplicas": 1 }],
        "tenants": [{ "name": "a" }, { "name": "b" }],
    });
    let queue = Queue::start(folder.path(), &spec, &[])?;
    for (script, expected) in [
        (
            r"printf '#!/bin/sh\ncat word >result; echo out; echo err >&2' >run.sh; chmod +x run.sh
            echo 42 >word; q submit --input word -- ./run.sh
            q logs 1 --stderr; q download 1 >&2; cat job-1/*",
            "out\nerr\n42\n",
        ),
        (
            r"id=$(q submit -d --array 7-9%2 -- sh -c 'echo $QUORATE_ITEM >n; grep -v 8 n')
            q wait $id >graph || tail -1 graph | awk '{print $2}'
            q download $id --to all >&2; cat all/array/2/n",
            "8\n9\n",
        ),
        (
            r"echo '{name: c, schedule: 0/15 * * * *, paused: true, workflow: {parameters: {n: 1},
              tasks: [{name: t, command: [printenv, QUORATE_PARAM_N]}]}}' | q submit -f - >&2
            id=$(q trigger c -d -p n=2); q wait $id >&2
            q rerun $id --from t >&2; q wait $id >&2; q logs $id 2>&1 | sed 's/job [0-9]*, //'",
            "[task t, attempt 1]\n2\n[task t, attempt 2]\n2\n",
        ),
        (
            r"q submit --tenant b -- true
            q usage --records --admin -o csv | cut -d, -f2 | uniq
            q chargeback --admin -o csv | cut -d, -f1 | uniq",
            "tenant\na\nb\ntenant\na\nb\n",
        ),
    ] {
        assert_eq!(shell(&queue, script)?, expected, "{script}");
    }

    let id = queue.submit(&["--detach"], "sleep 1000 # \u{9b}\u{7f}")?;
    queue.wait_job(&id, "state", json!("Running"))?;
    ensure!(queue.jobs(&["get", &id])?.contains(r"\u009b\u007f"));
    assert_fails(
        shell(&queue, r#"printf %s '"\e": 1' | q submit -f -"#),
        r"\u001b",
    );
    assert_fails(queue.jobs(&["cordon", "worker-0"]), "--admin");
    queue.jobs(&["drain", "worker-0", "--admin", "--timeout=0"])?;
    ensure!(queue.jobs(&["top"])?.contains("Drained"));
    assert_fails(queue.jobs(&["cancel", "999", &id]), "cannot cancel 1 of 2");
    queue.wait_job(&id, "state", json!("Cancelled"))?;
    ensure!(
        queue
            .jobs(&["uncordon", "worker-0", "--admin"])?
            .contains("Ready")
    );
    Ok(())
}

#[test]
fn every_scheduler_serves_curl_and_only_a_current_tenant_token_works() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let queue = Queue::start(folder.path(), &json!({}), &[])?;
    let client = queue.client("tenant-default")?;
    for endpoint in queue.endpoints()? {
        let curl = format!(
            "curl -fsSN --oauth2-bearer {} {endpoint}/api/v1",
            client.token
        );
        let submit = format!(
            "{curl}/jobs -H idempotency-key:k -H content-type:application/yaml -d 'command: [echo, no]' -o /dev/null"
        );
        assert_eq!(
            run_shell(
                folder.path(),
                &[&submit, &format!("{curl}/jobs/1/logs?follow")]
            )?,
            "no\n"
        );
        run_shell(
            folder.path(),
            &[&format!(
                "({curl}/jobs?watch --max-time 1 || true) | grep Succeeded"
            )],
        )?;
    }
    let csv = queue.jobs(&["usage", "--records", "-o=csv"])?;
    ensure!(
        csv.lines().count() == 2 && csv.contains("\n1,default,default,1,,1,Succeeded,"),
        "{csv}"
    );
    // With plaintext clients, a job needs no CA either, although its worker uses TLS.
    let own = r#"curl -sS -o /dev/null -w '%{http_code}' --oauth2-bearer "$QUORATE_TOKEN" "$QUORATE_JOBS_URL/api/v1/attempt/inputs""#;
    assert_eq!(queue.submit(&[], own)?, "200");
    assert_fails(queue.client("pool-worker")?.get("jobs"), "401");
    queue
        .up
        .run(&["delete", "secret", "demo-job-tenant-default"])?;
    queue.up.wait("the token is replaced", DEADLINE, || {
        Ok(client.get("jobs").is_err() && queue.client("tenant-default")?.get("jobs/1").is_ok())
    })
}

#[test]
fn by_default_each_tenant_has_its_own_pool_and_jobs_call_the_api_over_tls() -> Result<()> {
    let host = LocalHost::start_secure("JobQueue")?;
    host.create(json!({ "replicas": 1, "tenants": [{ "name": "red" }, { "name": "blue" }] }))?;
    let script = r#"curl -fsS -o /dev/null --cacert "$QUORATE_JOBS_CA" --oauth2-bearer "$QUORATE_TOKEN" "$QUORATE_JOBS_URL/api/v1/attempt/inputs""#;
    for tenant in ["red", "blue"] {
        let jobs = |arguments: &[&str]| {
            host.up
                .run(&[&["jobs", "--tenant", tenant], arguments].concat())
        };
        let id = jobs(&["submit", "--detach", "--", "sh", "-c", script])?;
        jobs(&["wait", id.trim()])?;
        let job: serde_json::Value = serde_json::from_str(&jobs(&["get", id.trim(), "-o=json"])?)?;
        let node = job["pastAttempts"][0]["node"].as_str();
        ensure!(node.is_some_and(|it| it.starts_with(tenant)), "{job}");
    }
    Ok(())
}
