//! The replicated key-value state machine of a RaftCluster: commands, responses and the stored layout.
//!
//! The store has one revision counter, and each command that changes something increments it. As in etcd, a record has a
//! `create_revision`, a `mod_revision` and a `version`, so that etcd's protocol could be served from the same commands.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod command;
mod feed;
mod layout;
mod machine;
#[cfg(test)]
mod model;
mod record;
mod response;
mod view;

pub use command::{Command, Condition, Expect, InvalidCommand, Operation};
pub use feed::{Change, ChangeFeed, Compacted};
pub use machine::KeyValue;
pub use record::Record;
pub use response::{Applied, CommandResponse, Failed, OperationResult, Verdict};
pub use view::{Entry, Page, PageQuery, View};
