//! The RaftCluster member: an HTTP key-value API and etcd's API over one Raft group. Any member serves
//! any request. It reads its own state after a ReadIndex, and forwards writes to the leader.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod access;
mod background;
mod build_variant;
mod errors;
mod etcd;
#[cfg(test)]
mod fake_group;
mod group;
mod http;
mod keep_alive;
mod local_group;
mod member;
mod memory;
mod mutex;
mod program;
mod refusals;
mod replica;
mod reply_memory;
mod settings;
mod status;
mod surface;
mod watches;

pub use build_variant::Build;
pub use program::start;
pub use settings::MemberSettings;

/// The only group of a RaftCluster.
pub const GROUP: quorate_multi_raft_core::GroupId = 1;

/// The version of the released build.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");
