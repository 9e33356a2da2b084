//! `quorate up --detach`: starts `up` as a daemon, and prints its log until startup has ended.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write, stdout};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use quorate_local::StateDir;
use tokio::process::{Child, Command};
use tokio::signal::unix::{SignalKind, signal};

use crate::hints::state_dir_flag;

/// The log line with which the daemon reports a successful startup.
pub(crate) const STARTED: &str = "every resource is ready";
/// The prefix of the log line with which it reports a failed startup. It keeps running.
pub(crate) const INCOMPLETE: &str = "startup is incomplete: ";
/// The prefix of a fatal error.
const FATAL: &str = "quorate: ";

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Runs the current command line again with `--daemon`. `files` are its manifests.
pub(crate) async fn spawn(state: &Path, files: &[PathBuf]) -> Result<()> {
    let dir = StateDir::create(state)?;
    let path = dir.root().join("up.log");
    let (writer, reader) = {
        // The lock protects the log of an `up` that already runs.
        let _lock = dir.lock()?;
        rotate_log(&path).with_context(|| format!("cannot create {}", path.display()))?
    };
    let mut interrupt = signal(SignalKind::interrupt())?;
    let executable = std::env::current_exe().context("cannot find the path of this executable")?;
    let is_stream = |file: &PathBuf| file.as_os_str() == "-" || file.starts_with("/dev");
    let mut command = Command::new(executable);
    command.args(std::env::args_os().skip(1)).arg("--daemon");
    if !files.iter().any(is_stream) {
        command.stdin(Stdio::null());
    }
    let daemon = command.stdout(writer.try_clone()?).stderr(writer).spawn();
    let mut daemon = daemon.context("cannot start `up` in the background")?;
    let running = format!(
        "`up` runs in the background and logs to {}; stop it with `quorate down{}`",
        path.display(),
        state_dir_flag(&dir)
    );
    let failure = tokio::select! {
        failure = follow_startup(&mut daemon, reader) => failure?,
        _ = interrupt.recv() => Some("interrupted".to_owned()),
    };
    if let Some(failure) = failure {
        bail!("{failure}\n{running}");
    }
    let _ = writeln!(stdout(), "{running}");
    Ok(())
}

/// Keeps the previous run's log, and opens a new one for writing and for reading.
fn rotate_log(path: &Path) -> std::io::Result<(File, File)> {
    if path.exists() {
        fs::rename(path, path.with_extension("log.1"))?;
    }
    let writer = File::options().create(true).append(true).open(path)?;
    Ok((writer, File::open(path)?))
}

/// Copies the log to standard output. Returns why startup is incomplete, if it is. Fails if the
/// daemon exits.
async fn follow_startup(daemon: &mut Child, log: File) -> Result<Option<String>> {
    let (mut log, mut buffer, mut error) = (BufReader::new(log), Vec::new(), String::new());
    loop {
        // Checked before reading, so that the last lines are not missed.
        let exit = daemon.try_wait()?;
        while log.read_until(b'\n', &mut buffer)? > 0 && buffer.ends_with(b"\n") {
            let line = String::from_utf8_lossy(&buffer);
            if line.trim_end() == STARTED {
                return Ok(None);
            } else if let Some(failure) = line.strip_prefix(INCOMPLETE) {
                return Ok(Some(failure.trim_end().to_owned()));
            } else if line.starts_with(FATAL) || !error.is_empty() {
                error.push_str(&line);
            } else {
                let _ = stdout().write_all(&buffer);
            }
            buffer.clear();
        }
        match (exit, error.strip_prefix(FATAL)) {
            (Some(_), Some(error)) => bail!("{}", error.trim_end()),
            (Some(exit), None) => bail!("`up` ended before the resources were ready ({exit})"),
            (None, _) => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}
