//! The StreamProcessor server: threads, sockets and storage for `quorate-stream-processor-core`.
//!
//! One thread runs the worker, and another the coordinator. Checkpoints are written and loaded on
//! the blocking pool. `quorate-stream-processor run` runs a script in a single process instead.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod backup;
mod busy_time;
mod checkpoints;
mod clients;
mod coordinator;
mod disk_probe;
mod driver;
mod handle;
mod http;
mod job_history;
mod job_metrics;
mod member;
mod metrics;
mod outbound;
mod registry;
mod reports;
mod run;
mod settings;
mod state;
mod state_size;
mod status;
mod surface;
mod transport;

use std::process::ExitCode;

use quorate_multi_raft::{EXIT_CODE, Fatal};
use quorate_server_base::config::Program;
use quorate_server_base::surface::print_if_requested;
use quorate_store::StateError;

pub use settings::MemberSettings;

/// Runs a member with the settings from the command line, or the subcommand `run`.
pub fn start() -> ExitCode {
    if let Some(code) = print_if_requested(surface::describe) {
        return code;
    }
    if std::env::args_os().nth(1).is_some_and(|it| it == "run") {
        return run::main();
    }
    let program = Program {
        name: "quorate-stream-processor",
        version: env!("CARGO_PKG_VERSION"),
        about: "A member of a StreamProcessor",
    };
    let exit_code = |error: &anyhow::Error| {
        (error.is::<Fatal>() || error.is::<StateError>()).then_some(EXIT_CODE)
    };
    quorate_server_base::program::main(program, member::run, exit_code)
}
