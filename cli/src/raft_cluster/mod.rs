//! The commands for a RaftCluster.

mod rebuild;

pub(crate) use rebuild::{RebuildArgs, rebuild};
