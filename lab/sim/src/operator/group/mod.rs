//! The operator simulation's model of a RaftCluster: pods that all vote in one abstract Raft group. Their disks can be lost or
//! damaged, their network can be partitioned, and their Kubernetes objects can be changed externally.

mod checker;
mod faults;
mod model;
mod nodes;
mod recovery;
mod requests;
mod state;

pub(super) use nodes::KIND;
pub(super) use state::Group;
