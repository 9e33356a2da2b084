//! A JobQueue in the release fixtures with a running workflow and stored files.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::fixture::client;
use crate::Up;
use crate::fixture_case::{Case, DEADLINE, OpenWork};

/// Runs until the workflow has a task named `signal`.
const WAIT_FOR_SIGNAL: &str = r#"
until curl -sS --oauth2-bearer "$QUORATE_TOKEN" "$QUORATE_JOBS_URL/api/v1/workflows/$QUORATE_WORKFLOW_ID" |
  grep -q '"s[i]gnal"'; do sleep 0.2; done"#;

pub(crate) fn case() -> Case {
    Case {
        kind: "JobQueue",
        name: "running",
        binaries: &["quorate-job-queue"],
        spec: json!({
            "replicas": 1,
            "workerPools": [{ "name": "worker", "minReplicas": 1, "maxReplicas": 1, "capacity": { "cpu": 2, "memory": "1Gi" } }],
            "scheduling": { "drainTimeoutSeconds": 0 },
        }),
        write,
        read,
        read_restorable: Some(read_finished_task),
        may_gain_fields: true,
        open_work: Some(OpenWork {
            interrupt: None,
            finish,
            finish_restored: finish,
        }),
    }
}

fn write(up: &Up, case: &Case) -> Result<()> {
    let client = client(up, case)?;
    let shell = |script: &str| json!(["sh", "-c", script]);
    // The process ID shows if `list` runs again.
    let tasks = json!([
        { "name": "list", "command": shell("seq 2 >$QUORATE_OUTPUT_FILE; echo $$; echo stored >result.txt") },
        { "name": "wait", "dependsOn": ["list"], "command": shell(WAIT_FOR_SIGNAL) },
        { "name": "each", "dependsOn": ["wait"], "itemsFrom": "list", "command": shell("echo item $QUORATE_ITEM >$QUORATE_OUTPUT_FILE") },
        { "name": "check", "dependsOn": ["each"], "command": shell(r#"test "$(paste -sd, $QUORATE_INPUTS_DIR/each)" = "item 1,item 2""#) },
    ]);
    client.post("workflows", &json!({ "tasks": tasks }), None)?;
    up.wait("the second task runs", DEADLINE, || {
        Ok(client.get("jobs/3")?["state"] == "Running")
    })
}

fn read(up: &Up, case: &Case) -> Result<Value> {
    let mut contents = read_finished_task(up, case)?;
    let client = client(up, case)?;
    let archive = client.text("jobs/2/files")?;
    contents["files"] = json!(
        archive
            .split('\0')
            .filter(|it| !it.is_empty())
            .collect::<Vec<_>>()
    );
    contents["stdout"] = client.text("jobs/2/stdout")?.into();
    Ok(contents)
}

/// A backup has no files.
fn read_finished_task(up: &Up, case: &Case) -> Result<Value> {
    let client = client(up, case)?;
    Ok(json!({
        "workflow": client.get("workflows/1")?["state"],
        "list": client.get("jobs/2")?,
        "log": client.text("jobs/2/logs")?,
    }))
}

fn finish(up: &Up, case: &Case) -> Result<()> {
    let client = client(up, case)?;
    let before = client.get("jobs/2")?;
    let tasks = json!({ "tasks": [{ "name": "signal", "command": ["true"] }] });
    client.post("workflows/1/tasks", &tasks, None)?;
    up.wait("the workflow succeeds", DEADLINE, || {
        let workflow = client.get("workflows/1")?;
        ensure!(workflow["state"] == "Succeeded", "{workflow}");
        Ok(true)
    })?;
    let after = client.get("jobs/2")?;
    ensure!(after == before, "the finished task changed: {after}");
    Ok(())
}
