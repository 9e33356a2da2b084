//! Tests `quorate status` and `quorate report` with secrets, stopped members and a real Prometheus.

use std::fmt::Write;
use std::net::TcpListener;

use anyhow::{Result, ensure};
use jiff::Timestamp;
use quorate_testkit::{Prometheus, signal};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::local_host::{DEADLINE, LocalHost};

fn status(host: &LocalHost, flags: &str) -> Result<Value> {
    let command = format!("quorate status {}/demo -o json {flags}", host.kind);
    Ok(serde_json::from_str(&host.sh(&command)?)?)
}

/// The command's output, followed by every file that it wrote.
fn report(host: &LocalHost, flags: &str) -> Result<String> {
    let folder = tempfile::tempdir()?;
    let (kind, out) = (host.kind, folder.path().display());
    host.sh(&format!(
        "quorate report {kind}/demo --output-dir {out} {flags} && cat {out}/*.md && tar xzOf {out}/*.tar.gz"
    ))
}

fn ensure_contains(text: &str, parts: &[&str]) -> Result<()> {
    for part in parts {
        ensure!(text.contains(part), "no {part:?} in:\n{text}");
    }
    Ok(())
}

#[test]
fn a_secured_resource_is_described_without_secrets_even_if_its_members_hang() -> Result<()> {
    let host = LocalHost::start("Cache")?;
    host.create(json!({
        "mode": "Cluster", "shards": 1, "replicas": 2, "tls": {}, "auth": {},
        "origins": [{ "prefix": "p:", "url": "http://origin.invalid/LEAK2/", "ttlSeconds": 60 }],
    }))?;
    host.up
        .wait("the replicas report their lag", DEADLINE, || {
            let status = status(&host, "--timeout 60s")?;
            let members = status["members"].as_array().into_iter().flatten();
            ensure!(
                members.filter(|it| it["lag"]["unit"] == "bytes").count() == 2,
                "{status}"
            );
            for title in ["Cache memory", "Keys", "Replication", "Memory", "Disk"] {
                ensure!(status["vitals"][title].is_string(), "no {title}: {status}");
            }
            Ok(true)
        })?;
    let state = quorate_local::StateDir::existing(&host.folder.path().join("state"))?;
    let log = state.log("default", "demo-che-0");
    let password = &host.up.secret("demo-che-auth")?["password"];
    host.sh(&format!(
        "echo 'planted {password} token=LEAK3' >> {}",
        log.display()
    ))?;
    let files = report(&host, "--timeout 60s")?;
    ensure!(
        !files.contains("LEAK") && !files.contains(password),
        "{files}"
    );
    ensure_contains(
        &files,
        &[
            "planted REDACTED",
            "| rollout | revision",
            "Primary of 0",
            "was elected leader",
            "(pod/demo-che-",
            "--observe",
        ],
    )?;

    let members = host.up.members()?;
    members
        .iter()
        .try_for_each(|member| signal(member.pid, Signal::STOP))?;
    // On a busy machine, the short timeout may also hit the sources that work.
    let described = host
        .up
        .wait("the report names the stopped members", DEADLINE, || {
            let expected = [
                "NOT REACHED",
                "demo-che-2: no response",
                "expires in",
                "(secret/",
            ];
            ensure_contains(&report(&host, "--timeout 1s")?, &expected).map(|()| true)
        });
    members
        .iter()
        .try_for_each(|member| signal(member.pid, Signal::CONT))?;
    described
}

/// 100 minutes of steady traffic up to `now`. For ten of them, 0.5% of the requests fail.
fn recorded_incident(now: i64) -> Result<String> {
    let own = r#"kind="RateLimiter",namespace="default",name="demo""#;
    let objective = format!(r#"{{{own},class="check",objective="availability"}}"#);
    let rule = |name: &str| format!("quorate:{name}{objective}");
    let alert = |name: &str| {
        format!(r#"ALERTS{{{own},alertname="{name}",alertstate="firing",severity="page"}}"#)
    };
    let mut text = String::new();
    for (series, minutes, value) in [
        (rule("slo_target:ratio"), 0..100, 0.999),
        (rule("requests:rate5m"), 0..100, 1000.0),
        (rule("failures:rate5m"), 60..70, 5.0),
        (rule("failures:ratio5m"), 60..70, 0.005),
        (rule("budget_left:ratio"), 0..60, 1.0),
        (rule("budget_left:ratio"), 60..100, 0.5),
        (alert("TooOld"), 0..10, 1.0),
        (alert("Resolved"), 62..70, 1.0),
        (alert("Lasting"), 0..100, 1.0),
        (alert("OfAnother").replace("demo", "other"), 0..100, 1.0),
    ] {
        for minute in minutes {
            writeln!(text, "{series} {value} {}", now - (99 - minute) * 60)?;
        }
    }
    Ok(text + "# EOF\n")
}

#[test]
fn alerts_and_budgets_come_from_a_real_prometheus() -> Result<()> {
    quorate_requirements::require!(PROMETHEUS);
    let host = LocalHost::start("RateLimiter")?;
    host.sh("quorate example rate-limiter | quorate apply -f -")?;
    let folder = tempfile::tempdir()?;
    std::fs::write(
        folder.path().join("samples"),
        recorded_incident(Timestamp::now().as_second())?,
    )?;
    let path = folder.path().display();
    host.sh(&format!(
        "promtool tsdb create-blocks-from openmetrics {path}/samples {path}/data"
    ))?;
    let address = TcpListener::bind("127.0.0.1:0")?.local_addr()?.to_string();
    let prometheus =
        Prometheus::start(folder.path(), &address, &json!([]), json!({ "groups": [] }))?;
    host.up.wait("Prometheus answers", DEADLINE, || {
        prometheus.query("query?query=1").map(|_| true)
    })?;

    let flags = format!("--timeout 60s --prometheus http://{address}");
    assert_eq!(
        status(&host, &flags)?["alerts"],
        json!([{ "name": "Lasting", "severity": "page" }])
    );
    let files = report(&host, &format!("{flags} --since 1h"))?;
    ensure_contains(
        &files,
        &[
            "50% left (lowest: check availability)",
            "| check availability | 99.9% | 99.91",
            "% | 50% | 100% | 50% |",
            "the burn rate rose above 1, and peaked at 5.0",
            "Resolved (page) started firing",
            "Resolved (page) stopped firing",
            "| Lasting (page) | earlier | still firing | 60m |",
        ],
    )?;
    ensure!(
        !files.contains("TooOld") && !files.contains("OfAnother"),
        "{files}"
    );
    // The whole alert lies between two steps of this query.
    ensure_contains(
        &report(&host, &format!("{flags} --since 365d"))?,
        &["Resolved (page) started"],
    )?;

    drop(prometheus);
    let status = status(&host, &flags)?;
    ensure!(
        status["alerts"].is_null() && status["notRead"].to_string().contains(&address),
        "{status}"
    );
    Ok(())
}
