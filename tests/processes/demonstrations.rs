//! Tests that every `quorate demo` passes.

use std::process::{Command, Stdio};

use anyhow::{Result, ensure};
use quorate_testkit::rate_limiter::path_with_envoy;

use crate::test_lock::{lock_machine, quorate};

/// Runs a demo. Its narration becomes the test's output.
fn run_demo(arguments: &[&str]) -> Result<()> {
    println!("quorate demo {}", arguments.join(" "));
    let ended = Command::new(quorate())
        .arg("demo")
        .args(arguments)
        .env("PATH", path_with_envoy()?)
        .stdin(Stdio::null())
        .status()?;
    ensure!(ended.success(), "{arguments:?}: {ended}");
    Ok(())
}

#[test]
#[ignore = "each takes a minute: make soak PART=lab/demos"]
fn every_demo_passes() -> Result<()> {
    let _lock = lock_machine();
    let listed = Command::new(quorate()).arg("demo").output()?;
    let listed = String::from_utf8(listed.stdout)?;
    let rows = listed.lines().skip(1).map(str::split_whitespace);
    let names: Vec<Vec<&str>> = rows.map(|row| row.take(2).collect()).collect();
    ensure!(!names.is_empty(), "{listed}");
    let shown = names.iter().map(|name| run_demo(name));
    let failed: Vec<_> = shown.filter_map(Result::err).collect();
    ensure!(failed.is_empty(), "{failed:?}");
    Ok(())
}
