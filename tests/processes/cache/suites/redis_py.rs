//! Runs the test suite of the redis-py client against a Cache.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Result;

use super::{Mode, compare};
use crate::known_failures::SuiteResult;
use crate::shell::run;
use crate::test_lock::lock_machine;

const PACKAGE: &str = "redis==8.1.0";
const KNOWN: &str = include_str!("redis_py.txt");
/// The other files need their own servers, or features that a cache does not have.
const FILES: &str = "tests/test_commands.py tests/test_connection_pool.py tests/test_encoding.py \
                     tests/test_lock.py tests/test_pipeline.py";
const PYTHON: &str = "python/bin/python -m";

#[test]
#[ignore = "they take minutes: make soak PART=clients/redis"]
fn the_redis_py_suite_passes_except_for_known_failures() -> Result<()> {
    let _lock = lock_machine();
    let folder = tempfile::tempdir()?;
    for command in [
        "python3 -m venv python".to_owned(),
        format!("{PYTHON} pip download -q --no-deps --no-binary :all: {PACKAGE}"),
        "tar xf redis-*.tar.gz --strip-components 1".to_owned(),
        format!("{PYTHON} pip install -q . pytest pytest-asyncio pytest-timeout numpy"),
    ] {
        run(folder.path(), &command, &[])?;
    }
    compare("redis-py's tests", KNOWN, Mode::Standalone, |address| {
        run_suite(folder.path(), address)
    })
}

fn run_suite(folder: &Path, address: &str) -> Result<SuiteResult> {
    let tests = format!(
        "{PYTHON} pytest -q -rfEp --tb=no --show-capture=no -o addopts= --timeout 60 --redis-url=redis://{address}/9 \
         -m 'not onlycluster and not redismod and not ssl' {FILES} || true"
    );
    let printed = run(folder, &tests, &[])?;
    let named = |mark: &str| -> BTreeSet<String> {
        let lines = printed.lines().filter_map(|line| line.strip_prefix(mark));
        let names = lines.filter_map(|line| line.split(" - ").next()?.strip_prefix("tests/"));
        names.map(str::to_owned).collect()
    };
    Ok(SuiteResult {
        passed: named("PASSED ").len(),
        failed: &named("FAILED ") | &named("ERROR "),
    })
}
