//! The commands for a RaftCluster.

pub(crate) mod client;
mod kv;
mod rebuild;

pub(crate) use kv::{KvArgs, kv};
pub(crate) use rebuild::{RebuildArgs, rebuild};
