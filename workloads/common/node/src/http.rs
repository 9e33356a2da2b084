//! Building blocks for HTTP APIs: problem details, bounded bodies, admission control and metrics.

pub mod admission;
pub mod base64;
pub mod body;
pub mod callers;
pub mod keys;
pub mod linger;
pub mod metrics;
pub mod observe;
pub mod parameters;
pub mod problem;
pub mod strict;
pub mod tags;
