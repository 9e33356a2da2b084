//! The replicated key-value state machine of a RaftCluster: commands, responses and the stored layout.
//!
//! It is a multi-version store with etcd's data model. [`Command`] is a write of the `/kv` API, and
//! [`Proposal`] is any other. `docs/internals/design/raft-cluster.md` has the design.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod alarm;
pub mod auth;
mod batch;
mod change;
mod command;
mod compaction;
mod delete_budget;
mod error;
mod expiry;
mod hash_check;
mod header;
mod history;
mod import;
mod interval;
mod key_range;
mod layout;
mod lease;
mod lessor;
mod limits;
mod machine;
mod maintenance;
#[cfg(test)]
mod model;
mod planted;
mod proposal;
mod range;
mod record;
mod replay;
mod response;
mod staged;
mod store;
mod table;
#[cfg(test)]
mod tests;
mod txn;
pub mod validate;
mod versions;
mod view;
pub mod watch;

pub use change::{Change, Compacted};
pub use command::{Command, Condition, Expect, InvalidCommand, Operation};
pub use delete_budget::delete_cost;
pub use error::KvError;
pub use hash_check::HashAction;
pub use header::{BOUNDED_DELETE_LEVEL, Header, MVCC_LEVEL};
pub use interval::Interval;
pub use key_range::KeyRange;
pub use lease::MAX_TTL_SECONDS;
pub use limits::Limits;
pub use machine::{KeyValue, MAX_RESPONSE_BYTES};
pub use maintenance::{Maintenance, MaintenanceConfig, MemberFacts};
#[cfg(feature = "planted-bugs")]
pub use planted::{Bug, plant};
pub use proposal::{
    DiskReport, HashReport, LeaseIds, LeaseTtls, Op, OpResponse, Output, Proposal, Tick, Voters,
};
pub use range::passes_filters;
pub use record::{Record, RecordMeta};
pub use replay::ChangePage;
pub use response::{Applied, CommandResponse, Failed, OperationResult, Verdict};
pub use view::{Entry, Page, PageQuery, View};
