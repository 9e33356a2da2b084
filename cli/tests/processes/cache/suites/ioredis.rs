//! Tests ioredis with our own script, because its package ships no tests.

use std::path::Path;

use anyhow::{Context, Result};

use super::{Mode, compare};
use crate::known::Told;
use crate::shell::run;
use crate::turn::turn;

const PACKAGE: &str = "ioredis@6.0.0";
const SCRIPT: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/processes/cache/suites/ioredis.js"
);

#[test]
#[ignore = "ioredis must be fetched: make soak PART=processes"]
fn ioredis_finds_what_it_expects_in_a_member_and_in_a_cluster() -> Result<()> {
    let _turn = turn();
    let folder = tempfile::tempdir()?;
    run(
        folder.path(),
        &format!("npm install --silent {PACKAGE}"),
        &[],
    )?;
    for (name, mode) in [("standalone", Mode::Standalone), ("cluster", Mode::Cluster)] {
        // Nothing is known to fail.
        compare(&format!("ioredis, {name}"), "", mode, |address| {
            told(folder.path(), address, name)
        })?;
    }
    Ok(())
}

fn told(folder: &Path, address: &str, mode: &str) -> Result<Told> {
    let (host, port) = address.split_once(':').context("a port")?;
    let modules = folder.join("node_modules");
    let modules = modules.to_str().context("a path in UTF-8")?;
    let script = format!("node {SCRIPT} {host} {port} {mode}");
    let said = run(folder, &script, &[("NODE_PATH", modules)])?;
    Ok(Told::read(&said, "passed ", "failed "))
}
