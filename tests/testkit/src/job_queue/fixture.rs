//! A JobQueue in a stored-data fixture: a workflow with outputs, a log, a suspended job, a cron job, and usage and audit records.

use anyhow::Result;
use serde_json::{Value, json};

use super::client::Client;
use crate::Up;
use crate::fixture_case::{Case, DEADLINE};

pub(crate) fn cases() -> Vec<Case> {
    let spec = json!({ "workerPools": [{ "name": "worker", "minReplicas": 1 }] });
    vec![Case {
        kind: "JobQueue",
        name: "demo",
        binaries: &["quorate-job-queue"],
        spec,
        write,
        read,
        read_restorable: Some(read_restorable),
        may_gain_fields: true,
        open_work: None,
    }]
}

pub(super) fn client(up: &Up, case: &Case) -> Result<Client> {
    Client::new(
        &case.endpoints(up)?[0],
        &up.get("secret", &format!("{}-job-tenant-default", case.name))?,
    )
}

fn write(up: &Up, case: &Case) -> Result<()> {
    let client = client(up, case)?;
    let tasks = json!([
        { "name": "list", "command": ["sh", "-c", "seq 2 | tee $QUORATE_OUTPUT_FILE"] },
        { "name": "each", "itemsFrom": "list", "command": ["sh", "-c", "test $QUORATE_ITEM = 1"] },
    ]);
    let workflow = client.post("workflows", &json!({ "tasks": tasks }), Some("key"))?;
    let job = client.post("jobs", &json!({ "command": ["sleep", "1000"] }), None)?;
    client.post(&format!("jobs/{job}/suspend"), &json!({}), None)?;
    up.run(&[
        "jobs",
        "submit",
        &format!("--of={}", case.name),
        "--name=later",
        "--cron=0 0 0 1 1 * 2200",
        "--",
        "true",
    ])?;
    up.wait("the jobs have settled", DEADLINE, || {
        Ok(
            client.get(&format!("workflows/{workflow}"))?["state"] == "Failed"
                && client.get(&format!("jobs/{job}"))?["state"] == "Suspended",
        )
    })
}

fn read(up: &Up, case: &Case) -> Result<Value> {
    let client = client(up, case)?;
    let paths = [
        "jobs",
        "jobs/2",
        "workflows/1",
        "crons",
        "usage",
        "usage/records",
        "audit",
    ];
    let mut contents = paths
        .into_iter()
        .map(|path| Ok((path, client.get(path)?)))
        .collect::<Result<Value>>()?;
    contents["log"] = client.text("jobs/2/logs")?.into();
    Ok(contents)
}

/// A restore may change unfinished jobs.
fn read_restorable(up: &Up, case: &Case) -> Result<Value> {
    let contents = read(up, case)?;
    let kept = ["jobs/2", "workflows/1", "crons", "usage", "audit", "log"];
    Ok(kept
        .into_iter()
        .map(|key| (key, contents[key].clone()))
        .collect())
}
