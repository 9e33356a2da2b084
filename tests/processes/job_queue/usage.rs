//! Uses a JobQueue as a tenant would, through the CLI and curl.

use anyhow::{Result, ensure};
use quorate_testkit::certificates;
use serde_json::json;

use super::queue::{DEADLINE, Queue};
use crate::shell::run_shell;
use crate::test_lock::lock_machine;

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
    ensure!(
        queue
            .submit(&[], "seq 1000000")?
            .ends_with("\n999999\n1000000")
    );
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
    assert_fails(queue.client("pool-worker")?.get("jobs"), "401");
    queue
        .up
        .run(&["delete", "secret", "demo-job-tenant-default"])?;
    queue.up.wait("the token is replaced", DEADLINE, || {
        Ok(client.get("jobs").is_err() && queue.client("tenant-default")?.get("jobs/1").is_ok())
    })
}
