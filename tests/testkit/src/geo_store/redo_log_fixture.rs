//! A GeoStore in the release fixtures whose latest values are only in its redo log.

use anyhow::{Result, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::redis_fixture::redis_urls;
use crate::command::redis;
use crate::fixture_case::{Case, OpenWork};
use crate::{Up, signal};

/// A batch goes to the redo log if it overwrites at least 16 cached rows.
const KEYS: usize = 64;

pub(crate) fn case() -> Case {
    Case {
        kind: "GeoStore",
        name: "redo",
        binaries: &["quorate-geo-store"],
        spec: json!({ "regions": [{ "name": "eu", "members": 1 }] }),
        write: |up, case| overwrite(up, case, "saved"),
        read: |up, case| get(up, case, "saved"),
        read_restorable: Some(|up, case| get(up, case, "saved")),
        may_gain_fields: false,
        open_work: Some(OpenWork {
            // An idle member empties its log, so it is killed right after the last write.
            interrupt: Some(|up, case| {
                overwrite(up, case, "logged")?;
                signal(case.first_member(up)?.pid, Signal::KILL)
            }),
            finish: |up, case| expect_last_values(up, case, "logged"),
            finish_restored: |up, case| expect_last_values(up, case, "saved"),
        }),
    }
}

/// The hash tag keeps the keys in one batch.
fn keys(prefix: &str) -> impl Iterator<Item = String> {
    (0..KEYS).map(move |number| format!("{{{prefix}}}{number}"))
}

fn overwrite(up: &Up, case: &Case, prefix: &str) -> Result<()> {
    let set_all = |value| {
        let pairs: Vec<_> = keys(prefix).map(|key| format!("{key} {value}")).collect();
        format!("MSET {}", pairs.join(" "))
    };
    let commands = ["first", "second", "last"].map(set_all);
    redis(&redis_urls(up, case)?[0], &commands).map(drop)
}

fn get(up: &Up, case: &Case, prefix: &str) -> Result<Value> {
    let command = format!("MGET {}", keys(prefix).collect::<Vec<_>>().join(" "));
    Ok(redis(&redis_urls(up, case)?[0], &[&command])?[&command].take())
}

fn expect_last_values(up: &Up, case: &Case, prefix: &str) -> Result<()> {
    let found = get(up, case, prefix)?;
    ensure!(found == ["last"; KEYS].join(","), "{prefix}: {found}");
    Ok(())
}
