//! The JobQueue's binary. It runs a scheduler, or a worker agent if it is given a pool.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod scheduler;
mod settings;
mod transport;
mod worker;

use std::process::ExitCode;
use std::time::Duration;

use quorate_job_queue_core::machine::FORMAT;
use quorate_member_runtime::{Kind, Member};
use quorate_multi_raft::{EXIT_CODE, Fatal};
use quorate_server_base::config::Program;
use quorate_server_base::surface::print_if_requested;

pub use settings::MemberSettings;

const KIND: Kind = Kind {
    name: "JobQueue",
    version: env!("CARGO_PKG_VERSION"),
    feature_level: FORMAT,
    stalled_after: Duration::from_secs(60),
    requires_peer_name: true,
};

/// Runs a member with the settings from the command line.
pub fn start() -> ExitCode {
    if std::env::args_os()
        .nth(1)
        .is_some_and(|argument| argument == worker::watchdog::ARGUMENT)
    {
        if let Err(error) = worker::watchdog::run() {
            eprintln!("quorate-job-queue: the watchdog failed: {error}");
            return ExitCode::FAILURE;
        }
        return ExitCode::SUCCESS;
    }
    if let Some(code) = quorate_job_queue_kubernetes::run_staging_command() {
        return code;
    }
    if let Some(code) = print_if_requested(scheduler::surface::describe) {
        return code;
    }
    let program = Program {
        name: "quorate-job-queue",
        version: KIND.version,
        about: "A scheduler or a worker of a JobQueue",
    };
    quorate_server_base::program::main(program, run, |error| {
        error.is::<Fatal>().then_some(EXIT_CODE)
    })
}

async fn run(settings: MemberSettings) -> anyhow::Result<()> {
    let member = Member::start(KIND, &settings.common)?;
    match &settings.pool {
        Some(pool) => worker::run(member, &settings, pool).await,
        None => scheduler::run(member, &settings).await,
    }
}
