//! Fake members: processes on disks, some of which form an abstract Raft group. They report the status that real members
//! would, for dry runs, the simulator and tests.

pub mod group;
mod members;

pub use members::{FakeMembers, healthy_group, healthy_member, healthy_voter};
