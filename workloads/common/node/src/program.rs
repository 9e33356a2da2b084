//! A member's `main`: loads the settings, starts the runtime and maps errors to exit codes.

use std::process::ExitCode;

use crate::config::{Loaded, Program, Settings, load};

/// A flag, variable or file key is wrong (EX_USAGE).
const USAGE: u8 = 64;
/// Startup failed because of a port, the data directory or the certificates (EX_CONFIG).
const CONFIG: u8 = 78;
/// Minimum worker threads for programs that read from disk, where a slow read blocks a thread. Other programs get one per
/// core, since more would only add wakeups.
const MIN_THREADS: usize = 4;

/// Loads the settings and calls `run`. `exit_code` maps run-time errors; any other error counts as a startup failure.
pub fn main<S: Settings, F: Future<Output = anyhow::Result<()>>>(
    program: Program,
    run: impl FnOnce(S) -> F,
    exit_code: impl Fn(&anyhow::Error) -> Option<u8>,
) -> ExitCode {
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
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(threads)
        .enable_all()
        .build();
    match runtime
        .map_err(anyhow::Error::from)
        .and_then(|runtime| runtime.block_on(run(settings)))
    {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{}: {}", program.name, format_error(&error));
            ExitCode::from(exit_code(&error).unwrap_or(CONFIG))
        }
    }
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
    fn each_cause_is_printed_once() {
        let error: anyhow::Result<()> = Err(anyhow!("no space")).context("the disk: no space");
        assert_eq!(format_error(&error.unwrap_err()), "the disk: no space");
        let error: anyhow::Result<()> = Err(anyhow!("no space")).context("the disk");
        assert_eq!(format_error(&error.unwrap_err()), "the disk: no space");
    }
}
