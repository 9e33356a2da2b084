//! The CommitLog broker process: serves the Kafka protocol on top of `quorate-commit-log-core`.
//!
//! The [`data`] thread owns the broker and all client connections. The `http` API submits jobs to it. Fsyncs run on
//! other threads as a group commit: each round covers everything appended to any partition during the previous round.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod auth;
mod backup;
mod cluster;
pub mod data;
mod declarations;
mod disk_space;
mod external_address;
mod http;
mod limits;
mod log_threads;
mod member;
mod oauth;
mod registry;

mod settings;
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
    name: "CommitLog",
    version: VERSION,
    feature_level: quorate_commit_log_core::cluster::FEATURE_LEVEL,
    // The data thread ticks several times per second.
    stalled_after: Duration::from_secs(30),
    // A single broker does not need the peer name in its certificate.
    requires_peer_name: false,
};

/// Parses the command line and runs a broker.
pub fn start() -> ExitCode {
    if let Some(code) = print_if_requested(surface::describe) {
        return code;
    }
    let program = Program {
        name: "quorate-commit-log",
        version: VERSION,
        about: "A Kafka-compatible broker of a CommitLog",
    };
    quorate_server_base::program::main(program, member::run, |_| None)
}
