//! A Cache in the release fixtures with function libraries and expiring hash fields, in its snapshot
//! and in its log.

use anyhow::{Result, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::snapshot_fixture;
use crate::command::redis;
use crate::fixture_case::{Case, DEADLINE, OpenWork};
use crate::{Up, signal};

const EXPIRES_AT: &str = "7000000000000";

pub(crate) fn case() -> Case {
    Case {
        name: "functions",
        spec: json!({ "memory": "64Mi", "persistence": { "appendFsync": "Always" } }),
        write: |up, case| write(up, case, "saved"),
        read: |up, case| read(up, case, "saved"),
        read_restorable: Some(|up, case| read(up, case, "saved")),
        open_work: Some(OpenWork {
            interrupt: Some(write_and_kill),
            finish: expect_logged_writes,
            finish_restored: |up, case| {
                write(up, case, "logged").and_then(|()| expect_logged_writes(up, case))
            },
        }),
        ..snapshot_fixture::case()
    }
}

/// Stores a hash, a library and its function, all with this name.
fn write(up: &Up, case: &Case, name: &str) -> Result<()> {
    let function = "function(keys, args) return redis.call('HGET', keys[1], args[1]) end";
    let commands = [
        format!(
            r##"FUNCTION LOAD "#!lua name={name}\nredis.register_function('{name}', {function})""##
        ),
        format!("HSET {name} expiring 1 lasting 2"),
        format!("HPEXPIREAT {name} {EXPIRES_AT} FIELDS 1 expiring"),
    ];
    redis(&case.endpoints(up)?[0], &commands).map(drop)
}

fn read(up: &Up, case: &Case, name: &str) -> Result<Value> {
    let commands = [
        format!("FCALL {name} 1 {name} expiring"),
        format!("HPEXPIRETIME {name} FIELDS 2 expiring lasting"),
    ];
    let replies = redis(&case.endpoints(up)?[0], &commands)?;
    Ok(json!(commands.map(|command| replies[command].clone())))
}

/// A clean stop would replace the log with a snapshot.
fn write_and_kill(up: &Up, case: &Case) -> Result<()> {
    write(up, case, "logged")?;
    signal(case.first_member(up)?.pid, Signal::KILL)
}

fn expect_logged_writes(up: &Up, case: &Case) -> Result<()> {
    up.wait("the logged writes are read", DEADLINE, || {
        let found = read(up, case, "logged")?;
        ensure!(found == json!(["1", format!("{EXPIRES_AT},-1")]), "{found}");
        Ok(true)
    })
}
