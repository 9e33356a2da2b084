//! The RateLimiter server: Envoy gRPC, HTTP and Redis front ends for `quorate-rate-limiter-core`. One running server is a member.
//!
//! `limiter` decides; `envoy`, `http` and `redis` only translate. One lock guards all counters and is held for less than a
//! microsecond, which makes a request that touches several counters atomic.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod admission;
mod api;
mod batch;
mod checkpointer;
mod clients;
mod counter_store;
mod envoy;
mod errors;
mod grpc;
mod headers;
mod http;
mod key_inputs;
mod limited_keys;
mod limiter;
mod member;
mod metadata;
mod metrics;
mod peers;
mod policy;
mod proto;
mod redis;
mod refusals;
mod rule_store;
mod rules;
mod rules_record;
mod settings;
mod status;
mod surface;
#[cfg(test)]
mod tests;
mod verdict;

use std::process::ExitCode;
use std::time::Duration;

use quorate_member_runtime::Kind;
use quorate_server_base::config::Program;
use quorate_server_base::surface::print_if_requested;

pub use settings::MemberSettings;

/// The version of this build.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

const KIND: Kind = Kind {
    name: "RateLimiter",
    version: VERSION,
    feature_level: quorate_rate_limiter_core::ring::FEATURE_LEVEL,
    // Counters are swept several times per second.
    stalled_after: Duration::from_secs(30),
    // Members of earlier releases start without it, and a cluster of one works.
    requires_peer_name: false,
};

/// Runs a member with the settings from the command line.
pub fn start() -> ExitCode {
    if let Some(code) = print_if_requested(surface::describe) {
        return code;
    }
    let program = Program {
        name: "quorate-rate-limiter",
        version: VERSION,
        about: "A member of a RateLimiter",
    };
    quorate_server_base::program::main(program, member::run, |_| None)
}
