//! A job on a CommitLog with TLS and users, from its creation through edits of its script.

use anyhow::{Result, ensure};
use quorate_testkit::condition;
use serde_json::{Value, json};

use crate::local_host::{DEADLINE, LocalHost};
use crate::shell::write_documents;

/// The output is Avro, so the job and `quorate stream run` also log in to the schema registry.
const TABLES: &str = "
CREATE TABLE numbers (name STRING, n INT)
WITH ('connector' = 'kafka', 'topic' = 'numbers', 'format' = 'json', 'scan.startup.mode' = 'earliest-offset');
CREATE TABLE results (name STRING, n INT, PRIMARY KEY (name) NOT ENFORCED)
WITH ('connector' = 'upsert-kafka', 'topic' = 'results', 'key.format' = 'json', 'value.format' = 'avro-confluent');
";

fn spec(expression: &str) -> Value {
    json!({
        "replicas": 1, "commitLog": { "name": "events" }, "checkpoints": { "intervalMs": 200 },
        "sql": format!("{TABLES}INSERT INTO results SELECT name, {expression} FROM numbers GROUP BY name;"),
    })
}

fn document(kind: &str, name: &str, spec: Value) -> Value {
    json!({ "apiVersion": "quorate.dev/v1alpha1", "kind": kind, "metadata": { "name": name }, "spec": spec })
}

fn await_condition(host: &LocalHost, type_: &str, text: &str) -> Result<()> {
    host.up.wait(text, DEADLINE, || {
        let found = format!("{:?}", condition(&host.resource()?, type_));
        ensure!(found.contains(text), "{found}");
        Ok(true)
    })
}

/// Produces a number, and waits until the output has this result.
fn add(host: &LocalHost, number: i32, expected: i32) -> Result<()> {
    host.sh(&format!(
        r#"echo '{{"name": "a", "n": {number}}}' | quorate kafka produce numbers"#
    ))?;
    std::fs::write(
        host.folder.path().join("query.sql"),
        format!("{TABLES}SELECT n FROM results WHERE n = {expected};"),
    )?;
    let printed = host.sh("timeout 90 quorate stream run query.sql --limit 1")?;
    ensure!(printed.contains(&expected.to_string()), "{printed}");
    Ok(())
}

#[test]
fn a_job_on_a_secured_commit_log_is_edited_and_reset() -> Result<()> {
    quorate_requirements::require!(PIP);
    let host = LocalHost::start("StreamProcessor")?;
    host.apply_document(json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "users" },
        "stringData": { "admin": "first-password", "other": "second-password" },
    }))?;
    let auth = json!({ "usersSecretName": "users", "superUsers": ["User:admin"] });
    host.apply_document(document(
        "CommitLog",
        "events",
        json!({ "tls": { "issuer": "Operator" }, "auth": auth }),
    ))?;
    host.create(spec("SUM(n)"))?;
    host.up.wait_ready("commitlog", "events", DEADLINE)?;
    let members = host.up.members()?;
    let mounted = host.sh("ls state/pods/default/demo-stp-0/mounts/quorate-mount-0")?;
    ensure!(mounted == "ca.crt\npassword", "{mounted}");
    add(&host, 100, 100)?;

    let plan = |spec: &Value| {
        let file = write_documents(
            host.folder.path(),
            &[document(host.kind, "demo", spec.clone())],
        )?;
        host.sh(&format!("quorate plan -f {file} 2>&1 || true"))
    };
    // Without the state, the result would be 40.
    let doubled = spec("2 * SUM(n)");
    let planned = plan(&doubled)?;
    ensure!(planned.contains("the edit is compatible"), "{planned}");
    host.create(doubled)?;
    add(&host, 20, 240)?;

    // The maximum has not seen the 100.
    let extended = spec("2 * SUM(n) + MAX(n)");
    let planned = plan(&extended)?;
    ensure!(
        planned.contains("MAX(n) in results.aggregate counts from this edit on"),
        "{planned}"
    );
    host.create(extended)?;
    add(&host, 10, 270)?;

    let mut other = spec("MAX(n) + MIN(n)");
    let planned = plan(&other)?;
    ensure!(planned.contains("the edit is incompatible"), "{planned}");
    ensure!(
        host.apply(other.clone())
            .is_err_and(|it| it.to_string().contains("spec.reset"))
    );
    other["reset"] = json!("first");
    let planned = plan(&other)?;
    ensure!(
        planned.contains("source offsets are discarded"),
        "{planned}"
    );
    host.create(other.clone())?;
    add(&host, 3, 103)?;

    host.sh("echo oops | quorate kafka produce numbers")?;
    await_condition(&host, "Ready", "BadRecord")?;
    await_condition(&host, "Degraded", "offset")?;
    other["deadLetter"] = json!({ "topic": "rejected" });
    host.create(other)?;
    add(&host, 1, 101)?;
    ensure!(host.up.members()? == members, "a member was restarted");
    Ok(())
}
