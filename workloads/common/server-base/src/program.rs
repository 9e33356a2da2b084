//! The `main` that Quorate's servers share: loads the settings, starts the runtime and maps errors to exit codes.

use std::io::{Write, stderr};
use std::process::ExitCode;
use std::time::Duration;

use quorate_telemetry::{EXIT_INTERNAL_ERROR, exit_on_panic, exit_without_handlers};

use crate::config::{Loaded, Program, Settings, load};
use crate::fault_hooks;
use crate::required_task::{self, TaskEnded};

/// A flag, variable or file key is wrong (EX_USAGE).
const USAGE: u8 = 64;
/// Startup failed because of a port, the data directory or the certificates (EX_CONFIG).
const CONFIG: u8 = 78;
/// Minimum worker threads for programs that read from disk, where a slow read blocks a thread. Other programs get one per
/// core, since more would only add wakeups.
const MIN_THREADS: usize = 4;
/// How long a failed program waits for its blocking tasks. One of them may be joining a thread that got no stop signal.
const FAILURE_TIMEOUT: Duration = Duration::from_secs(1);

/// Loads the settings and calls `run`. `exit_code` maps run-time errors; any other error counts as a startup failure.
/// It returns only if `run` was not called.
pub fn main<S: Settings, F: Future<Output = anyhow::Result<()>>>(
    program: Program,
    run: impl FnOnce(S) -> F,
    exit_code: impl Fn(&anyhow::Error) -> Option<u8>,
) -> ExitCode {
    exit_on_panic(program.name);
    let settings: S = match load(program) {
        Ok(Loaded::Run(settings)) => settings,
        Ok(Loaded::Print(text)) => {
            print!("{text}");
            return ExitCode::SUCCESS;
        }
        Err(error) => {
            eprintln!("{}: {error}", program.name);
            return ExitCode::from(USAGE);
        }
    };
    let min_threads = if settings.reads_disk() {
        MIN_THREADS
    } else {
        1
    };
    let threads = std::thread::available_parallelism()
        .map_or(min_threads, |cores| cores.get().max(min_threads));
    let ended = fault_hooks::start().and_then(|()| block_on(threads, || run(settings)));
    quorate_telemetry::shutdown();
    let code = match ended {
        Ok(()) => {
            tracing::info!("stopped");
            0
        }
        Err(error) => {
            // `eprintln!` would panic if the log is on the disk that has just failed.
            let _ = writeln!(stderr(), "{}: {}", program.name, format_error(&error));
            if error.is::<TaskEnded>() {
                EXIT_INTERNAL_ERROR
            } else {
                exit_code(&error).unwrap_or(CONFIG)
            }
        }
    };
    // Threads that nothing waits for, such as the one that measures the volume, may still use a store.
    exit_without_handlers(code)
}

fn block_on<F: Future<Output = anyhow::Result<()>>>(
    threads: usize,
    run: impl FnOnce() -> F,
) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(threads)
        .enable_all()
        .build()?;
    let ended = runtime.block_on(async {
        tokio::select! {
            biased;
            ended = run() => ended,
            failure = required_task::failure() => Err(failure.into()),
        }
    });
    if ended.is_err() {
        runtime.shutdown_timeout(FAILURE_TIMEOUT);
    }
    ended
}

/// Formats an error with its causes, skipping those that its message already contains.
fn format_error(error: &anyhow::Error) -> String {
    let mut text = error.to_string();
    for cause in error.chain().skip(1).map(ToString::to_string) {
        if !text.contains(&cause) {
            text = format!("{text}: {cause}");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use anyhow::{Context, anyhow};

    use super::*;

    #[test]
    fn a_failure_does_not_wait_for_a_blocked_task() {
        let (release, blocked) = std::sync::mpsc::channel::<()>();
        let ended = block_on(1, || async {
            let (started, has_started) = tokio::sync::oneshot::channel();
            tokio::task::spawn_blocking(move || {
                started.send(()).unwrap();
                blocked.recv_timeout(60 * FAILURE_TIMEOUT)
            });
            has_started.await?;
            Err(anyhow!("failed"))
        });
        assert_eq!(ended.unwrap_err().to_string(), "failed");
        assert!(release.send(()).is_ok(), "the task is still blocked");
    }

    #[test]
    fn each_cause_is_printed_once() {
        let error: anyhow::Result<()> = Err(anyhow!("no space")).context("the disk: no space");
        assert_eq!(format_error(&error.unwrap_err()), "the disk: no space");
        let error: anyhow::Result<()> = Err(anyhow!("no space")).context("the disk");
        assert_eq!(format_error(&error.unwrap_err()), "the disk: no space");
    }
}
