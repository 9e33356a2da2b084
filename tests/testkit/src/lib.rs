//! Test harness for real processes under faults: client workloads with checkers, power loss, kills and network partitions.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod admin_client;
mod authority;
pub mod cache;
mod cgroup;
mod client_commands;
mod command;
pub mod commit_log;
mod crashes;
mod credentials;
mod fixture_case;
pub mod geo_store;
pub mod job_queue;
pub mod kv_store;
mod lab_workload;
mod listener;
mod load;
mod maven;
mod nameserver;
mod progress;
mod prometheus;
mod python;
pub mod raft_cluster;
pub mod rate_limiter;
pub mod release;
pub mod stream_processor;
mod tools;
mod trust;
mod up;
mod workload;

pub use admin_client::AdminClient;
pub use authority::{Authority, certificates};
pub use cgroup::MemoryCgroup;
pub use credentials::Credentials;
pub use listener::{Listener, Stream};
pub use load::{Expect, Load, is_soak};
pub use maven::maven_libraries;
pub use prometheus::{Prometheus, query_prometheus};
pub use python::redis_py_path;
pub use quorate_faults::{Crash, CrashFs, FolderFault as Fault, NetworkPartition, signal};
pub use tools::cached;
pub use trust::Trust;
pub use up::{Member, Up, condition};
pub use workload::{RunningWorkload, Workload};
