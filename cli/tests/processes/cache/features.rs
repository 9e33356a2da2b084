//! Tests scripts, collections, pub/sub, tracking, ACLs, the tier and origins in a cluster, through a slot migration and a failover.

use anyhow::Result;

use super::{Cache, KIND};
use crate::test_lock::lock_machine;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/processes/cache");

#[test]
fn features_survive_resharding_and_failover() -> Result<()> {
    let _lock = lock_machine();
    let cache = Cache::start(&format!("{FOLDER}/features.yaml"), tempfile::tempdir()?)?;
    let endpoint = cache.up.endpoints(KIND, "demo")?.remove(0);
    cache
        .run_shell(&[&format!("/usr/bin/python3 {FOLDER}/features.py {endpoint}")])
        .map(drop)
}
