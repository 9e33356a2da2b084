//! Manages topics, ACLs and offsets with `quorate kafka`, and checks their effect on clients.

use anyhow::{Result, ensure};
use serde_json::json;

use super::{DEADLINE, Log};
use crate::test_lock::lock_machine;

/// Checks the exit code of a subcommand, and a text in its output. Runs of spaces count as one.
fn expect(log: &Log, command: &str, code: u8, text: &str) -> Result<()> {
    let script = format!("seq 10 | quorate kafka {command} 2>&1 && echo exit 0 || echo exit $?");
    let printed = log.run_shell(&[&script])?;
    let words = Vec::from_iter(printed.split_whitespace()).join(" ");
    ensure!(
        words.contains(text) && words.ends_with(&format!("exit {code}")),
        "{command}: {printed}"
    );
    Ok(())
}

#[test]
fn the_cli_manages_topics_acls_and_offsets() -> Result<()> {
    quorate_requirements::require!(KCAT);
    let _lock = lock_machine();
    let auth = json!({ "usersSecretName": "users", "superUsers": ["User:admin"] });
    let topics = json!([{ "name": "fixed", "partitions": 1 }]);
    let spec = json!({
        "auth": auth, "tls": { "issuer": "Operator" },
        "declaredTopics": topics, "users": [{ "name": "bob" }],
    });
    let log = Log::start_with(&spec, &[])?;
    expect(&log, "delete-topic fixed", 1, "spec.deletedTopics")?;
    expect(&log, "alter-topic fixed -p 2", 1, "spec.declaredTopics")?;
    expect(&log, "alter-topic fixed -c retention.ms=1d", 0, "altered")?;
    expect(
        &log,
        "create-acl bob --cluster --operation all",
        1,
        "spec.users",
    )?;
    check_topics(&log)?;
    check_acls(&log)?;
    check_resets(&log)?;
    check_consumer(&log)?;
    expect(&log, "delete-topic __consumer_offsets", 1, "is internal")?;
    expect(&log, "delete-topic t", 0, "deleted")?;
    expect(&log, "delete-topic t", 1, "UNKNOWN_TOPIC")
}

fn check_topics(log: &Log) -> Result<()> {
    expect(log, "create-topic t -p 2 -c retention.ms=2d", 0, "created")?;
    expect(log, "create-topic t", 1, "TOPIC_ALREADY_EXISTS")?;
    expect(log, "create-topic t --if-not-exists", 0, "exists")?;
    expect(
        log,
        "alter-topic t -p 1 -c retention.ms=1h",
        1,
        "INVALID_PARTITIONS",
    )?;
    expect(
        log,
        "alter-topic t -p 3 -c retention.bytes=1Gi",
        0,
        "altered",
    )?;
    expect(log, "alter-topic t --delete-config typo", 1, "no config")?;
    expect(log, "topics", 0, " t 3 ")?;
    expect(
        log,
        "configs t",
        0,
        "1073741824 topic retention.ms 172800000 topic",
    )?;
    expect(
        log,
        "alter-topic t --delete-config retention.bytes",
        0,
        "altered",
    )?;
    expect(log, "configs t", 0, "retention.bytes -1")
}

/// Leaves ten records in partition 0.
fn check_acls(log: &Log) -> Result<()> {
    let acl = "alice --topic t --operation write";
    let listed = "User:alice topic t prefixed write allow *";
    expect(
        log,
        &format!("--user alice create-acl {acl}"),
        1,
        "AUTHORIZATION",
    )?;
    expect(log, &format!("create-acl {acl} --prefixed"), 0, listed)?;
    expect(log, &format!("delete-acl {acl}"), 1, "nothing was deleted")?;
    expect(log, "acls", 0, listed)?;
    expect(log, "--user alice produce t", 0, "10 records")?;
    expect(log, &format!("delete-acl {acl} --prefixed"), 0, listed)?;
    expect(log, "--user alice produce t", 1, "AUTHORIZATION")
}

/// Leaves the group at offset 7.
fn check_resets(log: &Log) -> Result<()> {
    for (flags, code, text) in [
        ("--to-latest", 1, "no committed offsets"),
        ("--topic t:3 --to-latest", 1, "no partition 3"),
        ("--topic t --to-latest --execute", 0, "t 0 - 10 0"),
        ("--to-earliest", 0, "t 0 10 0 10 rewinds 10"),
        ("--by-duration 1h", 0, "t 0 10 0 10"),
        ("--to-datetime 2999-01-01T00:00Z", 0, "t 0 10 10 0"),
        ("--topic t:0 --to-offset 99", 0, "outside the log"),
        ("--shift-by -3 --execute", 0, "t 0 10 7 3"),
    ] {
        expect(log, &format!("reset-offsets g {flags}"), code, text)?;
    }
    Ok(())
}

/// A consumer continues at the new offset, and blocks further resets.
fn check_consumer(log: &Log) -> Result<()> {
    let curl = |path: &str, options: &str| {
        let script = r#"curl -fsS -K "$QUORATE_CURL_CONFIG" "$QUORATE_URL/$0" "$@""#;
        log.run_shell(&[&format!(
            "quorate connect commitlog/demo -- sh -c '{script}' {path} {options}"
        )])
    };
    let kcat = "quorate connect commitlog/demo -- kcat";
    let first = log.run_shell(&[&format!("{kcat} -q -G g -c 1 t")])?;
    ensure!(first == "8\n", "{first}");

    curl(
        "groups/g/poll",
        r#"--json '{"topics": ["t"], "waitMs": 100}'"#,
    )?;
    log.up.wait("the group is active", DEADLINE, || {
        expect(log, "reset-offsets g --to-latest", 1, "stop its consumers").map(|()| true)
    })?;

    // The console reads headers from the HTTP API.
    log.run_shell(&[&format!("echo a | {kcat} -P -t t -p 1 -H trace=abc")])?;
    let records = curl("topics/t/records?partition=1", "")?;
    ensure!(
        records.contains(r#""headers":[{"key":"trace","value":"abc"}]"#),
        "{records}"
    );
    Ok(())
}
