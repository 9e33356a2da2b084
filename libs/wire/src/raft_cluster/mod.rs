//! What the operator and RaftCluster servers share: the numeric settings.

mod limits;

pub use limits::*;
