//! The CommitLog custom resource: a partitioned log that speaks the Kafka protocol.

mod auth;
mod declarations;
mod listeners;
mod spec;
mod status;

pub use auth::*;
pub use declarations::*;
pub use listeners::*;
pub use spec::*;
pub use status::*;

/// Validation test cases as YAML: a list of [`crate::cases::Case`].
pub const CASES: &str = include_str!("../../testdata/commit-log.yaml");
