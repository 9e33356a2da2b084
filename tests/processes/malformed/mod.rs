//! Sends malformed and extreme requests to every listener of every kind. A panic would let one
//! client end a member.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use quorate_testkit::is_soak;

use crate::examples::for_each_kind;
use crate::shell::cached;

const SCRIPT: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../tests/processes/malformed/send.py"
);

/// `QUORATE_MALFORMED_SEED` repeats the requests of a soak.
#[test]
fn no_request_crashes_a_member() -> Result<()> {
    quorate_requirements::require!(PIP);
    let libraries = cached(
        "malformed-2",
        "python3 -m pip install -q --no-compile --target . kafka-python==3.0.13 protobuf==7.37.1",
    )?;
    let (count, seed) = if is_soak() {
        (5000, fastrand::u32(..))
    } else {
        (100, 1)
    };
    let seed = std::env::var("QUORATE_MALFORMED_SEED").unwrap_or(seed.to_string());
    println!("seed {seed}");
    for_each_kind(|target, _| {
        let status = Command::new("python3")
            .args([SCRIPT, target.app, &target.host, &count.to_string(), &seed])
            .arg(target.token.as_deref().unwrap_or(""))
            .args(
                target
                    .ports
                    .iter()
                    .map(|(name, number)| format!("{name}={number}")),
            )
            .env("PYTHONPATH", &libraries)
            .status()
            .context("cannot run python3")?;
        ensure!(status.success(), "{status}");
        Ok(())
    })
}
