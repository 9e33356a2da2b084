//! Tests that every `quorate demo` passes.

use std::process::{Command, Stdio};

use anyhow::{Result, ensure};

use crate::turn::{quorate, turn};

/// Runs a demo. Its narration becomes the test's output.
fn hold(arguments: &[&str]) -> Result<()> {
    println!("quorate demo {}", arguments.join(" "));
    let ended = Command::new(quorate())
        .arg("demo")
        .args(arguments)
        .stdin(Stdio::null())
        .status()?;
    ensure!(ended.success(), "{arguments:?}: {ended}");
    Ok(())
}

#[test]
fn a_demonstration_holds_in_brief() -> Result<()> {
    let _turn = turn();
    hold(&["cache", "failover", "--brief"])
}

#[test]
#[ignore = "each takes a minute: make soak PART=demonstrations"]
fn each_demonstration_holds() -> Result<()> {
    let _turn = turn();
    let listed = Command::new(quorate()).arg("demo").output()?;
    let listed = String::from_utf8(listed.stdout)?;
    let rows = listed.lines().skip(1).map(str::split_whitespace);
    let names: Vec<Vec<&str>> = rows.map(|row| row.take(2).collect()).collect();
    ensure!(!names.is_empty(), "{listed}");
    let shown = names.iter().map(|name| hold(name));
    let failed: Vec<_> = shown.filter_map(Result::err).collect();
    ensure!(failed.is_empty(), "{failed:?}");
    Ok(())
}
