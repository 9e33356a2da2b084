//! Runs the fuzz targets of `tests/fuzz`.

use std::path::Path;

use anyhow::Result;

use crate::shell::run;
use crate::test_lock::lock_machine;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/fuzz");

#[test]
#[ignore = "it takes twenty minutes: make soak PART=units/fuzzers"]
fn the_rdb_parser_and_lua_survive_fuzzing() -> Result<()> {
    let _lock = lock_machine();
    run(Path::new(FOLDER), "./run rdb 600 && ./run lua 600", &[]).map(drop)
}
