//! The StreamProcessor custom resource: a SQL job over Kafka topics.

mod connections;
mod spec;
mod status;

pub use connections::*;
pub use spec::*;
pub use status::*;

/// Validation test cases as YAML: a list of [`crate::cases::Case`].
pub const CASES: &str = include_str!("../../testdata/stream-processor.yaml");
