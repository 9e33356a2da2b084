//! The commands for a RaftCluster.

mod kv;
mod password;
mod rebuild;

pub(crate) use kv::{KvArgs, kv};
pub(crate) use rebuild::{RebuildArgs, rebuild};
