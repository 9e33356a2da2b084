//! Tests scripts, collections, pub/sub, tracking, ACLs, the tier and origins in a cluster, through a slot migration and a failover.

use anyhow::Result;

use super::{Cache, FOLDER};
use crate::test_lock::lock_machine;

#[test]
#[ignore = "slow: make soak PART=processes/cache"]
fn features_survive_resharding_and_failover() -> Result<()> {
    let _lock = lock_machine();
    let cache = Cache::start(&format!("{FOLDER}/features.yaml"), tempfile::tempdir()?)?;
    cache.run_python("features.py")
}
