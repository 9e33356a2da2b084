//! The console in a browser, for a user who lacks some rights. The steps are in
//! `console/browser/kubernetes.soak.js`.

use std::process::Command;

use anyhow::{Result, ensure};

use crate::cluster::lock_machine;
use crate::install::{path, start_cluster};

#[test]
#[ignore = "it needs Chromium and npm: make soak PART=kubernetes/console"]
fn pages_show_what_a_user_may_see_and_name_the_missing_rights() -> Result<()> {
    let _lock = lock_machine();
    let running = start_cluster()?;
    let cluster = running.create_namespace("console")?;
    let status = Command::new(path(".ci/browser"))
        .arg("console/browser/kubernetes.soak.js")
        .envs(cluster.environment())
        .env("NAMESPACE", &cluster.namespace)
        // A missing Chromium is then an error, not a skipped test.
        .env("CI", "true")
        .status()?;
    ensure!(status.success(), "the browser test failed");
    Ok(())
}
