//! The `quorate` command: parses the arguments and dispatches to a subcommand.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod args;
mod backup;
mod change;
mod chaos;
mod cluster_resource;
mod commit_log;
mod completion;
mod demo;
mod describe;
mod example;
mod fault_journal;
mod get;
mod job_queue;
mod jsonpath;
mod keyboard;
mod label_selector;
mod live;
mod manifest;
mod observe;
mod output;
mod plan;
mod raft_cluster;
mod rollout;
mod selection;
mod serialize;
mod tally;
mod template;
mod up;
mod version;
mod wait;
mod watch;

use std::io::Write;
use std::process::ExitCode;

use anyhow::Context;
use clap::{CommandFactory, Parser};
use quorate_kind_clients::table::printable;
use quorate_local::{Control, StateDir, default_state_dir, exec_member};

use crate::args::{Command, DryRun, LogsArgs, Quorate, StateArgs};
use backup::{BackupArgs, backup};
use commit_log::{KafkaArgs, kafka};
use job_queue::{JobsArgs, jobs};
use raft_cluster::{KvArgs, RebuildArgs, kv, rebuild};

fn main() -> ExitCode {
    let quorate = Quorate::parse();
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
    let state = quorate.state;
    runtime.block_on(async {
        match quorate.command {
            Command::Up(args) => up::up(&state, args).await,
            Command::Example(args) => example::example(&args),
            Command::Get(args) => get::get(&control(&state)?, args).await,
            Command::Describe(args) => describe::describe(&control(&state)?, args).await,
            Command::Apply(args) if args.dry_run == DryRun::Client => {
                change::apply(optional_control(&state)?.as_ref(), &args).await
            }
            Command::Apply(args) => change::apply(Some(&control(&state)?), &args).await,
            Command::Plan(args) => plan::plan(optional_control(&state)?.as_ref(), &args).await,
            Command::Scale(args) => change::scale(&control(&state)?, &args).await,
            Command::Rollout(args) => rollout::rollout(&control(&state)?, args).await,
            Command::Wait(args) => wait::wait(&control(&state)?, &args).await,
            Command::Delete(args) => change::delete(&control(&state)?, &args).await,
            Command::Logs(args) => logs(&control(&state)?, &args).await,
            Command::Kafka(args) => kafka(control(&state), args).await,
            Command::Jobs(args) => jobs(control(&state), args).await,
            Command::Kv(args) => kv(control(&state), args).await,
            Command::Backup(args) => backup(control(&state), args).await,
            Command::Rebuild(args) => rebuild(control(&state), args).await,
            Command::Chaos(args) => chaos::chaos(&control(&state)?, args).await,
            Command::Demo(args) => demo::demo(args).await,
            Command::Version(args) => version::version(|| optional_control(&state), &args).await,
            Command::Completion(args) => completion::completion(&args, &Quorate::command()),
            Command::Launch { .. } => Ok(()),
        }
    })
}

/// The state folder selected by the flags and the environment.
fn state_path(state: &StateArgs) -> anyhow::Result<std::path::PathBuf> {
    match state
        .state_dir
        .as_ref()
        .filter(|path| !path.as_os_str().is_empty())
    {
        Some(path) => Ok(path.clone()),
        None => Ok(default_state_dir(
            std::env::var_os("XDG_STATE_HOME").as_deref(),
            std::env::var_os("HOME").as_deref(),
        )?),
    }
}

/// A client of the state folder's `up`. It first removes faults left by a killed `chaos run`.
fn control(state: &StateArgs) -> anyhow::Result<Control> {
    let path = state_path(state)?;
    if !path.exists() {
        return Err(quorate_local::ControlError::NotRunning(path).into());
    }
    let dir = StateDir::existing(&path)?;
    for text in fault_journal::revert_abandoned(&dir.faults()) {
        warn(&text);
    }
    Ok(Control::new(dir, warn))
}

/// `None` if the state folder does not exist.
fn optional_control(state: &StateArgs) -> anyhow::Result<Option<Control>> {
    state_path(state)?
        .exists()
        .then(|| control(state))
        .transpose()
}

fn warn(text: &str) {
    let _ = writeln!(std::io::stderr(), "Warning: {text}");
}

async fn logs(control: &Control, args: &LogsArgs) -> anyhow::Result<()> {
    let pod = args.pod.strip_prefix("pod/").unwrap_or(&args.pod);
    let mut out = std::io::stdout();
    let write = |chunk: &[u8]| out.write_all(chunk).and_then(|()| out.flush());
    Ok(control
        .logs(&args.namespace, pod, args.tail, args.follow, write)
        .await?)
}
