//! The KvStore server: HTTP and the DynamoDB API in front of replicated ranges.
//!
//! One thread, the `driver`, owns the core's `Node` and does all client reads. It runs beside the
//! multi-Raft runtime. The front ends translate their protocol into requests to a `handle::Handle`.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod admin;
mod backup;
mod driver;
mod dynamodb;
mod handle;
mod http;
mod member;
mod memory;
mod metrics;
mod node_metrics;
mod parse_budget;
mod range_list;
mod read_budget;
mod restore;
mod runtime;
mod settings;
mod status;
mod storage;
mod surface;
mod syncer;
mod transport;

use std::process::ExitCode;

use quorate_multi_raft::{EXIT_CODE, Fatal};
use quorate_server_base::config::Program;
use quorate_server_base::surface::print_if_requested;

pub use settings::MemberSettings;

/// Runs a member with the settings from the command line.
pub fn start() -> ExitCode {
    if let Some(code) = print_if_requested(surface::describe) {
        return code;
    }
    let program = Program {
        name: "quorate-kv-store",
        version: env!("CARGO_PKG_VERSION"),
        about: "A member of a KvStore",
    };
    let exit_code = |error: &anyhow::Error| error.is::<Fatal>().then_some(EXIT_CODE);
    quorate_server_base::program::main(program, member::run, exit_code)
}
