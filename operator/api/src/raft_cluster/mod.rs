//! The RaftCluster custom resource: a replicated key-value store in one Raft group.

mod etcd;
mod spec;
mod status;

pub use etcd::{RaftClusterEtcd, RaftClusterHistory};
pub use spec::*;
pub use status::*;

/// Validation test cases as YAML: a list of [`crate::cases::Case`].
pub const CASES: &str = include_str!("../../testdata/raftcluster.yaml");
