//! Resources on the embedded host, in real processes, under faults: a folder for each kind.
//!
//! They run one after the other (two cores), need root for iptables and FUSE, and print what they measured.
#![allow(clippy::unwrap_used, missing_docs)]

mod adoption;
mod cache;
mod commit_log;
mod demonstrations;
mod install;
mod known;
mod observed;
mod paste;
mod quick_starts;
mod raft_cluster;
mod rate_limiter;
mod releases;
mod rollouts;
mod shell;
mod turn;
