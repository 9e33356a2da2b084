//! Runs the test suite of redis-py.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Result;

use super::{Mode, compare};
use crate::known::Told;
use crate::shell::run;
use crate::turn::turn;

const PACKAGE: &str = "redis==8.1.0";
const KNOWN: &str = include_str!("redis_py.txt");
/// The other files need their own servers, or features that a cache does not have.
const FILES: &str = "tests/test_commands.py tests/test_connection_pool.py tests/test_encoding.py \
                     tests/test_lock.py tests/test_pipeline.py";
const PYTHON: &str = "python/bin/python -m";

#[test]
#[ignore = "they take minutes: make soak PART=processes"]
fn redis_pys_own_tests_pass_but_those_that_are_named() -> Result<()> {
    let _turn = turn();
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
        told(folder.path(), address)
    })
}

fn told(folder: &Path, address: &str) -> Result<Told> {
    let tests = format!(
        "{PYTHON} pytest -q -rfEp --tb=no --show-capture=no -o addopts= --timeout 60 --redis-url=redis://{address}/9 \
         -m 'not onlycluster and not redismod and not ssl' {FILES} || true"
    );
    let said = run(folder, &tests, &[])?;
    let named = |mark: &str| -> BTreeSet<String> {
        let lines = said.lines().filter_map(|line| line.strip_prefix(mark));
        let names = lines.filter_map(|line| line.split(" - ").next()?.strip_prefix("tests/"));
        names.map(str::to_owned).collect()
    };
    Ok(Told {
        passed: named("PASSED ").len(),
        failed: &named("FAILED ") | &named("ERROR "),
    })
}
