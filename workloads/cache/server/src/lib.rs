//! The Cache server: the Redis protocol and an HTTP API in front of the `quorate-cache-core` engine.
//!
//! One thread owns the engine and all RESP connections ([`data`]), so there are no locks or thread hops, and writes have one
//! order. To use more cores, add shards. HTTP runs on the ordinary runtime: the API sends jobs to the data thread, and the
//! health listener reads its reports.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod cluster;
pub mod data;
mod hot_keys;
mod http;
mod member;
mod settings;
mod status;

use std::process::ExitCode;

use quorate_node::config::Program;

pub use settings::MemberSettings;

/// The resource kind.
const KIND: &str = "Cache";

/// The version of this build.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The highest feature level that this build knows (DESIGN, section 4).
const FEATURE_LEVEL: u32 = 1;

/// Runs a member with the command line's settings.
pub fn start() -> ExitCode {
    let program = Program {
        name: "quorate-cache",
        version: VERSION,
        about: "A member of a Cache",
    };
    quorate_node::program::main(program, member::run, |_| None)
}
