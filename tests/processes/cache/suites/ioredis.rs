//! Tests the ioredis client against a Cache with our own script, because its package ships no tests.

use std::path::Path;

use anyhow::{Context, Result};

use super::{Mode, compare};
use crate::known_failures::SuiteResult;
use crate::shell::run;
use crate::test_lock::lock_machine;

const PACKAGE: &str = "ioredis@6.2.0";
const SCRIPT: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../tests/processes/cache/suites/ioredis.js"
);

#[test]
#[ignore = "ioredis must be fetched: make soak PART=clients/redis"]
fn ioredis_works_in_standalone_and_cluster_mode() -> Result<()> {
    let _lock = lock_machine();
    let folder = tempfile::tempdir()?;
    run(
        folder.path(),
        &format!("npm install --silent {PACKAGE}"),
        &[],
    )?;
    for (name, mode) in [("standalone", Mode::Standalone), ("cluster", Mode::Cluster)] {
        // Nothing is known to fail.
        compare(&format!("ioredis, {name}"), "", mode, |address| {
            run_suite(folder.path(), address, name)
        })?;
    }
    Ok(())
}

fn run_suite(folder: &Path, address: &str, mode: &str) -> Result<SuiteResult> {
    let (host, port) = address.split_once(':').context("no port")?;
    let modules = folder.join("node_modules");
    let modules = modules.to_str().context("non-UTF-8 path")?;
    let script = format!("node {SCRIPT} {host} {port} {mode}");
    let printed = run(folder, &script, &[("NODE_PATH", modules)])?;
    Ok(SuiteResult::parse(&printed, "passed ", "failed "))
}
