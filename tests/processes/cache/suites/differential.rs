//! Sends the same seeded random commands to a Cache and to Valkey, and compares the replies.

use anyhow::Result;

use super::reference::Redis;
use super::{Mode, start_cache};
use crate::shell::{cached, run};
use crate::test_lock::lock_machine;

const SCRIPT: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../tests/processes/cache/suites/differential.py"
);
const SEEDS: u32 = 100;

#[test]
#[ignore = "Valkey must be fetched with micromamba: make soak PART=clients/redis"]
fn random_commands_get_the_replies_of_valkey() -> Result<()> {
    let _lock = lock_machine();
    let folder = cached(
        "valkey-9.1.0",
        "micromamba create -qy -p $PWD/env -c conda-forge valkey-server=9.1.0",
    )?;
    let valkey = Redis::start_program(&folder.join("env/bin/valkey-server"), Mode::Standalone)?;
    let (_cache, ours) = start_cache(Mode::Standalone)?;
    print!(
        "{}",
        run(
            &folder,
            &format!("python3 {SCRIPT} {ours} {} {SEEDS}", valkey.address()),
            &[]
        )?
    );
    Ok(())
}
