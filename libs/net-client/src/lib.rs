//! The HTTP and Redis clients of the CLI, the demos, the tests and the benchmarks.

pub mod http;
pub mod redis;
