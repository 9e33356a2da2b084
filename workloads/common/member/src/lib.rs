//! The runtime that the members of every kind share. Each part is optional.
#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod bus;
pub mod metadata;
pub mod peer;

pub use quorate_node::accept::{Acceptor, Incoming};
