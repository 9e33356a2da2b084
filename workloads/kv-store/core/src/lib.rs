//! The KvStore without I/O: ranges, transactions, eventual writes and placement.
//!
//! A member is a [`node::Node`] beside a multi-Raft instance that runs [`Machine`]. The server and
//! the simulator pass the inputs and effects between the two.
#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod api;
pub mod backup;
pub mod changelog;
mod context;
pub mod eventual;
pub mod keys;
pub mod level;
mod machine;
pub mod node;
pub mod placement;
mod planted;
pub mod range;
pub mod restore;
pub mod transaction;

pub use machine::Machine;
#[cfg(feature = "planted-bugs")]
pub use planted::{Bug, plant};
