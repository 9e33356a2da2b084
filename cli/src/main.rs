//! The `quorate` command: parses the arguments and dispatches to a subcommand.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod args;
mod backup;
mod backup_source;
mod cache;
mod change;
mod chaos;
mod cluster_resource;
mod commit_log;
mod completion;
mod connect;
mod console;
mod cutover_signal;
mod describe;
mod detach;
mod down;
mod example;
mod get;
mod help;
mod hints;
mod host;
mod invocation;
mod job_queue;
mod jsonpath;
mod keyboard;
mod kv;
mod lab;
mod live;
mod logs;
mod manifest;
mod net;
mod observe;
mod outbound;
mod output;
mod parse;
mod plan;
mod rate_limiter;
mod rebuild;
mod report;
mod rollout;
mod selection;
mod serialize;
mod sibling;
mod status;
mod stream_processor;
mod tally;
mod template;
mod units;
mod up;
mod version;
mod wait;
mod watch;

use std::io::Write;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;
use clap::CommandFactory;
use quorate_kind_clients::table::printable;
use quorate_lab_plan::EXIT_ERROR;
use quorate_local::exec_member;

use crate::args::{Command, DryRun, Quorate};
use backup::{BackupArgs, backup};
use cache::{RedisArgs, cache};
use commit_log::{KafkaArgs, kafka};
use connect::{ConnectArgs, connect};
use console::{ConsoleArgs, console};
use job_queue::{JobsArgs, jobs};
use kv::{KvArgs, kv};
use logs::{LogsArgs, logs};
use rate_limiter::{EnvoyArgs, envoy};
use rebuild::{RebuildArgs, rebuild};
use report::{ReportArgs, report};
use status::{StatusArgs, status};
use stream_processor::{StreamArgs, stream};

/// Limits how long a blocking task, such as a stuck DNS lookup, can delay the exit.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// `up` copies JSON objects all the time, and glibc is slow at their many small allocations.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let arguments: Vec<_> = std::env::args_os().collect();
    let quorate = match parse::parse(arguments.clone()) {
        Ok(quorate) => quorate,
        // The usual code of a usage error, 2, is the lab's verdict `unknown`.
        Err(error) if error.use_stderr() && parse::is_lab(&arguments) => {
            let _ = error.print();
            return ExitCode::from(EXIT_ERROR);
        }
        Err(error) => error.exit(),
    };
    if let Command::Lab(_) = quorate.command {
        eprintln!("quorate: {:#}", lab::exec(&quorate.host, arguments));
        return ExitCode::from(EXIT_ERROR);
    }
    quorate.host.invocation().set();
    if let Command::Launch { folder } = &quorate.command {
        // Before any thread exists, because this process is about to exec the member.
        let (code, message) = exec_member(folder);
        eprintln!("quorate: {message}");
        return ExitCode::from(u8::try_from(code).unwrap_or(1));
    }
    match run(quorate) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // Print one line, without causes that the text already contains.
            let mut text = error.to_string();
            for cause in error.chain().skip(1).map(ToString::to_string) {
                if !text.contains(&cause) {
                    text = format!("{text}: {cause}");
                }
            }
            let _ = writeln!(std::io::stderr(), "quorate: {}", printable(&text));
            ExitCode::FAILURE
        }
    }
}

fn run(quorate: Quorate) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .context("cannot start the runtime")?;
    let result = runtime.block_on(Box::pin(dispatch(quorate)));
    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
    result
}

async fn dispatch(Quorate { host, command }: Quorate) -> anyhow::Result<()> {
    match command {
        Command::Up(args) if args.detach && !args.daemon => {
            detach::spawn(&host.state_path()?, &args.files).await
        }
        Command::Up(args) => up::up(&host.state_path()?, args).await,
        Command::Down => down::down(&host.state_path()?).await,
        Command::Example(args) => example::example(&args),
        Command::Get(args) => get::get(&host.client().await?, args).await,
        Command::Describe(args) => describe::describe(&host.client().await?, args).await,
        Command::Status(args) => status(&host.client().await?, args).await,
        Command::Connect(args) => connect(&host.client().await?, args).await,
        Command::Console(args) => console(host.client().await?, args).await,
        Command::Report(args) => report(&host.client().await?, args).await,
        Command::Apply(args) if args.dry_run == DryRun::Client => {
            change::apply(host.optional_client().await?.as_ref(), &args).await
        }
        Command::Apply(args) => change::apply(Some(&host.client().await?), &args).await,
        Command::Plan(args) => plan::plan(host.optional_client().await?.as_ref(), &args).await,
        Command::Scale(args) => change::scale(&host.client().await?, &args).await,
        Command::Rollout(args) => rollout::rollout(&host.client().await?, args).await,
        Command::Wait(args) => wait::wait(&host.client().await?, &args).await,
        Command::Delete(args) => change::delete(&host.client().await?, &args).await,
        Command::Logs(args) => logs(&host.client().await?, args).await,
        Command::Cache(args) => cache(&host.client().await?, args).await,
        Command::Kafka(args) => kafka(host.client().await, args).await,
        Command::Jobs(args) => jobs(host.client().await, args).await,
        Command::Kv(args) => kv(host.client().await, args).await,
        Command::Stream(args) => stream(&host, args).await,
        Command::Envoy(args) => envoy(&host.client().await?, args).await,
        Command::Net(args) => net::net(&host, args).await,
        Command::Backup(args) => backup(host.client().await, args).await,
        Command::Rebuild(args) => rebuild(host.client().await, args).await,
        Command::Chaos(args) => chaos::chaos(&host.client().await?, args).await,
        Command::Demo(args) => lab::exec_demo(args),
        Command::Version(args) => version::version(host.optional_client(), &args).await,
        Command::Completion(args) => completion::completion(&args, &Quorate::command()),
        Command::Lab(_) | Command::Launch { .. } => Ok(()),
    }
}

fn warn(text: &str) {
    let _ = writeln!(std::io::stderr(), "Warning: {}", printable(text));
}
