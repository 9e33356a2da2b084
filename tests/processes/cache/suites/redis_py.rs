//! Runs the test suite of the redis-py client against a Cache.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Result;

use super::{Mode, compare};
use crate::known_failures::SuiteResult;
use crate::namespace::isolated;
use crate::shell::{cached, run};

const INSTALL: &str = "
python3 -m venv python
python/bin/python -m pip download -q --no-deps --no-binary redis redis==8.2.1
tar xf redis-*.tar.gz --strip-components 1
python/bin/python -m pip install -q --no-compile . pytest pytest-asyncio pytest-timeout numpy
";
const KNOWN: &str = include_str!("redis_py.txt");
/// The other files need their own servers, or features that a cache does not have.
const FILES: &str = "tests/test_commands.py tests/test_connection_pool.py tests/test_encoding.py \
                     tests/test_lock.py tests/test_pipeline.py";
const PYTHON: &str = "python/bin/python -m";

#[test]
#[ignore = "they take minutes: make soak PART=clients/redis"]
fn the_redis_py_suite_passes_except_for_known_failures() -> Result<()> {
    let folder = cached("redis-py-suite-8.2.1", INSTALL)?;
    // Some tests connect to a fixed port of localhost.
    isolated(|| {
        compare("redis-py's tests", KNOWN, Mode::Standalone, |address| {
            run_suite(&folder, address)
        })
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
