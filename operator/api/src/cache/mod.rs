//! The Cache custom resource: an in-memory cache that speaks the Redis protocol.

mod backends;
mod spec;
mod status;

pub use backends::*;
pub use spec::*;
pub use status::*;

/// Validation test cases as YAML: a list of [`crate::cases::Case`].
pub const CASES: &str = include_str!("../../testdata/cache.yaml");
