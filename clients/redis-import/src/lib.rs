//! Copies RDB files or a running Redis into a Cache or a GeoStore, and compares the two sides.
//!
//! The import is an ordinary client of the target, so the target's memory limit, replication and
//! durability apply to it.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod command_keys;
mod compare;
mod comparison;
mod cutover;
mod destination;
mod digest;
mod fingerprint;
mod follower;
mod geo_store_reads;
mod import;
mod key_list;
mod libraries;
mod progress;
mod rdb_file;
mod replay;
mod replication;
mod retry;
mod rewrite;
mod scan_copy;
mod session;
mod sizing;
mod slots;
mod snapshot;
mod source;
mod source_guard;
mod source_reads;
mod source_safety;
mod stale_keys;
mod support;
mod target;
mod write_counts;

pub use compare::compare;
pub use destination::{Destination, Discovery, Members};
pub use import::{ImportOptions, import};
pub use progress::Reporter;
pub use session::Login;
pub use source::{Input, Source};
pub use support::TargetLimits;
