//! Resources on the embedded host, in real processes, under faults: a folder for each kind.
//!
//! They run one after the other (two cores), need root for iptables and FUSE, and print what they measured.
#![allow(clippy::unwrap_used, missing_docs)]

mod cache;
mod commit_log;
mod demonstrations;
mod known;
mod observed;
mod paste;
mod raft_cluster;
mod rate_limiter;
mod rollouts;
mod shell;
mod turn;

/// The page that tells the tiers is held against this suite's own list.
#[test]
fn every_test_is_told() -> anyhow::Result<()> {
    quorate_world::told::names_all_of_this_suite("Processes")
}
