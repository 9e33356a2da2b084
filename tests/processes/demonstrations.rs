//! Tests that every `quorate demo` passes.

use std::process::{Command, Stdio};

use anyhow::Result;
use quorate_testkit::rate_limiter::path_with_envoy;

use crate::selection::assert_each_passes;
use crate::test_lock::{lock_machine, quorate};

#[test]
#[ignore = "each takes up to a minute: make soak PART=lab/demos"]
fn every_demo_passes() -> Result<()> {
    let _lock = lock_machine();
    let path = path_with_envoy()?;
    let listed = Command::new(quorate()).arg("demo").output()?;
    let listed = String::from_utf8(listed.stdout)?;
    let rows = listed.lines().skip(1).map(str::split_whitespace);
    let names: Vec<String> = rows
        .map(|row| Vec::from_iter(row.take(2)).join("/"))
        .collect();
    assert_each_passes(&names, |name| {
        let ended = Command::new(quorate())
            .arg("demo")
            .args(name.split('/'))
            .env("PATH", &path)
            .stdin(Stdio::null())
            .status();
        ended.unwrap().success()
    });
    Ok(())
}
