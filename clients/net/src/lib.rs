//! The HTTP and Redis clients of the CLI, the demos, the tests and the benchmarks.
#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod dialer;
pub mod http;
pub mod redis;
pub mod retry;
