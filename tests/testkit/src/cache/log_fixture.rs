//! Caches with a log in the release fixtures. Their last writes follow the backup's snapshot, so
//! only the log has them.

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::snapshot_fixture;
use crate::command::redis;
use crate::fixture_case::{Case, DEADLINE, OpenWork, Step};
use crate::{Up, signal};

pub(crate) fn cases() -> Vec<Case> {
    let case = |name, spec, interrupt: Step| Case {
        name,
        spec,
        write: |up, case| snapshot_fixture::write_to(&primary(up, case)?),
        read,
        read_restorable: Some(read),
        open_work: Some(OpenWork {
            interrupt: Some(interrupt),
            finish: expect_logged_writes,
            finish_restored: |up, case| write_to_log(up, case).and(expect_logged_writes(up, case)),
        }),
        ..snapshot_fixture::case()
    };
    let persistence = json!({ "appendFsync": "Always" });
    let replicated = json!({
        "memory": "64Mi", "persistence": persistence,
        "mode": "Replicated", "replicas": 2, "replication": { "acknowledge": "Replica" },
    });
    let standalone = json!({ "memory": "64Mi", "persistence": persistence });
    vec![
        case("replicated", replicated, write_to_log),
        case("logged", standalone, write_and_kill),
    ]
}

fn primary(up: &Up, case: &Case) -> Result<String> {
    let is_primary = |url: &String| {
        let role = redis(url, &["ROLE"]).unwrap_or_default();
        role["ROLE"]
            .as_str()
            .is_some_and(|it| it.starts_with("master"))
    };
    let primary = case.endpoints(up)?.into_iter().find(is_primary);
    primary.context("no member is the primary")
}

fn read(up: &Up, case: &Case) -> Result<Value> {
    snapshot_fixture::read_from(&primary(up, case)?)
}

/// Writes to a database that [`read`] leaves out.
fn write_to_log(up: &Up, case: &Case) -> Result<()> {
    let commands = [
        "SELECT 5",
        "SET expires soon PXAT 7000000000000",
        "SET deleted once",
        "DEL deleted",
        "MULTI",
        "INCRBY counter 7",
        "RPUSH list a b c",
        "EXEC",
        "LPOP list",
        r#"EVAL "redis.call('HSET', KEYS[1], 'a', 1) redis.call('SADD', KEYS[2], 'b')" 2 hash set"#,
        "ZADD zset 1.5 a",
        "XADD stream 1-1 a 1",
    ];
    redis(&primary(up, case)?, &commands).map(drop)
}

/// A clean stop would replace the log with a snapshot.
fn write_and_kill(up: &Up, case: &Case) -> Result<()> {
    write_to_log(up, case)?;
    signal(case.first_member(up)?.pid, Signal::KILL)
}

fn expect_logged_writes(up: &Up, case: &Case) -> Result<()> {
    let expected = json!({
        "DBSIZE": "7",
        "PEXPIRETIME expires": "7000000000000",
        "GET counter": "7",
        "LRANGE list 0 -1": "b,c",
        "HGET hash a": "1",
        "SMEMBERS set": "b",
        "ZSCORE zset a": "1.5",
        "XRANGE stream - +": "1-1,a,1",
    });
    let mut commands = vec!["SELECT 5"];
    commands.extend(
        expected
            .as_object()
            .into_iter()
            .flatten()
            .map(|(it, _)| it.as_str()),
    );
    up.wait("the logged writes are read", DEADLINE, || {
        let found = redis(&primary(up, case)?, &commands)?;
        ensure!(
            commands[1..].iter().all(|it| found[it] == expected[it]),
            "{found}"
        );
        Ok(true)
    })
}
