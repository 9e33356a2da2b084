//! Runs unmodified libraries that build on Redis against a Cache and against Redis. Each program prints what it observes, and both
//! servers must give the lines in `applications/expected.txt`.

use anyhow::{Context, Result, ensure};

use super::reference::Redis;
use super::{Mode, start_cache};
use crate::shell::{cached, run};
use crate::test_lock::lock_machine;

const SOURCES: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../tests/processes/cache/suites/applications"
);
const EXPECTED: &str = include_str!("applications/expected.txt");

#[test]
#[ignore = "libraries in five languages must be fetched: make soak PART=clients/redis"]
fn applications_behave_as_on_redis() -> Result<()> {
    let _lock = lock_machine();
    let folder = cached(
        "redis-applications-2",
        &format!("bash {SOURCES}/install.sh"),
    )?;
    let ((_cache, ours), redis) = (
        start_cache(Mode::Standalone)?,
        Redis::start(Mode::Standalone)?,
    );
    for (server, address) in [("Redis", redis.address()), ("the Cache", &ours)] {
        let (host, port) = address.split_once(':').context("no port")?;
        let printed = run(
            &folder,
            &format!("bash {SOURCES}/run.sh"),
            &[("HOST", host), ("PORT", port)],
        )
        .context(server)?;
        ensure!(printed == EXPECTED, "on {server}:\n{printed}");
    }
    Ok(())
}
