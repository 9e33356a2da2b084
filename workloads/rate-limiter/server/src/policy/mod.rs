//! The RateLimiter's policy API, by which an administrator overrides one tenant's limit.

pub mod http;
mod snapshot;
mod writer;

pub use snapshot::{OverrideSnapshot, now};
pub use writer::OverrideWriter;
