//! Fake cluster members, some of which form a fake Raft group. They report the status that real members would, for `quorate
//! plan`, the simulator and the operator's tests.

mod cache;
pub mod group;
mod kind_status;
mod members;

use cache::{ShardAssignment, shard_assignment};
pub use kind_status::merge_patch;
pub use members::{FakeMembers, healthy_group, healthy_member, healthy_voter};
