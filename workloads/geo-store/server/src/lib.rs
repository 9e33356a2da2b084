//! The GeoStore member: HTTP, gRPC and Redis front ends, storage and peer transport around `quorate-geo-store-core`.
//!
//! One thread, the `driver`, owns the replication state machine (the core's `Node`) and its RocksDB store. It takes a group of
//! inputs from the `inbox`, steps the state machine, fsyncs the group's writes once, and only then responds and sends messages.
//! The front ends translate their protocol into requests and pass them to a `handle::Handle`.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod backup;
mod channels;
mod clients;
mod conflict_log;
mod data_dir;
mod driver;
mod grpc;
mod handle;
mod http;
mod inbox;
mod member;
mod memory;
mod metrics;
mod node_metrics;
mod pending;
mod repair;
mod reply_memory;
mod resp;
mod runtime;
mod sampled_store;
mod service;
mod settings;
mod shared;
mod spans;
mod status;
mod surface;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod topology_file;
mod transport;
mod watches;

use std::process::ExitCode;

use quorate_server_base::config::Program;
use quorate_server_base::surface::print_if_requested;

pub use settings::MemberSettings;

/// Runs a member with the settings from the command line.
pub fn start() -> ExitCode {
    if let Some(code) = print_if_requested(surface::describe) {
        return code;
    }
    let program = Program {
        name: "quorate-geo-store",
        version: env!("CARGO_PKG_VERSION"),
        about: "A member of a GeoStore",
    };
    let exit_code = |error: &anyhow::Error| {
        error
            .is::<runtime::Fatal>()
            .then_some(quorate_multi_raft::EXIT_CODE)
    };
    quorate_server_base::program::main(program, member::run, exit_code)
}
