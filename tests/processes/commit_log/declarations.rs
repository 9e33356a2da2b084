//! Declared topics and users, and the generated users of applications.

use anyhow::Result;

use crate::local_host::LocalHost;

#[test]
#[ignore = "takes a minute: make soak PART=processes/commit-log"]
fn topics_and_rights_follow_the_manifests() -> Result<()> {
    quorate_requirements::require!(KCAT);
    let script = std::fs::canonicalize("../tests/processes/commit_log/declarations.sh")?;
    let host = LocalHost::start("CommitLog")?;
    host.sh(&format!("bash '{}'", script.display())).map(drop)
}
