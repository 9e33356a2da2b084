//! The Cache server: the Redis protocol and an HTTP API in front of the `quorate-cache-core` engine.
//!
//! One thread owns the engine and all RESP connections ([`data`]), so there are no locks or thread hops, and writes have one
//! order. To use more cores, add shards. HTTP runs on the ordinary runtime: the API sends jobs to the data thread, and the
//! health listener reads its reports.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod acl_file;
mod backends;
mod cluster;
mod connection_limits;
pub mod data;
mod hot_keys;
mod http;
mod limits;
mod member;
mod password;
mod persistence;
mod progress;
mod reservation;
mod settings;
mod staging;
mod startup;
mod status;
mod surface;

use std::process::ExitCode;
use std::time::Duration;

use quorate_member_runtime::Kind;
use quorate_server_base::config::Program;
use quorate_server_base::surface::print_if_requested;

pub use settings::MemberSettings;

/// The version of this build.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

const KIND: Kind = Kind {
    name: "Cache",
    version: VERSION,
    feature_level: quorate_cache_core::cluster::FEATURE_LEVEL,
    // The data thread ticks several times per second.
    stalled_after: Duration::from_secs(30),
    // Earlier releases accepted such certificates, and a cluster of one member has no peer to check them.
    requires_peer_name: false,
};

/// Runs a member with the command line's settings.
pub fn start() -> ExitCode {
    if let Some(code) = print_if_requested(surface::describe) {
        return code;
    }
    let program = Program {
        name: "quorate-cache",
        version: VERSION,
        about: "A member of a Cache",
    };
    quorate_server_base::program::main(program, member::run, |_| None)
}
