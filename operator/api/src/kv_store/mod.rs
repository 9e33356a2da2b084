//! The KvStore custom resource: a sharded key-value store with an HTTP API and DynamoDB's API.

mod spec;
mod status;

pub use spec::*;
pub use status::*;

/// Validation test cases as YAML: a list of [`crate::cases::Case`].
pub const CASES: &str = include_str!("../../testdata/kv-store.yaml");
