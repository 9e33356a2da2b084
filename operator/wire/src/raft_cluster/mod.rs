//! RaftCluster: limits.

mod limits;

pub use limits::*;
