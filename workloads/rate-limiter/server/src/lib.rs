//! The RateLimiter member: Envoy gRPC, HTTP and Redis front ends for `quorate-rate-limiter-core`.
//!
//! `limiter` decides; `envoy`, `http` and `redis` only translate. One lock guards all counters and is held for less than a
//! microsecond, which makes a request that touches several counters atomic.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod batch;
mod checkpointer;
mod counter_store;
mod envoy;
mod grpc;
mod headers;
mod http;
mod limiter;
mod member;
mod metadata;
mod metrics;
mod password;
mod peers;
mod proto;
mod redis;
mod rule_store;
mod rules;
mod rules_record;
mod settings;
mod status;
#[cfg(test)]
mod tests;
mod unary;
mod verdict;

use std::process::ExitCode;

use quorate_node::config::Program;

pub use settings::MemberSettings;

/// The kind of resource that a member belongs to.
const KIND: &str = "RateLimiter";

/// The version of this build.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The highest feature level that this build knows (DESIGN, section 4).
const FEATURE_LEVEL: u32 = quorate_rate_limiter_core::ring::RULES_V2_LEVEL;

/// Runs a member with the settings from the command line.
pub fn start() -> ExitCode {
    let program = Program {
        name: "quorate-rate-limiter",
        version: VERSION,
        about: "A member of a RateLimiter",
    };
    quorate_node::program::main(program, member::run, |_| None)
}
