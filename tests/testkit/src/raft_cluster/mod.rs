//! The load, the canary and the stored data of RaftCluster tests.

pub mod canary;
pub(crate) mod etcd_fixture;
pub(crate) mod fixture;
mod workload;

use std::time::Duration;

use anyhow::{Context, Result};

pub use workload::ClientOptions;

use crate::{Member, Up};

/// The kind's name on the command line.
pub const KIND: &str = "raftclusters";

/// Waits until the status names a leader that has a process, and returns it.
///
/// # Errors
/// The deadline passes.
pub fn leader(up: &Up, name: &str, deadline: Duration) -> Result<Member> {
    let mut found = None;
    up.wait(&format!("{name} has a leader"), deadline, || {
        let resource = up.get(KIND, name)?;
        let leader = resource["status"]["leader"].as_str().unwrap_or_default();
        found = up.members()?.into_iter().find(|it| it.name == leader);
        Ok(found.is_some())
    })?;
    found.context("no leader")
}
