//! Test harness for real processes under faults: client workloads with checkers, power loss, kills and network partitions.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod authority;
pub mod cache;
mod command;
pub mod commit_log;
mod fixture_case;
mod forgetful;
mod load;
mod names;
mod progress;
mod prometheus;
pub mod raft_cluster;
pub mod rate_limiter;
pub mod release;
mod trust;
mod up;
mod workload;

pub use authority::{Authority, certificates};
pub use forgetful::{Crash, Fault, Forgetful};
pub use load::{Expect, Load, soaks};
pub use prometheus::{Prometheus, asked};
pub use quorate_faults::{Cut, signal};
pub use trust::Trust;
pub use up::{Member, Up, condition};
pub use workload::{AtWork, Workload};
