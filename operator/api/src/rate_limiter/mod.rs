//! The RateLimiter custom resource: a rate limit service for Envoy, HTTP and Redis clients.

mod backpressure;
mod rule;
mod spec;
mod status;

pub use backpressure::*;
pub use rule::*;
pub use spec::*;
pub use status::*;

/// Validation test cases as YAML: a list of [`crate::cases::Case`].
pub const CASES: &str = include_str!("../../testdata/rate-limiter.yaml");
