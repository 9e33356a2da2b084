//! The `quorate lab` command: runs a plan, checks its history and writes the reports. Its
//! binary also runs `quorate demo`.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod check;
mod cleanup;
mod compare;
mod demo;
mod host;
mod output;
mod plan_errors;
mod run;
mod simulate;
mod source;

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result, ensure};
use clap::{Parser, Subcommand};
use quorate_history::Verdict;
use quorate_kind_clients::table::printable;
use quorate_lab_plan::{DEMO_SUBCOMMAND, DemoArgs, EXIT_ERROR, LabCommand};

use crate::cleanup::Cleanup;
use crate::host::HostArgs;

/// Breaks a system under load, checks its history and writes a report. `quorate lab` runs it.
#[derive(Parser)]
#[command(name = "quorate-lab", version)]
struct Lab {
    #[command(flatten)]
    host: HostArgs,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    #[command(flatten)]
    Lab(Box<LabCommand>),
    /// Lists or runs the demos.
    #[command(name = DEMO_SUBCOMMAND, hide = true)]
    Demo(DemoArgs),
    /// Starts a member's process.
    #[command(name = "__launch", hide = true)]
    Launch { folder: PathBuf },
    /// Removes what a killed run has left.
    #[command(name = cleanup::SUBCOMMAND, hide = true, subcommand)]
    Cleanup(Cleanup),
}

/// The `quorate-lab` binary.
pub fn main() -> ExitCode {
    let code = match Lab::try_parse() {
        Ok(lab) => {
            let is_demo = matches!(lab.command, Command::Demo(_));
            dispatch(lab).unwrap_or_else(|error| {
                let _ = writeln!(
                    std::io::stderr(),
                    "quorate: {}",
                    printable(&format!("{error:#}"))
                );
                if is_demo {
                    demo::EXIT_FAILED
                } else if error.is::<run::Interrupted>() {
                    run::EXIT_INTERRUPTED
                } else {
                    EXIT_ERROR
                }
            })
        }
        Err(error) => {
            let _ = error.print();
            if error.use_stderr() { EXIT_ERROR } else { 0 }
        }
    };
    ExitCode::from(code)
}

fn dispatch(Lab { host, command }: Lab) -> Result<u8> {
    let command = match command {
        Command::Lab(command) => *command,
        Command::Demo(args) => return block_on(Box::pin(demo::demo(args))).map(|()| 0),
        Command::Launch { folder } => {
            let (code, message) = quorate_local::exec_member(&folder);
            eprintln!("quorate: {message}");
            return Ok(u8::try_from(code).unwrap_or(EXIT_ERROR));
        }
        Command::Cleanup(cleanup) => return block_on(cleanup.run(&host)).map(|()| 0),
    };
    let uses_host = matches!(&command, LabCommand::Run(args) if !args.sim);
    // `kubectl quorate` always selects Kubernetes, so that alone is no mistake.
    ensure!(
        uses_host || host.namespace.is_none(),
        "--namespace applies only to `lab run` without --sim"
    );
    match command {
        LabCommand::Run(args) => block_on(Box::pin(run::run(&host, &args))).map(Verdict::exit_code),
        LabCommand::Check(args) => check::run(&args).map(Verdict::exit_code),
        LabCommand::Compare(args) => compare::compare(&args).map(|()| 0),
        LabCommand::Example(args) => source::example(&args).map(|()| 0),
    }
}

fn block_on<T>(future: impl Future<Output = Result<T>>) -> Result<T> {
    let runtime = tokio::runtime::Runtime::new().context("cannot start the runtime")?;
    let result = runtime.block_on(future);
    // A stuck blocking task must not delay the exit.
    runtime.shutdown_background();
    result
}
